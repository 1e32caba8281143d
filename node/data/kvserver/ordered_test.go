package kvserver

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/lease"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
)

func (e *env) serveBatch(within time.Duration, ops ...*kvv1.Operation) []*kvv1.Answer {
	return e.server.ServeBatch(context.Background(), ops, time.Now().Add(within))
}

func TestABatchIsBoundedAndHasOneKind(t *testing.T) {
	inBubble(t, nil, func(e *env) {
		repeat := func(op *kvv1.Operation) []*kvv1.Operation { return slices.Repeat([]*kvv1.Operation{op}, 2000) }
		swap := put(0, "foo", "v")
		swap.WantPrevious = true
		for name, tc := range map[string]struct {
			ops  []*kvv1.Operation
			want int
		}{
			"a read after writes": {[]*kvv1.Operation{put(0, "foo", "v"), del(0, "foo"), get(0, "foo")}, 2},
			"a write after reads": {[]*kvv1.Operation{get(0, "foo"), del(0, "foo")}, 1},
			"many":                {repeat(get(0, "foo")), 1024},
			"large":               {repeat(put(0, "foo", strings.Repeat("x", 1<<20))), 3},
			"growing":             {repeat(&kvv1.Operation{Kind: kvv1.OperationKind_OPERATION_KIND_EXPIRE, Key: []byte("foo")}), replica.MaxGrowingOps},
			"large answers":       {repeat(swap), 16},
		} {
			if got := e.server.BatchLen(tc.ops); got != tc.want {
				t.Errorf("%s: the batch has %d operations, want %d", name, got, tc.want)
			}
			wantKind(t, e.serveBatch(time.Second, tc.ops[:tc.want+1]...)[0], kverr.TooLarge, "exceeds this node's limits")
		}
	})
}

func TestABatchIsOneWritePerShardAndIsAnsweredInOrder(t *testing.T) {
	inBubble(t, nil, func(e *env) {
		e.lower.refuseAll(kverr.New(kverr.NotLeader, "deposed"))
		answers := e.serveBatch(time.Second, put(7, "foo", "1"), put(7, "bar", "2"), put(7, "", "3"), put(7, "foo", "4"))
		for i, want := range []kverr.Kind{kverr.None, kverr.NotLeader, kverr.Invalid, kverr.None} {
			wantKind(t, answers[i], want, "")
		}
		if writes, _ := e.upper.calls(); !slices.Equal(writes, []int{2}) || answers[1].Record == nil {
			t.Errorf("the writes have %v operations, and the redirect is %v", writes, answers[1])
		}
	})
}

func TestABatchThatIsCutOffHasAnUnknownOutcome(t *testing.T) {
	inBubble(t, nil, func(e *env) {
		e.upper.set(func() { e.upper.onWrite = func(*replica.Write) {} })
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		time.AfterFunc(time.Millisecond, func() { _ = e.server.Close(ctx) })
		wantKind(t, e.serveBatch(time.Minute, put(0, "foo", "v"))[0], kverr.OutcomeUnknown, "")
		wantKind(t, e.serveBatch(time.Minute, put(0, "foo", "v"))[0], kverr.Unavailable, "stopping")
	})
}

func TestCL5_AnOrderedBatchWaitsAsAWhole(t *testing.T) {
	withLeases(t, nil, func(e *env) {
		g := e.upper
		g.set(func() {
			table, propose := g.leases, g.onWrite
			g.onWrite = func(w *replica.Write) {
				if !w.Indivisible {
					t.Error("the batch may be divided")
				}
				if blocked, _ := table.AdmitAll(w.Ops); blocked != nil {
					w.Done(lease.WithBlocked([]state.Result{}, blocked), 1, nil)
					return
				}
				propose(w)
			}
		})
		free := keysOf(upper, 1)[0]
		e.openHolder().leaseFoo()
		for _, a := range e.serveBatch(300*time.Millisecond, put(0, free, "v"), put(0, "foo", "v")) {
			wantKind(t, a, kverr.Deadline, "waited for cache leases")
		}
		if e.serveBatch(time.Second, get(0, free))[0].Found {
			t.Error("a part of the batch was applied")
		}
		for _, a := range e.serveBatch(time.Minute, put(0, free, "v"), put(0, "foo", "v")) {
			wantKind(t, a, kverr.None, "")
		}
		// A batch that waited only for its first key would be proposed again and again.
		if synctest.Wait(); e.server.LeaseStats().BlockedWrites != 2 {
			t.Errorf("the statistics are %+v", e.server.LeaseStats())
		}
	})
}

func TestABatchIsAcceptedByANodeWithAnotherValueLimit(t *testing.T) {
	swap := put(0, "foo", "v")
	swap.WantPrevious = true
	for _, limits := range [][2]int{{8 << 20, 1 << 20}, {1 << 10, 8 << 20}} {
		for _, op := range []*kvv1.Operation{swap, put(0, "foo", strings.Repeat("x", 1<<20))} {
			inBubble(t, nil, func(e *env) {
				ops := slices.Repeat([]*kvv1.Operation{op}, 100)
				e.server.SetSizeLimits(4096, limits[0])
				ops = ops[:e.server.BatchLen(ops)]
				e.server.SetSizeLimits(4096, limits[1])
				if err := e.serveBatch(time.Second, ops...)[0].GetError(); err != nil {
					t.Errorf("built for values of %d bytes, served for %d: %v", limits[0], limits[1], err)
				}
			})
		}
	}
}

func TestX2_AReplicaBehindAMergeTakesNoPartOfABatch(t *testing.T) {
	inBubble(t, nil, func(e *env) {
		for _, tc := range []struct {
			second string
			epoch  uint64
			want   kverr.Kind
		}{
			{"bar", upper.ArcEpoch + 1, kverr.NotLeader},
			{"foo", upper.ArcEpoch + 1, kverr.None}, // The batch is not divided.
			{"bar", upper.ArcEpoch - 1, kverr.None}, // The sender is behind a split.
		} {
			first := put(0, "foo", "v")
			first.ArcEpoch = tc.epoch
			answers := e.serveBatch(time.Second, first, put(0, tc.second, "v"), put(0, "{foo}"+strings.Repeat("x", 5000), "v"))
			wantKind(t, answers[0], tc.want, "")
			wantKind(t, answers[1], tc.want, "")
			if kind := kverr.Kind(answers[2].Error.GetKind()); kind == kverr.None || kind == kverr.NotLeader {
				t.Errorf("an operation that fails its checks was answered with %v", answers[2])
			}
		}
	})

	mergedMeanwhile := routing{shards: []shardBatch{{record: upper}}}
	mergedMeanwhile.refuse(0, notHere(upper.Shard), redirect{slot: upper.Arc.From})
	if !mergedMeanwhile.predatesMerge([]*kvv1.Operation{put(0, "foo", "v")}) {
		t.Error("a batch is served although its replica has missed an earlier operation")
	}
}
