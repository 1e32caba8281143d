package transport

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"pgregory.net/rapid"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/shardmap"
)

// TestS1_HeartbeatsGoThroughTheConsumer: the handler that raft offers for
// heartbeats is never called.
func TestS1_HeartbeatsGoThroughTheConsumer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, a, b := pair(t, nil)
		defer l.close()
		b.SetHeartbeatHandler(func(rpc raft.RPC) {
			t.Error("the heartbeat handler was called")
			answer(rpc)
		})
		done := make(chan error, 1)
		go func() { done <- heartbeat(a, b) }()
		synctest.Wait()
		select {
		case rpc := <-b.Consumer():
			answer(rpc)
		default:
			t.Error("the heartbeat is not in the consumer")
		}
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

// fastPath is what a transport would be that calls the heartbeat handler, as
// raft's own network transport does.
type fastPath struct {
	*Group
	consumer chan raft.RPC

	mu      sync.Mutex
	handler func(raft.RPC)
}

func newFastPath(g *Group) *fastPath {
	f := &fastPath{Group: g, consumer: make(chan raft.RPC, consumerDepth)}
	go f.sort()
	return f
}

func (f *fastPath) Consumer() <-chan raft.RPC { return f.consumer }

func (f *fastPath) SetHeartbeatHandler(h func(raft.RPC)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.handler = h
}

func (f *fastPath) sort() {
	for {
		select {
		case rpc := <-f.Group.Consumer():
			if r, ok := rpc.Command.(*raft.AppendEntriesRequest); ok && isHeartbeat(r) {
				f.mu.Lock()
				handle := f.handler
				f.mu.Unlock()
				handle(rpc)
				continue
			}
			select {
			case f.consumer <- rpc:
			case <-f.closed:
				return
			}
		case <-f.closed:
			return
		}
	}
}

// TestS1_DeposedLeaderStampsNoForeignTerm is hashicorp/raft#695 in one step: a
// heartbeat of a newer term reaches a leader that waits for work, then it is
// given some. Whatever becomes of the entry, the old leader must not write it
// under the new leader's term: the new leader may have another one there.
func TestS1_DeposedLeaderStampsNoForeignTerm(t *testing.T) {
	for _, c := range []struct {
		name    string
		wrap    func(int, *Group) raft.Transport
		diverge bool
	}{
		{"this transport", nil, false},
		{"with the fast path", func(_ int, g *Group) raft.Transport { return newFastPath(g) }, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				if got := deposeAndApply(t, c.wrap); got != c.diverge {
					t.Errorf("entry under a foreign term: %t, expected %t", got, c.diverge)
				}
			})
		})
	}
}

func deposeAndApply(t *testing.T, wrap func(int, *Group) raft.Transport) (foreign bool) {
	l := newLAN(t, 4, nil)
	defer l.close()
	usurper := l.nodes[3].group(testGroup) // no raft behind it
	rg := startRaft(l.nodes[:3], testGroup, nil, wrap)
	defer rg.stop()
	leader := rg.leader(nil)
	rg.put("base")
	synctest.Wait()
	term := leader.raft.CurrentTerm()
	before := leader.raft.LastIndex()
	err := usurper.AppendEntries("", leader.group.LocalAddr(), &raft.AppendEntriesRequest{
		RPCHeader: raft.RPCHeader{ProtocolVersion: 3}, Term: term + 1}, &raft.AppendEntriesResponse{})
	if err != nil {
		t.Fatal(err)
	}
	leader.raft.Apply([]byte("bogus"), 0)
	synctest.Wait()
	var entry raft.Log
	return leader.store.GetLog(before+1, &entry) == nil && entry.Term == term+1 && string(entry.Data) == "bogus"
}

