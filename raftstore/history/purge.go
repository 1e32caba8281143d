package history

import (
	"context"
	"errors"
	"slices"

	"github.com/ringfort/ringfort/raftstore/history/changes"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// This file deletes the changes that an operator has purged (HF10).

func (s *Store) purged(slots shardmap.Arc) uint64 {
	if s.opts.Purged == nil {
		return 0
	}
	return s.opts.Purged().Of(slots)
}

func (s *Store) beginsInPurge(span Span) bool { return span.After < s.purged(span.Slots) }

// HasPurged reports whether a file or the queue may still have purged changes.
func (s *Store) HasPurged() bool {
	return slices.ContainsFunc(s.spans(shardmap.Arc{To: shardmap.Slots}), s.beginsInPurge)
}

// Purge durably deletes the purged changes, and keeps the later ones. It takes one file at a time, since
// appends and flushes wait meanwhile.
func (s *Store) Purge(ctx context.Context) error {
	for {
		var done bool
		err := s.do(ctx, func(r *recorder) error {
			r.writeAll()
			files := r.files.where(func(f *file) bool { return r.beginsInPurge(f.Span) })
			if done = len(files) == 0; done {
				return errors.Join(r.deleteRemoved(), r.dir.sync())
			}
			r.check(r.copyAfter(files[0], r.purged(files[0].Slots))) // a failure leaves a gap
			r.remove(files[0])
			return nil
		})
		if err != nil || done {
			return err
		}
	}
}

// copyAfter durably adds a file with the changes that f has after a version.
func (r *recorder) copyAfter(f *file, after uint64) error {
	if f.UpTo <= after {
		return nil
	}
	w, err := r.newWriter(Span{f.Slots, after, f.UpTo})
	if err != nil {
		return err
	}
	for i, b := range f.blocks {
		if b.upTo <= after {
			continue
		}
		var e changes.Entry
		_, err := r.readBlock(f, i, func(c *state.Change) {
			if c.Version > after {
				e.Changes = append(e.Changes, *c)
			}
		})
		if err == nil {
			_, err = w.append(nil, []changes.Entry{e}, b.upTo)
		}
		if err != nil {
			return errors.Join(err, w.out.Close(), r.dir.remove(w.number))
		}
	}
	rest, err := w.seal(&r.dir)
	r.files.put(rest)
	return errors.Join(err, r.dir.sync())
}
