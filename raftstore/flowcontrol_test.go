package raftstore

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/admission/flow"
	"github.com/ringfort/ringfort/raftstore/diskspace"
	"github.com/ringfort/ringfort/raftstore/replica"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	testBudget = 32 << 10
	pacedValue = 4 << 10
)

// pacedShard returns the leader of a shard whose followers all report the budget that is returned.
func pacedShard(t *testing.T, shard shardmap.ShardID) (*testCluster, *Group, *atomic.Uint64) {
	c, budget := newTestCluster(t, 3), new(atomic.Uint64)
	budget.Store(testBudget)
	c.lose(func(_, _ shardmap.NodeID, m *peerv1.Message) bool {
		if a := m.GetAppendResult(); a != nil {
			a.WriteBudget = budget.Load()
		}
		return false
	})
	arc := wholeRing
	if shard == shardmap.SystemShard {
		arc = shardmap.SystemArc
	}
	c.create(record(shard, arc, 1, 2, 3))
	g := c.leader(shard)
	time.Sleep(time.Second)
	return c, g, budget
}

// submit proposes one operation and does not wait for it.
func submit(g *Group, op state.Op, timeout time.Duration) <-chan error {
	done := make(chan error, 1)
	g.Propose(&replica.Write{Ops: []state.Op{op}, Deadline: time.Now().Add(timeout),
		Done: func(_ []state.Result, _ uint64, err error) { done <- err }})
	return done
}

// submitPuts proposes the keys k0, k1 and so on.
func submitPuts(g *Group, count int, timeout time.Duration) (all []<-chan error) {
	for i := range count {
		all = append(all, submit(g, state.Op{Kind: state.OpPut, Key: fmt.Append(nil, "k", i), Value: make([]byte, pacedValue)}, timeout))
	}
	return all
}

func unanswered(calls []<-chan error) int {
	synctest.Wait()
	return len(slices.DeleteFunc(slices.Clone(calls), func(c <-chan error) bool { return len(c) > 0 }))
}

func TestFC1_ALeaderPacesWritesToItsFollowersAndRejectsTheExcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, g, budget := pacedShard(t, 2)
		calls := submitPuts(g, 50, time.Minute)
		waiting := unanswered(calls)
		if most := testBudget / pacedValue; waiting < most/2 || waiting > most+1 {
			t.Fatalf("%d writes wait; want about the %d that the budget allows in a second", waiting, most)
		}
		time.Sleep(time.Second / 2)
		if done, want := waiting-unanswered(calls), testBudget/pacedValue/2; done < want-1 || done > want+1 {
			t.Errorf("%d writes were applied in half a second; want %d", done, want)
		}
		by := g.store.Flow().SlowedBy
		if len(by) != 1 || by[0] == g.store.opts.Self {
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
			if v, readErr := get(g, fmt.Sprint("k", i)); readErr != nil || v.Found != (err == nil) {
				t.Errorf("put %d ended with %v, and a get with found=%t, %v", i, err, v.Found, readErr)
			}
		}
		budget.Store(0) // as a node of an earlier release reports
		time.Sleep(flow.SlowedFor + time.Second)
		if n, f := unanswered(submitPuts(g, 50, time.Minute)), g.store.Flow(); n > 0 || len(f.SlowedBy) > 0 {
			t.Errorf("without a budget, %d writes wait and the state is %+v", n, f)
		}
	})
}

func TestFC1_AWriteThatAFallingBudgetHoldsUpIsRejectedAtItsDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, g, budget := pacedShard(t, 2)
		calls := submitPuts(g, 7, 3*time.Second)
		if unanswered(calls[6:]) == 0 {
			t.Fatal("the last put was not queued")
		}
		budget.Store(100)
		time.Sleep(3*time.Second + 2*sweepEvery)
		if n := unanswered(calls); n > 0 {
			t.Fatalf("%d writes wait past their deadline", n)
		}
		if err := <-calls[6]; !errors.Is(err, kverr.Overloaded) {
			t.Errorf("the last put: %v; want overloaded", err)
		}
		budget.Store(0)
		time.Sleep(time.Second)
		if v, err := get(g, "k6"); err != nil || v.Found {
			t.Errorf("the rejected put: found=%t, %v", v.Found, err)
		}
	})
}

// A node gives a write that it forwards from its HTTP or Redis port about 1.4 s.
func TestFC1_WritesWithMoreTimeDoNotKeepForwardedOnesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, g, _ := pacedShard(t, 2)
		submitPuts(g, 50, time.Minute)
		time.Sleep(300 * time.Millisecond) // the queue has room for a few again
		if err := <-submitPuts(g, 1, 1400*time.Millisecond)[0]; err != nil {
			t.Error(err)
		}
	})
}

// A read that waits for an expiration tries again after a deadline error, but fails as overloaded.
func TestFC2_ALateUrgentWriteIsNotBlamedOnTheBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, g, _ := pacedShard(t, 2)
		submitPuts(g, 50, time.Minute)
		time.Sleep(time.Second / 2)
		if paced, urgent := g.errLate(&writeCall{}), g.errLate(&writeCall{urgent: true}); !errors.Is(paced, kverr.Overloaded) || !errors.Is(urgent, kverr.Deadline) {
			t.Errorf("a late put gets %v, and a late urgent write %v", paced, urgent)
		}
	})
}

func TestFC2_UrgentWritesReadsAndTransfersDoNotWaitForThePacer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, g, _ := pacedShard(t, 2)
		puts := submitPuts(g, 50, time.Minute)
		waiting, began := unanswered(puts), time.Now()
		for name, op := range map[string]state.Op{
			"an abort":       {Kind: state.OpStep, Step: &state.Step{Kind: state.StepAbort}},
			"an expiration":  {Kind: state.OpSweep, Key: []byte("k0"), Deadline: 1},
			"lease prefixes": state.LeasePrefixesOp(nil),
		} {
			if err := <-submit(g, op, time.Minute); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}
		if _, err := get(g, "k0"); err != nil || !time.Now().Equal(began) || unanswered(puts) != waiting {
			t.Errorf("a get: %v; %v of virtual time passed, and %d of %d puts still wait", err, time.Since(began), unanswered(puts), waiting)
		}
		g.store.HandOver(t.Context())
		if g.Leads() || time.Since(began) > time.Second {
			t.Errorf("after %v of virtual time, the replica leads: %t", time.Since(began), g.Leads())
		}
	})
}

func TestFC2_DeletesAreUrgentOnlyWhenSpaceIsLow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, disks := withSmallDisks(t)
		c.create(record(2, wholeRing, 1, 2, 3))
		g, deletes := c.leader(2), []state.Op{{Kind: state.OpDelete, Key: []byte("k")}}
		if g.admission.Urgent(deletes) {
			t.Error("a delete is urgent although there is space")
		}
		fillAll(c, disks, 12<<20, diskspace.Low)
		if !g.admission.Urgent(deletes) || g.admission.Urgent(append(deletes, state.Op{Kind: state.OpPut})) {
			t.Error("with little space, a delete must be urgent, but not with a put")
		}
	})
}

func TestFC2_TheSystemShardIsNotPaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, g, _ := pacedShard(t, shardmap.SystemShard)
		calls := submitPuts(g, 50, time.Minute)
		if n := unanswered(calls); n > 0 || <-calls[49] != nil {
			t.Errorf("%d writes wait, or the last was rejected", n)
		}
	})
}
