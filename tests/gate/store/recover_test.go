package store

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/storetest"
	"github.com/ringfort/ringfort/shardmap"
)

// Two of three replicas are lost for good. The third one serves again, with all that it had
// in its log, committed or not, and the shard gets new members.
func TestAShardIsRecoveredFromOneReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 5)
		defer c.Stop()
		rec := storetest.Record(2, shardmap.Arc{From: 0, To: 100}, 1, 2, 3)
		c.CreateMembers(rec)
		leader := c.Leader(2)
		key := storetest.KeyIn(rec.Arc)
		for i := range 50 {
			storetest.MustPut(t, leader, key, fmt.Sprint(i))
		}
		c.MembersAgree(2)
		var left *storetest.Node // a follower: it does not know yet that the last write is committed
		for i := 1; i <= 3; i++ {
			if n := c.Nodes[storetest.NodeID(i)]; n.Group(2) != leader {
				left = n
			}
		}
		if _, err := left.Recover(t, 2, group.Recovery{MemberEpoch: 100, Term: 100}); kverr.KindOf(err) != kverr.Conflict {
			t.Fatalf("recovered beside a leader: %v", err)
		}
		storetest.MustPut(t, leader, key, "last")
		c.Await("the follower has the write", time.Minute, func() bool {
			has, err := left.Group(2).Position()
			wants, leaderErr := leader.Position()
			return err == nil && leaderErr == nil && has.LastIndex == wants.LastIndex
		})
		for i := 1; i <= 3; i++ {
			if n := c.Nodes[storetest.NodeID(i)]; n != left {
				n.Crash()
			}
		}
		c.Await("no leader is known", time.Minute, func() bool { _, led := left.Group(2).Leader(); return !led })
		before, err := left.Group(2).Position()
		if err != nil {
			t.Fatal(err)
		}
		for range 2 { // repeating it does nothing
			now, err := left.Recover(t, 2, group.Recovery{MemberEpoch: 100, Term: before.Term + 10})
			if err != nil || now.MemberEpoch != 100 || len(now.Replicas) != 1 || now.Replicas[0].ID != before.Replica {
				t.Fatalf("recovered: %+v, %v", now, err)
			}
		}
		after, err := left.Group(2).Position()
		if err != nil || after.LastTerm <= before.Term+10 || after.LastIndex <= before.LastIndex {
			t.Errorf("was at %+v, is at %+v, %v", before, after, err)
		}
		storetest.MustGet(t, left.Group(2), key, "last")
		storetest.MustPut(t, left.Group(2), key, "after")

		left.Crash()
		left.Start()
		c.Await("it leads again after a power cut", time.Minute, func() bool { return left.Group(2).Status().Ready })
		storetest.MustGet(t, left.Group(2), key, "after")
		for id, node := range map[shardmap.ReplicaID]shardmap.NodeID{21: storetest.NodeID(4), 22: storetest.NodeID(5)} {
			if err := c.Nodes[node].Store.CreateBlank(t.Context(), left.Group(2).Record(), id); err != nil {
				t.Fatal(err)
			}
			c.Change(2, group.MemberChange{Learn: shardmap.Replica{ID: id, Node: node}})
			c.Change(2, group.MemberChange{Promote: id})
		}
		c.MembersAgree(2)
	})
}