// TestS1_HealedLeaderDoesNotDiverge plays the same defect through a whole
// cluster: a leader with a long lease is cut off, another is elected and
// writes, the network heals, and the first thing the old one gets is a heartbeat
// while a write waits for it.
func TestS1_HealedLeaderDoesNotDiverge(t *testing.T) {
	const runs = 6
	for _, c := range []struct {
		name string
		wrap func(int, *Group) raft.Transport
		ok   func(diverged int) bool
	}{
		{"this transport", nil, func(n int) bool { return n == 0 }},
		{"with the fast path", func(_ int, g *Group) raft.Transport { return newFastPath(g) },
			func(n int) bool { return n > 0 }},
	} {
		t.Run(c.name, func(t *testing.T) {
			diverged := 0
			for range runs {
				synctest.Test(t, func(t *testing.T) {
					if cutOffAndHeal(t, c.wrap) {
						diverged++
					}
				})
			}
			t.Logf("%d of %d runs diverged", diverged, runs)
			if !c.ok(diverged) {
				t.Errorf("%d of %d runs diverged", diverged, runs)
			}
		})
	}
}

func cutOffAndHeal(t *testing.T, wrap func(int, *Group) raft.Transport) (diverged bool) {
	w := newLossyNetwork(1)
	l := newLAN(t, 3, w.over)
	defer l.close()
	rg := l.startRaft(testGroup, func(i int, c *raft.Config) {
		if i == 0 { // outlives the others' election timeout
			c.HeartbeatTimeout, c.ElectionTimeout, c.LeaderLeaseTimeout = 20*time.Second, 20*time.Second, 20*time.Second
		}
	}, wrap)
	defer rg.stop()
	old := rg.members[0]
	for rg.leader(nil) != old {
		_ = rg.leader(nil).raft.LeadershipTransferToServer(ServerID("n1", 101), "n1/r101").Error()
		time.Sleep(300 * time.Millisecond)
	}
	rg.put("base")
	time.Sleep(500 * time.Millisecond)
	w.isolate("n1")
	fresh := rg.leader(func(m *raftMember) bool { return m != old })
	if err := fresh.apply("y"); err != nil {
		t.Fatal(err)
	}
	term := old.raft.CurrentTerm()
	w.slowAppends(30 * time.Millisecond)
	w.heal()
	// With the fast path the newer term shows while the main loop still waits.
	eventually(t, 5*time.Second, "the old leader learns the new term", func() bool { return old.raft.CurrentTerm() > term })
	_ = old.raft.Apply([]byte("x"), 100*time.Millisecond).Error()
	time.Sleep(3 * time.Second)
	_ = fresh.apply("z")
	time.Sleep(2 * time.Second)
	for _, m := range rg.members {
		if conflict(fresh.fsm.lines(), m.fsm.lines()) {
			diverged = true
		}
	}
	return diverged
}

// TestS2_CommitIsClampedOnTheWire: no message tells a follower to commit beyond
// what the same message shows to be the leader's.
func TestS2_CommitIsClampedOnTheWire(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		r := drawAppend(t)
		m := appendToProto(r)
		verified := r.PrevLogEntry + uint64(len(r.Entries))
		if m.GetLeaderCommit() > verified {
			t.Fatalf("commit %d leaves for a follower that has verified %d", m.GetLeaderCommit(), verified)
		}
		if r.LeaderCommitIndex <= verified && m.GetLeaderCommit() != r.LeaderCommitIndex {
			t.Fatalf("commit %d became %d though %d is verified", r.LeaderCommitIndex, m.GetLeaderCommit(), verified)
		}
	})
}

