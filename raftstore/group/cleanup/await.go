package cleanup

import (
	"bytes"
	"context"
	"time"

	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// awaitTimeout is how long Await waits in one slot. The leader may be another node, whose audit
// first has to end its pause and then reach the slot.
const awaitTimeout = 3 * auditPause

// Await waits until the leader has had the elements of the deleted collections in some slots removed from
// a store. It passes each slot once, and reports false if a collection stays for too long. It also waits
// for purges.
func Await(ctx context.Context, store state.Records, slots shardmap.Arc) (bool, error) {
	for slot := slots.From; slot < slots.To; slot++ {
		if done, err := awaitSlot(ctx, store, slot); err != nil || !done {
			return false, err
		}
	}
	return true, nil
}

func awaitSlot(ctx context.Context, store state.Records, slot shardmap.Slot) (bool, error) {
	from, _ := state.OwnerSpan(slot)
	to, _ := state.MarkerSpan(slot, 1) // later markers are those of stored replies
	var waited time.Duration
	for waited < awaitTimeout && ctx.Err() == nil {
		key, value, err := firstRecord(store, from, to)
		if err != nil || key == nil {
			return true, err
		}
		g, marker, err := state.ParseGarbage(key, value)
		if err != nil {
			return false, err
		}
		used, err := g.InUse(store, slot)
		switch {
		case err != nil:
			return false, err
		case used && !marker:
			from = append(key, 0)
		default:
			from = key
			waited += Interval
			_ = clock.Sleep(ctx, Interval) // the loop checks ctx
		}
	}
	return false, ctx.Err()
}

// firstRecord returns a copy of the first record in [from, to), or nil.
func firstRecord(store state.Records, from, to []byte) (key, value []byte, err error) {
	err = store.Walk(from, to, false, func(k, v []byte) bool {
		key, value = bytes.Clone(k), bytes.Clone(v)
		return false
	})
	return key, value, err
}
