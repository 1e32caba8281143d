package history

import (
	"context"
	"errors"
	"fmt"

	"github.com/ringfort/ringfort/raftstore/history/changes"
	"github.com/ringfort/ringfort/raftstore/state"
)

// This file copies a span from one node to another, which may have other boundaries of files.

// ErrNoRoom means that a span is larger than the size limit. Gaps no longer returns it.
var ErrNoRoom = errors.New("the history has no room for the fetched changes")

// Export returns the first page of a span for Import, and the version at which it ends.
func (s *Store) Export(ctx context.Context, span Span) (frames []byte, upTo uint64, err error) {
	page, err := s.Read(ctx, Query{Span: span})
	if err != nil {
		return nil, 0, err
	}
	b := beginFrame(make([]byte, 0, page.Read))
	for i := range page.Changes {
		b = changes.AppendChange(b, &page.Changes[i])
	}
	return new(compressor).finishFrame(b, Span{span.Slots, span.After, page.UpTo}), page.UpTo, nil
}

// Import durably adds a span as one file. It calls next for what another node exports after a version.
func (s *Store) Import(ctx context.Context, span Span, next func(after uint64) (frames []byte, err error)) error {
	if !span.Slots.Valid() || span.After >= span.UpTo {
		return fmt.Errorf("cannot import the empty span of %s", span)
	}
	w, err := s.newWriter(span)
	if err != nil {
		return err
	}
	if err := s.receive(ctx, w, span.UpTo, next); err != nil {
		return errors.Join(err, w.out.Close(), s.dir.remove(w.number))
	}
	f, err := w.seal(&s.dir)
	if err = errors.Join(err, s.dir.sync()); err != nil {
		return errors.Join(err, s.dir.remove(w.number))
	}
	s.files.put(f)
	s.written.Add(uint64(w.bytes))
	return s.do(ctx, func(r *recorder) error {
		r.evict(r.limits())
		return nil
	})
}

func (s *Store) receive(ctx context.Context, w *writer, upTo uint64, next func(after uint64) ([]byte, error)) error {
	var buffer []byte
	for w.UpTo < upTo {
		frames, err := next(w.UpTo)
		if err != nil {
			return err
		}
		var e changes.Entry
		page, err := decodeFrames(frames, w.Span, func(c *state.Change) { e.Changes = append(e.Changes, *c) })
		if err != nil {
			return err
		}
		last := page.last
		if len(frames) == 0 || last.UpTo > upTo {
			return fmt.Errorf("asked for %s, and received changes up to version %d", Span{w.Slots, w.UpTo, upTo}, last.UpTo)
		}
		if room := s.limits().Bytes; w.bytes+int64(len(frames)) > room {
			return s.do(ctx, func(r *recorder) error {
				r.noteEvicted(upTo, room)
				return ErrNoRoom
			})
		}
		buffer, err = w.append(buffer, []changes.Entry{e}, last.UpTo)
		if err != nil {
			return err
		}
	}
	return nil
}
