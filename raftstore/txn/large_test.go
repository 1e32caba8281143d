package txn

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// slowVotes takes longer for a vote than a small transaction waits.
type slowVotes struct{ *world }

func (s slowVotes) Apply(ctx context.Context, slot shardmap.Slot, build func(shardmap.Arc) state.Op) (state.Result, error) {
	if build(s.ArcOf(slot)).Txn != nil && clock.Sleep(ctx, prepareTimeout+time.Second/2) != nil {
		return state.Result{}, errDown
	}
	return s.world.Apply(ctx, slot, build)
}

func TestOnlyALargeTransactionWaitsForASlowVote(t *testing.T) {
	for keys, commits := range map[int]bool{1000: false, 10_000: true} {
		for _, shards := range []int{2, 3} {
			inWorld(t, func(t *testing.T, w *world) {
				w.opts.Shards = slowVotes{w}
				txn := new(state.Txn)
				for i := range keys {
					txn.Then = append(txn.Then, put(fmt.Appendf(nil, "{%s}%d", spread[i%shards], i), "v"))
				}
				if _, err := w.run(txn, 1); (err == nil) != commits {
					t.Errorf("%d keys in %d shards: %v", keys, shards, err)
				}
			})
		}
	}
}
