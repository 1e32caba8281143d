package cleanup

import (
	"context"
	"math"
	"time"

	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// AwaitUnindexed waits until the leaders have removed the entries of the expiration index that are stale
// now, and reports false if that takes too long. It ignores later ones, or it would never end under load.
func AwaitUnindexed(ctx context.Context, store state.Records, shards []shardmap.Arc) (bool, error) {
	last := make(map[shardmap.Slot]staleEntry) // an audit removes the entries of a slot in order
	for _, slots := range shards {
		if err := findLastStale(ctx, store, slots, last); err != nil {
			return false, err
		}
	}
	var waited time.Duration
	for slot, entry := range last {
		for ; ; waited += Interval {
			remains, err := entry.remains(store, slot)
			if err != nil || remains && waited >= awaitTimeout {
				return false, err
			}
			if !remains {
				break
			}
			if err := clock.Sleep(ctx, Interval); err != nil {
				return false, err
			}
		}
	}
	return true, nil
}

type staleEntry struct {
	key      []byte
	deadline uint64
}

func findLastStale(ctx context.Context, store state.Records, slots shardmap.Arc, last map[shardmap.Slot]staleEntry) error {
	scan := indexScan{slot: slots.From}
	for scan.slot < slots.To && ctx.Err() == nil {
		step := indexStep{store: store, budget: math.MaxInt}
		if err := scan.advance(&step, slots.To, func(shardmap.Slot) bool { return true }); err != nil {
			return err
		}
		for _, key := range step.keys {
			if n := len(key.stale); n > 0 && key.stale[n-1] > last[key.slot].deadline {
				last[key.slot] = staleEntry{key.name, key.stale[n-1]}
			}
		}
	}
	return ctx.Err()
}

func (e staleEntry) remains(store state.Records, slot shardmap.Slot) (bool, error) {
	_, found, err := store.Get(state.DeadlineKey(nil, slot, e.deadline, e.key))
	if err != nil || !found {
		return false, err
	}
	current, _, err := state.DeadlineOf(store, slot, e.key)
	return current != e.deadline, err
}
