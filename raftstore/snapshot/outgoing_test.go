package snapshot

import (
	"errors"
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
)

// emptyFollower is the transport to a voter that rejects all entries, installs one snapshot and then
// stops answering. Only the snapshot can therefore advance its match index.
type emptyFollower struct {
	raft.Transport
	view      *peerv1.SnapshotOffer
	installed atomic.Bool
	resumedAt atomic.Uint64 // the entry after which the leader continued
}

func (*emptyFollower) RequestVote(_ raft.ServerID, _ raft.ServerAddress, req *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	resp.Term, resp.Granted = req.Term, true
	return nil
}

func (f *emptyFollower) AppendEntries(_ raft.ServerID, _ raft.ServerAddress, req *raft.AppendEntriesRequest, _ *raft.AppendEntriesResponse) error {
	if !f.installed.Load() {
		return nil
	}
	f.resumedAt.CompareAndSwap(0, req.PrevLogEntry)
	return errors.New("unreachable")
}

func (f *emptyFollower) InstallSnapshot(id raft.ServerID, _ raft.ServerAddress, _ *raft.InstallSnapshotRequest,
	resp *raft.InstallSnapshotResponse, body io.Reader) error {
	time.Sleep(time.Millisecond) // the leader appends its first entry
	end, err := body.(*Outgoing).Adopt(id, f.view)
	if err != nil {
		return err
	}
	end(true, false)
	f.installed.Store(true)
	resp.Success = true
	return nil
}

// Adopt overwrites the metadata that Open has returned. hashicorp/raft does not promise to read it
// again after the transfer, so this test fails if its next index or match index stops following it.
func TestSN7_RaftContinuesFromTheAdoptedView(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		members := raft.EncodeConfiguration(raft.Configuration{Servers: []raft.Server{{ID: "l", Address: "l"}, {ID: "f", Address: "f"}}})
		store := newStoreRig(t)
		store.durable.Index, store.durable.Configuration = testIndex-1, members // the leader's first entry is testIndex
		_, transport := raft.NewInmemTransport("l")
		follower := &emptyFollower{Transport: transport, view: &peerv1.SnapshotOffer{LastIndex: testIndex, LastTerm: testTerm, Configuration: members}}

		config, logs := raft.DefaultConfig(), raft.NewInmemStore()
		config.LocalID, config.LogOutput, config.NoSnapshotRestoreOnStart = "l", io.Discard, true
		leader, err := raft.NewRaft(config, new(raft.MockFSM), logs, logs, store, follower)
		fatal(t, err)
		<-leader.LeaderCh()
		time.Sleep(config.LeaderLeaseTimeout)
		fatal(t, leader.Shutdown().Error())

		if resumed, committed := follower.resumedAt.Load(), leader.CommitIndex(); resumed != testIndex || committed != testIndex {
			t.Errorf("Raft continued after entry %d and committed %d; want %d for both", resumed, committed, testIndex)
		}
	})
}
