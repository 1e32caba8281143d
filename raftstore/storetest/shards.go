package storetest

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"sync/atomic"
	"testing"
	"time"
	"unsafe"

	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// KeyIn is some key of an arc.
func KeyIn(arc shardmap.Arc) string {
	for i := 0; ; i++ {
		if key := fmt.Sprint("key", i); arc.Contains(shardmap.SlotOf([]byte(key))) {
			return key
		}
	}
}

// KeyOf is a key of the group's arc.
func KeyOf(g *group.Group) string { return KeyIn(g.Record().Arc) }

// CreateMembers makes a shard on its members only.
func (c *Cluster) CreateMembers(rec shardmap.Record) {
	c.T.Helper()
	for _, r := range rec.Replicas {
		if err := c.Nodes[r.Node].Store.Create(c.T.Context(), []shardmap.Record{rec}); err != nil {
			c.T.Fatal(err)
		}
	}
}

// Change has whoever leads change the members, as a controller would: again and again,
// on what the record says, until it is done.
func (c *Cluster) Change(shard shardmap.ShardID, of group.MemberChange) shardmap.Record {
	c.T.Helper()
	ctx, cancel := context.WithTimeout(c.T.Context(), time.Minute)
	defer cancel()
	for {
		g := c.Leader(shard)
		of.Epoch = g.Record().MemberEpoch
		rec, err := g.ChangeMembers(ctx, of)
		if err == nil {
			return rec
		}
		if ctx.Err() != nil {
			c.T.Fatalf("%+v: %v", of, err)
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// MembersAgree waits until the members of a shard have the same state.
func (c *Cluster) MembersAgree(shard shardmap.ShardID) {
	c.T.Helper()
	c.Await("the members agree", time.Minute, func() bool {
		seen := make(map[[2]uint64]bool)
		for _, r := range c.Leader(shard).Record().Replicas {
			g, runs := c.Nodes[r.Node].Store.Group(shard)
			if !runs { // a follower may have yet to apply the split that creates the shard
				return false
			}
			index, hash, err := g.Applied().Hash()
			if err != nil {
				return false
			}
			seen[[2]uint64{index, hash}] = true
		}
		return len(seen) == 1
	})
}

// TakeStep has whoever leads the shard of a step take it, looking for it again after each failure
// that may pass, until limit.
func (c *Cluster) TakeStep(s state.Merge, limit time.Duration) (rec shardmap.Record, err error) {
	shard := s.Left.Shard
	if s.Step == state.MergeFreeze || s.Step == state.MergeThaw {
		shard = s.Right.Shard
	}
	for end := time.Now().Add(limit); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		for _, n := range c.Nodes {
			if n.Store == nil {
				continue
			}
			g, runs := n.Store.Group(shard)
			if !runs || !g.Status().Ready {
				continue
			}
			ctx, cancel := context.WithTimeout(c.T.Context(), 3*time.Second)
			rec, err = g.Merge(ctx, s)
			cancel()
			if err == nil || kverr.KindOf(err) == kverr.Conflict {
				return rec, err
			}
		}
	}
	return rec, kverr.New(kverr.Unavailable, "step %d: nobody took it: %w", s.Step, err)
}

// Merge does what a controller would, from the beginning or from where another one stopped, and
// reports whether the left shard has the right one's slots.
func (c *Cluster) Merge(left, right shardmap.Record) bool {
	c.T.Helper()
	s := state.Merge{Step: state.MergeFreeze, Left: left, Right: right}
	_, err := c.TakeStep(s, 5*time.Second)
	for _, n := range c.Nodes {
		if err != nil {
			break
		}
		ctx, cancel := context.WithTimeout(c.T.Context(), 2*time.Second)
		if err = kverr.New(kverr.Unavailable, "a node is down"); n.Store != nil {
			err = n.Store.MergeReady(ctx, s)
		}
		cancel()
	}
	s.Step = state.MergeCommit
	if err != nil {
		s.Step = state.MergeAbort
	}
	now, err := c.TakeStep(s, 20*time.Second)
	if err != nil {
		s.Step = state.MergeAbort
		if now, err = c.TakeStep(s, time.Minute); err != nil {
			c.T.Fatal(err)
		}
	}
	if now.Arc.Contains(right.Arc.From) {
		return true
	}
	s.Step = state.MergeThaw
	if _, err := c.TakeStep(s, time.Minute); err != nil {
		c.T.Fatal(err)
	}
	return false
}

// MergeNow merges two shards, however often that takes.
func (c *Cluster) MergeNow(left, right shardmap.ShardID) {
	c.T.Helper()
	for range 20 {
		if c.Merge(c.Leader(left).Record(), c.Leader(right).Record()) {
			c.Await("the right shard's replicas end", time.Minute, func() bool {
				return !slices.ContainsFunc(c.All(), func(n *Node) bool {
					_, runs := n.Store.Group(right)
					return runs
				})
			})
			return
		}
	}
	c.T.Fatal("the shards were not merged")
}

// CreateHalves creates shard 2 for Lower and shard 3 for Upper.
func (c *Cluster) CreateHalves() {
	c.Create(Record(2, Lower, 1, 2, 3), Record(3, Upper, 1, 2, 3))
	c.Leader(2)
	c.Leader(3)
}

// LowerHalf and UpperHalf divide the slots unevenly.
var LowerHalf, UpperHalf = shardmap.Arc{To: 8000}, shardmap.Arc{From: 8000, To: shardmap.Slots}

// Recover has a node make its replica the shard's only voter.
func (n *Node) Recover(t *testing.T, shard shardmap.ShardID, r group.Recovery) (shardmap.Record, error) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	return n.Store.Recover(ctx, shard, n.Group(shard).Replica(), r)
}

// Half is the first slot of Upper.
const Half = shardmap.Slots / 2

// Lower and Upper are the two halves of the slots.
var Lower, Upper = shardmap.Arc{From: 0, To: Half}, shardmap.Arc{From: Half, To: shardmap.Slots}

// ChildOf is the record of a shard that takes the slots from one on.
func ChildOf(rec shardmap.Record, id shardmap.ShardID, at shardmap.Slot) shardmap.Record {
	child := rec.Clone()
	child.Shard, child.Arc.From, child.ArcEpoch, child.MemberEpoch = id, at, rec.ArcEpoch+1, 1
	for i := range child.Replicas {
		child.Replicas[i].ID = shardmap.ReplicaID(uint64(id)*100 + uint64(i))
	}
	return child
}

// Split has whoever leads split the shard, as a controller would, and waits for the leader
// of the new one.
func (c *Cluster) Split(shard, child shardmap.ShardID, at shardmap.Slot) {
	c.T.Helper()
	rec := c.Leader(shard).Record()
	for {
		g := c.Leader(shard)
		ctx, cancel := context.WithTimeout(c.T.Context(), 5*time.Second)
		err := g.Split(ctx, rec, ChildOf(rec, child, at))
		cancel()
		if err == nil {
			break
		}
		if kind := kverr.KindOf(err); kind == kverr.Conflict && g.Lineage().Child.Shard != child {
			c.T.Fatal(err)
		}
		time.Sleep(100 * time.Millisecond)
	}
	c.Leader(child)
}

// PutAnywhere writes a key to the shard that has it now, as a client does.
func (c *Cluster) PutAnywhere(key, value string, shards ...shardmap.ShardID) error {
	err := error(kverr.WrongShard)
	for _, id := range shards {
		for _, n := range c.Nodes {
			if n.Store == nil {
				continue
			}
			g, ok := n.Store.Group(id)
			if !ok || !g.Status().Ready || !g.Record().Arc.Contains(shardmap.SlotOf([]byte(key))) {
				continue
			}
			var res state.Result
			if res, err = Put(g, key, value); err == nil && res.Verdict == state.Applied {
				return nil
			}
		}
	}
	return err
}

// StickTransferFlag leaves raft as upstream #696 does: it counts a transfer as
// under way that nobody is at. What leads there also leaves a goroutine behind
// that never ends, which no bubble forgives, so the flag itself is set.
func StickTransferFlag(t *testing.T, r *raft.Raft) {
	t.Helper()
	flag := reflect.ValueOf(r).Elem().FieldByName("leaderState").FieldByName("leadershipTransferInProgress")
	if flag.Kind() != reflect.Int32 {
		t.Fatalf("raft keeps its transfer flag elsewhere: %v", flag.Kind())
	}
	atomic.StoreInt32((*int32)(unsafe.Pointer(flag.UnsafeAddr())), 1)
}
