package group

import (
	"bytes"
	"io"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// What follows is raft alone, whose leader the test plays. Both tests show why members may
// change only where a snapshot is kept from raft that brings nothing new, and where the
// rest of a log above one that was installed is dropped. A test that fails after an
// upgrade of raft says that the guard is no longer needed.

// follower is a raft with stores that outlive it.
type follower struct {
	t         *testing.T
	logs      *raft.InmemStore
	snapshots *raft.InmemSnapshotStore
	raft      *raft.Raft
	leader    *raft.InmemTransport
	address   raft.ServerAddress
}

func newFollower(t *testing.T) *follower {
	f := &follower{t: t, logs: raft.NewInmemStore(), snapshots: raft.NewInmemSnapshotStore()}
	f.start()
	t.Cleanup(f.stop)
	return f
}

func (f *follower) start() {
	cfg := raft.DefaultConfig()
	cfg.LocalID, cfg.Logger = "b", hclog.NewNullLogger()
	cfg.HeartbeatTimeout, cfg.ElectionTimeout = time.Hour, time.Hour // it only follows
	address, transport := raft.NewInmemTransport("")
	r, err := raft.NewRaft(cfg, nothing{}, f.logs, f.logs, f.snapshots, transport)
	if err != nil {
		f.t.Fatal(err)
	}
	f.raft, f.address = r, address
	_, f.leader = raft.NewInmemTransport("a")
	f.leader.Connect(address, transport)
}

func (f *follower) stop() {
	if err := f.raft.Shutdown().Error(); err != nil {
		f.t.Error(err)
	}
}

// nothing is a state machine without state.
type nothing struct{}

func (nothing) Apply(*raft.Log) any { return nil }

func (nothing) Snapshot() (raft.FSMSnapshot, error) { return nothing{}, nil }

func (nothing) Restore(r io.ReadCloser) error { return r.Close() }

func (nothing) Persist(sink raft.SnapshotSink) error { return sink.Close() }

func (nothing) Release() {}

func members(ids ...raft.ServerID) raft.Configuration {
	var c raft.Configuration
	for _, id := range ids {
		c.Servers = append(c.Servers, raft.Server{ID: id, Address: raft.ServerAddress(id)})
	}
	return c
}

func change(index, term uint64, c raft.Configuration) *raft.Log {
	return &raft.Log{Index: index, Term: term, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(c)}
}

func command(index, term uint64) *raft.Log {
	return &raft.Log{Index: index, Term: term, Type: raft.LogCommand}
}

func header() raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("a"), Addr: []byte("a")}
}

// append sends entries of a leader of some term, whose log has prev before them.
func (f *follower) append(term uint64, prev *raft.Log, commit uint64, entries ...*raft.Log) {
	f.t.Helper()
	request := &raft.AppendEntriesRequest{RPCHeader: header(), Term: term, Entries: entries, LeaderCommitIndex: commit}
	if prev != nil {
		request.PrevLogEntry, request.PrevLogTerm = prev.Index, prev.Term
	}
	var answer raft.AppendEntriesResponse
	if err := f.leader.AppendEntries("b", f.address, request, &answer); err != nil || !answer.Success {
		f.t.Fatalf("append: %+v, %v", answer, err)
	}
}

func (f *follower) install(term uint64, last *raft.Log, at uint64, c raft.Configuration) {
	f.t.Helper()
	request := &raft.InstallSnapshotRequest{RPCHeader: header(), SnapshotVersion: 1, Term: term,
		LastLogIndex: last.Index, LastLogTerm: last.Term, Configuration: raft.EncodeConfiguration(c), ConfigurationIndex: at}
	var answer raft.InstallSnapshotResponse
	if err := f.leader.InstallSnapshot("b", f.address, request, &answer, new(bytes.Buffer)); err != nil || !answer.Success {
		f.t.Fatalf("install: %+v, %v", answer, err)
	}
}

func (f *follower) members() (ids []raft.ServerID) {
	f.t.Helper()
	future := f.raft.GetConfiguration()
	if err := future.Error(); err != nil {
		f.t.Fatal(err)
	}
	for _, s := range future.Configuration().Servers {
		ids = append(ids, s.ID)
	}
	return ids
}

// A follower has a snapshot's last entry and a change of members above it; its answer was
// lost, and the leader's log was cut. After the snapshot it goes by the members from
// before the change, also when it gets the change again: it is in the log already.
func TestRaftForgetsMembersInASnapshot(t *testing.T) {
	f := newFollower(t)
	before, after := members("a", "b", "c"), members("a", "b", "c", "d")
	log := []*raft.Log{change(1, 1, before), command(2, 1), command(3, 1), change(4, 1, after)}
	f.append(1, nil, 0, log...)
	if got := f.members(); len(got) != 4 {
		t.Fatalf("%v, before the snapshot", got)
	}
	f.install(1, log[2], 1, before)
	f.append(1, log[2], 4, log[3], command(5, 1))
	if got := f.members(); len(got) != 3 {
		t.Errorf("raft has %v: it no longer forgets what is in its log", got)
	}
}

// A follower has entries of a leader that was deposed, a change of members that was never
// committed among them, above the last entry of a snapshot of the next leader's. They
// stay in its log, and the next start takes the change for valid.
func TestRaftKeepsMembersThatNeverWere(t *testing.T) {
	f := newFollower(t)
	real, never := members("a", "b", "c"), members("b", "x")
	first := change(1, 1, real)
	f.append(1, nil, 1, first, command(2, 1), command(3, 1), command(4, 1), change(5, 1, never))
	f.install(2, command(3, 2), 1, real)
	if got := f.members(); len(got) != 3 {
		t.Fatalf("%v, after the snapshot", got)
	}
	f.stop()
	f.start()
	if got := f.members(); len(got) != 2 {
		t.Errorf("raft has %v: it no longer believes the rest of its log", got)
	}
}
