package client

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"slices"

	"github.com/ringfort/ringfort/internal/rangedelete"
	"github.com/ringfort/ringfort/shardmap"
)

// deleteStep is how many keys DeleteRange removes from a shard at a time.
const deleteStep = 512

// DeleteProgress reports the progress of [Client.DeleteRange].
type DeleteProgress struct {
	Deleted  uint64  // keys deleted so far
	Fraction float64 // fraction of the slots processed, from 0 to 1
}

// DeleteRange deletes the selected keys and returns how many it found and deleted. It works on
// up to 32 shards at once, and holds up to 4 MiB of scanned keys and a batch of 512 for each. If
// progress is not nil, DeleteRange calls it after each batch, in the caller's goroutine.
//
// To delete every key, pass [All]. Prefix(""), Range("", "") and the zero Keys fail with [ErrInvalid].
//
// DeleteRange is not atomic. Other clients can observe its progress, and keys written
// concurrently may or may not survive. After an error the remaining keys are untouched, and
// you can safely call DeleteRange again. If the outcome of a delete is unknown, it stops
// with [ErrInDoubt].
func (c *Client) DeleteRange(ctx context.Context, keys Keys, progress func(DeleteProgress)) (deleted uint64, err error) {
	s, err := c.newScan(ctx, verbDeleteRange, keys.toDelete(), nil)
	defer s.end(&err)
	if err != nil {
		return 0, err
	}
	d := rangedelete.Deletion{
		Batch: deleteStep, Scan: s.keysIn, Delete: c.deleteFound, Divide: c.topology.divide,
		Overloaded: func(err error) bool { return errors.Is(err, ErrOverloaded) && !errors.Is(err, ErrInDoubt) },
		Width:      func() int { return rangedelete.Width(len(*c.topology.all.Load())) },
	}
	if progress != nil {
		d.Progress = func(deleted uint64, slots int) {
			progress(DeleteProgress{Deleted: deleted, Fraction: float64(slots) / float64(keys.arc().Len())})
		}
	}
	deleted, errs := d.Run(s.ctx, []shardmap.Arc{keys.arc()})
	s.given = deleted
	if i := slices.IndexFunc(errs, func(err error) bool { return errors.Is(err, ErrInDoubt) }); i >= 0 {
		return deleted, errs[i]
	}
	return deleted, cmp.Or(errs...)
}

// keysIn yields the scan's keys in some slots, from a scan of its own.
func (s *scan) keysIn(ctx context.Context, slots shardmap.Arc) iter.Seq2[string, error] {
	return func(yield func(string, error) bool) {
		part := &scan{scanConfig: s.scanConfig, client: s.client, verb: s.verb, keys: s.keys.InSlots(slots)}
		part.keysOnly, part.report = true, new(ScanReport)
		part.ctx, part.cancel = context.WithCancel(ctx)
		defer part.cancel()
		err := part.run(func(item Item, _ error) bool { return yield(item.Key, nil) })
		if err != nil && err != errStop {
			yield("", err)
		}
	}
}

func (c *Client) deleteFound(ctx context.Context, keys []string) (deleted uint64, _ error) {
	results, err := c.finishMany(ctx, c.deletes(keys, nil))
	for i := range results {
		if results[i].Err == nil {
			deleted++
		}
	}
	return deleted, err
}
