package groups

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	metrics "github.com/hashicorp/go-metrics/compat"

	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/storetest"
	"github.com/ringfort/ringfort/shardmap"
)

// dispatchHook runs a function on Raft's main loop, once, right after a leader has handed an entry to
// its followers. Raft calls no other foreign code at that point than its metrics.
type dispatchHook struct {
	metrics.BlackholeSink
	next atomic.Pointer[func()]
}

func (h *dispatchHook) AddSampleWithLabels(key []string, _ float32, _ []metrics.Label) {
	if !slices.Equal(key, []string{"raft", "leader", "dispatchLog"}) {
		return
	}
	if run := h.next.Swap(nil); run != nil {
		(*run)()
	}
}

func installDispatchHook(t *testing.T) *dispatchHook {
	t.Helper()
	hook := new(dispatchHook)
	_, err := metrics.NewGlobal(&metrics.Config{FilterDefault: true, TimerGranularity: time.Millisecond}, hook)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(metrics.Shutdown)
	return hook
}

// One of three voters is down, so the promotion needs the learner itself. The learner acknowledges it
// before Raft counts it as a voter, and the remaining follower only afterwards.
func TestS8_APromotionCommitsAlthoughRaftIgnoresItsFirstAcknowledgment(t *testing.T) {
	hook := installDispatchHook(t)
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 4)
		c.CreateMembers(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		leader := c.Leader(2)
		followers := slices.DeleteFunc(slices.Clone(leader.Record().Replicas), func(r shardmap.Replica) bool { return r.ID == leader.Replica() })
		down, late := followers[0], followers[1]
		learner := shardmap.Replica{ID: 1000, Node: storetest.NodeID(4)}
		if err := c.Nodes[learner.Node].Store.CreateBlank(t.Context(), leader.Record(), learner.ID); err != nil {
			t.Fatal(err)
		}
		c.Change(2, group.MemberChange{Learn: learner})
		c.MembersAgree(2)
		c.Isolate(down.Node, true)
		c.Isolate(late.Node, true)
		pause := func() {
			time.Sleep(10 * time.Millisecond)
			c.Isolate(late.Node, false)
		}
		hook.next.Store(&pause)

		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		_, err := leader.ChangeMembers(ctx, group.MemberChange{Epoch: leader.Record().MemberEpoch, Promote: learner.ID})
		if hook.next.Load() != nil {
			t.Fatalf("Raft was not paused: %v", err)
		}
		if err != nil {
			t.Fatal(err)
		}
	})
}
