package groups

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/group/admission/flow"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storage/diskspace"
	"github.com/ringfort/ringfort/raftstore/storetest"
	"github.com/ringfort/ringfort/shardmap"
)

// pacedShard returns the leader of a shard whose followers all report the budget that is returned.
func pacedShard(t *testing.T, shard shardmap.ShardID) (*storetest.Cluster, *group.Group, *atomic.Uint64) {
	c, budget := storetest.NewCluster(t, 3), new(atomic.Uint64)
	budget.Store(storetest.TestBudget)
	c.Lose(func(_, _ shardmap.NodeID, m *peerv1.Message) bool {
		if a := m.GetAppendResult(); a != nil {
			a.WriteBudget = budget.Load()
		}
		return false
	})
	arc := storetest.WholeRing
	if shard == shardmap.SystemShard {
		arc = shardmap.SystemArc
	}
	c.Create(storetest.Record(shard, arc, 1, 2, 3))
	g := c.Leader(shard)
	time.Sleep(time.Second)
	return c, g, budget
}

func TestFC1_ALeaderPacesWritesToItsFollowersAndRejectsTheExcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, g, budget := pacedShard(t, 2)
		calls := storetest.SubmitPuts(g, 50, time.Minute)
		waiting := storetest.Unanswered(calls)
		if most := storetest.TestBudget / storetest.PacedValue; waiting < most/2 || waiting > most+1 {
			t.Fatalf("%d writes wait; want about the %d that the budget allows in a second", waiting, most)
		}
		time.Sleep(time.Second / 2)
		if done, want := waiting-storetest.Unanswered(calls), storetest.TestBudget/storetest.PacedValue/2; done < want-1 || done > want+1 {
			t.Errorf("%d writes were applied in half a second; want %d", done, want)
		}
		by := storetest.StoreOf(g).Flow().SlowedBy
		if len(by) != 1 || by[0] == g.Node() {
			t.Fatalf("the shard is slowed by %v; want a follower", by)
		}
		outcomes := make([]error, len(calls))
		for i, c := range calls {
			outcomes[i] = <-c
		}
		for i, err := range outcomes {
			e, _ := errors.AsType[*kverr.Error](err)
			if err != nil && (e == nil || e.Kind != kverr.Overloaded || e.RetryAfter <= 0 || !strings.Contains(e.Message, by[0].Short())) {
				t.Errorf("put %d: %v; want overloaded, with a delay and the node", i, err)
			}
			if v, readErr := storetest.Get(g, fmt.Sprint("k", i)); readErr != nil || v.Found != (err == nil) {
				t.Errorf("put %d ended with %v, and a get with found=%t, %v", i, err, v.Found, readErr)
			}
		}
		budget.Store(0) // no limit
		time.Sleep(flow.SlowedFor + time.Second)
		if n, f := storetest.Unanswered(storetest.SubmitPuts(g, 50, time.Minute)), storetest.StoreOf(g).Flow(); n > 0 || len(f.SlowedBy) > 0 {
			t.Errorf("without a budget, %d writes wait and the state is %+v", n, f)
		}
	})
}

func TestFC1_AWriteThatAFallingBudgetHoldsUpIsRejectedAtItsDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, g, budget := pacedShard(t, 2)
		calls := storetest.SubmitPuts(g, 7, 3*time.Second)
		if storetest.Unanswered(calls[6:]) == 0 {
			t.Fatal("the last put was not queued")
		}
		budget.Store(100)
		time.Sleep(3*time.Second + 2*raftstore.SweepEvery)
		if n := storetest.Unanswered(calls); n > 0 {
			t.Fatalf("%d writes wait past their deadline", n)
		}
		if err := <-calls[6]; !errors.Is(err, kverr.Overloaded) {
			t.Errorf("the last put: %v; want overloaded", err)
		}
		budget.Store(0)
		time.Sleep(time.Second)
		if v, err := storetest.Get(g, "k6"); err != nil || v.Found {
			t.Errorf("the rejected put: found=%t, %v", v.Found, err)
		}
	})
}

// A node gives a write that it forwards from its HTTP or Redis port about 1.4 s.
func TestFC1_WritesWithMoreTimeDoNotKeepForwardedOnesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, g, _ := pacedShard(t, 2)
		storetest.SubmitPuts(g, 50, time.Minute)
		time.Sleep(300 * time.Millisecond) // the queue has room for a few again
		if err := <-storetest.SubmitPuts(g, 1, 1400*time.Millisecond)[0]; err != nil {
			t.Error(err)
		}
	})
}

// A read that waits for an expiration tries again after a deadline error, but fails as overloaded.
func TestFC2_ALateUrgentWriteIsNotBlamedOnTheBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, g, _ := pacedShard(t, 2)
		storetest.SubmitPuts(g, 50, time.Minute)
		time.Sleep(time.Second / 2)
		if paced, urgent := g.Writes().ErrLate(false), g.Writes().ErrLate(true); !errors.Is(paced, kverr.Overloaded) || !errors.Is(urgent, kverr.Deadline) {
			t.Errorf("a late put gets %v, and a late urgent write %v", paced, urgent)
		}
	})
}

func TestFC2_UrgentWritesReadsAndTransfersDoNotWaitForThePacer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, g, _ := pacedShard(t, 2)
		puts := storetest.SubmitPuts(g, 50, time.Minute)
		waiting, began := storetest.Unanswered(puts), time.Now()
		for name, op := range map[string]state.Op{
			"an abort":       {Kind: state.OpStep, Step: &state.Step{Kind: state.StepAbort}},
			"an expiration":  {Kind: state.OpSweep, Key: []byte("k0"), Deadline: 1},
			"lease prefixes": state.LeasePrefixesOp(nil),
		} {
			if err := <-storetest.Submit(g, op, time.Minute); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}
		if _, err := storetest.Get(g, "k0"); err != nil || !time.Now().Equal(began) || storetest.Unanswered(puts) != waiting {
			t.Errorf("a get: %v; %v of virtual time passed, and %d of %d puts still wait", err, time.Since(began), storetest.Unanswered(puts), waiting)
		}
		storetest.StoreOf(g).HandOver(t.Context())
		if g.Leads() || time.Since(began) > time.Second {
			t.Errorf("after %v of virtual time, the replica leads: %t", time.Since(began), g.Leads())
		}
	})
}

func TestFC2_DeletesAreUrgentOnlyWhenSpaceIsLow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, disks := storetest.WithSmallDisks(t)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g, deletes := c.Leader(2), []state.Op{{Kind: state.OpDelete, Key: []byte("k")}}
		if g.Admission().Urgent(deletes) {
			t.Error("a delete is urgent although there is space")
		}
		storetest.FillAll(c, disks, 12<<20, diskspace.Low)
		if !g.Admission().Urgent(deletes) || g.Admission().Urgent(append(deletes, state.Op{Kind: state.OpPut})) {
			t.Error("with little space, a delete must be urgent, but not with a put")
		}
	})
}

func TestFC2_TheSystemShardIsNotPaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, g, _ := pacedShard(t, shardmap.SystemShard)
		calls := storetest.SubmitPuts(g, 50, time.Minute)
		if n := storetest.Unanswered(calls); n > 0 || <-calls[49] != nil {
			t.Errorf("%d writes wait, or the last was rejected", n)
		}
	})
}
