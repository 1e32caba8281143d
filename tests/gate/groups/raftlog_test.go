package groups

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/storetest"
	"github.com/ringfort/ringfort/shardmap"
)

// P1: a leader sends an entry to its followers while its own disk syncs it, and acknowledges
// the write only when that has ended, although a majority has it before.
func TestP1_ALeaderSendsWhatItHasNotSyncedAndWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, shardmap.Arc{From: 0, To: shardmap.Slots}, 1, 2, 3))
		leader := c.Leader(2)
		storetest.MustPut(t, leader, storetest.KeyOf(leader), "before")
		n := c.Nodes[leader.Node()]
		n.Sync.Begin()
		answer := storetest.Propose(leader, storetest.KeyOf(leader), "after")
		time.Sleep(time.Second)
		last := leader.Role().Raft().LastIndex()
		for id, other := range c.Nodes {
			if id == n.ID {
				continue
			}
			if g, _ := other.Store.Group(2); g.Role().Raft().LastIndex() != last {
				t.Errorf("node %s has entries up to %d, its leader up to %d", id.Short(), g.Role().Raft().LastIndex(), last)
			}
		}
		if leader.Log().Synced(last) == nil || leader.Log().Synced(last-1) != nil {
			t.Error("the last entry alone must count as not synced")
		}
		early := len(answer) > 0
		if commit := leader.Role().Raft().CommitIndex(); commit >= last {
			t.Errorf("entry %d of %d is committed", commit, last)
		}
		n.Sync.End()
		if err := <-answer; err != nil || early {
			t.Errorf("%v; answered before the leader had synced: %t", err, early)
		}
	})
}

// P1: a replica that is its shard's only voter commits nothing that it has not synced.
func TestP1_ASingleVoterWaitsForItsOwnDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 1)
		c.Create(storetest.Record(2, shardmap.Arc{From: 0, To: shardmap.Slots}, 1))
		leader := c.Leader(2)
		storetest.MustPut(t, leader, storetest.KeyOf(leader), "before")
		n := c.Nodes[leader.Node()]
		n.Sync.Begin()
		answer := storetest.Propose(leader, storetest.KeyOf(leader), "after")
		time.Sleep(time.Second)
		early := len(answer) > 0
		n.Sync.End()
		if err := <-answer; err != nil || early {
			t.Errorf("%v; answered before anybody had synced: %t", err, early)
		}
	})
}

// P1: the removal that leaves a single voter is not committed by what that one has not synced.
func TestP1_TheRemovalOfTheLastOtherVoterWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 2)
		c.CreateMembers(storetest.Record(2, storetest.WholeRing, 1, 2))
		leader := c.Leader(2)
		storetest.MustPut(t, leader, storetest.KeyOf(leader), "before")
		n := c.Nodes[leader.Node()]
		rec := leader.Record()
		change := group.MemberChange{Epoch: rec.MemberEpoch}
		for _, r := range rec.Replicas {
			if r.Node != n.ID {
				change.Remove = r.ID
			}
		}
		before := leader.Role().Raft().CommitIndex()
		n.Sync.Begin()
		done := make(chan error, 1)
		go func() {
			_, err := leader.ChangeMembers(t.Context(), change)
			done <- err
		}()
		time.Sleep(time.Second)
		if commit := leader.Role().Raft().CommitIndex(); commit != before {
			t.Errorf("%d was committed, then %d while no disk that votes syncs", before, commit)
		}
		n.Sync.End()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}