// TestS2_ClampFollowsTheTrim: entries that are left for the next request are not
// verified by this one.
func TestS2_ClampFollowsTheTrim(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var sent string
		l, a, b := pair(t, func(_ int, x *testNode) {
			x.opts.Intercept = func(_ shardmap.NodeID, m *peerv1.Message, send func(*peerv1.Message)) {
				if m.GetAppend() != nil {
					sent += fmt.Sprintf("%d entries and commit %d; ", len(m.GetAppend().GetEntries()), m.GetAppend().GetLeaderCommit())
				}
				send(m)
			}
		})
		defer l.close()
		go answerAll(b)
		data := make([]byte, appendBytes/2)
		req := &raft.AppendEntriesRequest{Term: 1, PrevLogEntry: 1, LeaderCommitIndex: 9, Entries: []*raft.Log{
			{Index: 2, Data: data}, {Index: 3, Data: data}, {Index: 4, Data: data}}}
		if err := a.AppendEntries("", b.LocalAddr(), req, &raft.AppendEntriesResponse{}); err != nil {
			t.Fatal(err)
		}
		if want := "2 entries and commit 3; 1 entries and commit 4; "; sent != want {
			t.Errorf("sent %q, expected %q", sent, want)
		}
	})
}

// staleFollower is a raft whose last entry, 3, was never committed and is not in
// the log of the leader of term 2. It answers what the follower applied after an
// empty append that verifies entry 2 and has commit index 3.
func staleFollower(t *testing.T, trans raft.Transport, voters []raft.ServerID,
	send func(*raft.AppendEntriesRequest) error) []string {
	var conf raft.Configuration
	for _, id := range voters {
		conf.Servers = append(conf.Servers, raft.Server{ID: id, Address: raft.ServerAddress(id)})
	}
	store, fsm := raft.NewInmemStore(), &journal{}
	if err := store.SetUint64([]byte("CurrentTerm"), 1); err != nil {
		t.Fatal(err)
	}
	if err := store.StoreLogs([]*raft.Log{
		{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(conf)},
		{Index: 2, Term: 1, Data: []byte("good")}, {Index: 3, Term: 1, Data: []byte("stale")},
	}); err != nil {
		t.Fatal(err)
	}
	c := raftConfig(&testNode{id: "n1"})
	c.LocalID = voters[0]
	r, err := raft.NewRaft(c, fsm, store, store, raft.NewInmemSnapshotStore(), trans)
	if err != nil {
		t.Fatal(err)
	}
	err = send(&raft.AppendEntriesRequest{
		RPCHeader: raft.RPCHeader{ProtocolVersion: 3, ID: []byte(voters[1]), Addr: []byte(voters[1])},
		Term:      2, PrevLogEntry: 2, PrevLogTerm: 1, LeaderCommitIndex: 3,
	})
	if err != nil {
		t.Fatal(err)
	}
	time.Sleep(100 * time.Millisecond)
	if closer, ok := trans.(raft.WithClose); ok {
		_ = closer.Close()
	}
	if err := r.Shutdown().Error(); err != nil {
		t.Fatal(err)
	}
	return fsm.lines()
}

// TestS2_FollowerDoesNotApplyItsStaleEntry sends the same request through a
// transport that leaves it alone, where the follower applies an entry that no
// leader committed, and through ours.
func TestS2_FollowerDoesNotApplyItsStaleEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, follower := raft.NewInmemTransport("f")
		_, leader := raft.NewInmemTransport("l")
		leader.Connect("f", follower)
		applied := staleFollower(t, follower, []raft.ServerID{"f", "l", "x"}, func(r *raft.AppendEntriesRequest) error {
			return leader.AppendEntries("f", "f", r, &raft.AppendEntriesResponse{})
		})
		if want := []string{"2/1 good", "3/1 stale"}; !slices.Equal(applied, want) {
			t.Errorf("the defect did not show: applied %q", applied)
		}
		_ = leader.Close()
	})
	synctest.Test(t, func(t *testing.T) {
		l, a, b := pair(t, nil)
		defer l.close()
		voters := []raft.ServerID{b.self, a.self, "n3/r103"}
		applied := staleFollower(t, b, voters, func(r *raft.AppendEntriesRequest) error {
			return a.AppendEntries(b.self, b.LocalAddr(), r, &raft.AppendEntriesResponse{})
		})
		if want := []string{"2/1 good"}; !slices.Equal(applied, want) {
			t.Errorf("applied %q, expected %q", applied, want)
		}
	})
}
