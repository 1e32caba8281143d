package rangedelete

import (
	"cmp"
	"context"
	"iter"
	"slices"

	"github.com/ringfort/ringfort/shardmap"
)

// Deletion deletes the keys that scans find. Only Progress may be nil.
type Deletion struct {
	Batch int // how many keys to delete at a time from each scan
	// Scan yields the keys of some slots in slot order. It and Delete are called concurrently.
	Scan func(context.Context, shardmap.Arc) iter.Seq2[string, error]
	// Delete returns how many deletes were acknowledged, even with an error.
	Delete func(context.Context, []string) (uint64, error)
	// Overloaded reports whether fewer concurrent batches might have avoided an error.
	Overloaded func(error) bool
	Divide     func(shardmap.Arc) []shardmap.Arc // at the boundaries of shards
	Width      func() int                        // how many shards to use at once; called at most once
	// Progress gets the totals of deleted keys and finished slots after each batch, in the goroutine of Run.
	Progress func(deleted uint64, slots int)
}

// result is that of one batch.
type result struct {
	deleted uint64
	slots   int // that it has finished
	failed  bool
}

// Run deletes in some disjoint slots. It returns how many deletes were acknowledged, even with errors.
func (d *Deletion) Run(ctx context.Context, slots []shardmap.Arc) (deleted uint64, errs []error) {
	finished := 0
	add := func(r result) {
		deleted += r.deleted
		finished += r.slots
		if d.Progress != nil && !r.failed {
			d.Progress(deleted, finished)
		}
	}
	// One scan of all shards is cheaper for the many ranges that fit in the first batch.
	rest := slices.SortedFunc(slices.Values(slots), func(a, b shardmap.Arc) int { return cmp.Compare(a.From, b.From) })
	if err := d.drain(ctx, rest, func() bool { return true }, add); err != nil {
		return deleted, []error{err}
	}
	var parts [][]shardmap.Arc
	for _, arc := range rest {
		parts = slices.AppendSeq(parts, slices.Chunk(d.Divide(arc), 1))
	}
	if len(parts) == 0 {
		return deleted, nil
	}
	ctx, cancel := context.WithCancel(ctx)
	width, results := d.Width(), make(chan result)
	go func() {
		defer close(results)
		errs = runParts(parts, width, func(part []shardmap.Arc, stopped func() bool) error {
			return d.drain(ctx, part, stopped, func(r result) { results <- r })
		}, d.Overloaded)
	}()
	defer func() { // in case Progress panics
		cancel()
		for range results {
		}
	}()
	for r := range results {
		add(r)
	}
	return deleted, errs
}

// drain deletes the keys in rest, which is sorted, and removes the finished slots from it. It asks stopped
// after each full batch.
func (d *Deletion) drain(ctx context.Context, rest []shardmap.Arc, stopped func() bool, report func(result)) error {
	var keys []string
	flush := func(reached shardmap.Slot) (err error) {
		var r result
		if len(keys) > 0 {
			r.deleted, err = d.Delete(ctx, keys)
		}
		keys, r.failed = keys[:0], err != nil
		for i := 0; i < len(rest) && err == nil; i++ {
			from := min(max(rest[i].From, reached), rest[i].To)
			r.slots += int(from - rest[i].From)
			rest[i].From = from
		}
		report(r)
		return err
	}
	for _, arc := range rest {
		for key, err := range d.Scan(ctx, arc) {
			if err != nil && len(keys) > 0 && ctx.Err() == nil {
				return cmp.Or(flush(0), err) // the keys found so far may be in shards that work
			}
			if err != nil {
				return err
			}
			keys = append(keys, key)
			if len(keys) < d.Batch {
				continue
			}
			if err := flush(shardmap.SlotOf([]byte(key))); err != nil || stopped() {
				return err
			}
		}
	}
	return flush(shardmap.Slots)
}
