package history

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"unsafe"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// readAttempts bounds how often a read starts again because a file was damaged or deleted.
const readAttempts = 4

// Query selects changes. Without ranges it selects all keys. It always selects flushes.
type Query struct {
	Span
	Ranges []Range
	// Around contains Slots, or is empty. A page also covers as much of it as its blocks do.
	Around shardmap.Arc
}

// Page is the first part of the answer to a query.
type Page struct {
	// Changes are all that the query selects in Slots up to version UpTo, in the order of their versions.
	Changes []state.Change
	Slots   shardmap.Arc
	UpTo    uint64
	// Held is the memory that Changes refers to, and Read is how many bytes were decoded for the page.
	Held, Read int
}

// Read returns about one block of changes, and skips the blocks that have none of the keys. A page may
// be empty, but it always advances. The error is Compacted if no file has the next version.
//
// Before its first page, a reader must have checked its position with Floor.
func (s *Store) Read(ctx context.Context, q Query) (Page, error) {
	if q.After >= q.UpTo {
		return Page{Slots: q.Slots, UpTo: q.After}, nil
	}
	keys := newKeySet(q.Ranges)
	for attempt := 1; ; attempt++ {
		sources, err := s.awaitSources(ctx, q.Span, keys)
		if err != nil {
			return Page{}, err
		}
		widen(sources, q.Around)
		page, err := s.readPage(ctx, q.Span, keys, sources)
		if err == nil {
			return page, nil
		}
		if !isDamage(err) || attempt == readAttempts {
			return Page{}, kverr.New(kverr.Unavailable, "could not read the history of slots %s on this node; try another replica: %w", q.Slots, err)
		}
	}
}

// source is the file that has the next changes of some slots. A query has several before a merge.
type source struct {
	*file
	slots shardmap.Arc
	block int // the first that may have wanted changes, or the number of blocks
}

// sources returns false if some slot has no file.
func (s *Store) sources(span Span, keys keySet) ([]source, bool) {
	files := s.files.where(func(f *file) bool { return f.Slots.Overlaps(span.Slots) && f.has(span.After+1) })
	slices.Reverse(files) // a newer file may be the replacement of a damaged one
	var sources []source
	for rest := span.Slots; rest.From < rest.To; {
		i := slices.IndexFunc(files, func(f *file) bool { return f.Slots.Contains(rest.From) })
		if i < 0 {
			return nil, false
		}
		f := files[i]
		sources = append(sources, source{f, intersection(f.Slots, rest), f.nextBlock(span.After, keys)})
		rest.From = f.Slots.To
	}
	return sources, true
}

// widen extends the outer sources to the slots around them that their files have too.
func widen(sources []source, around shardmap.Arc) {
	if around.From == around.To {
		return
	}
	first, last := &sources[0], &sources[len(sources)-1]
	first.slots.From = max(first.Slots.From, around.From)
	last.slots.To = min(last.Slots.To, around.To)
}

// awaitSources also finds the changes that are still queued.
func (s *Store) awaitSources(ctx context.Context, span Span, keys keySet) ([]source, error) {
	if sources, ok := s.sources(span, keys); ok {
		return sources, nil
	}
	err := s.do(ctx, func(r *recorder) error {
		r.writeAll()
		return nil
	})
	if err != nil {
		return nil, err
	}
	if sources, ok := s.sources(span, keys); ok {
		return sources, nil
	}
	return nil, kverr.CompactedBefore(span.After, s.Floor(span.Slots, span.UpTo))
}

func (x *index) nextBlock(after uint64, keys keySet) int {
	wanted := keys.blocksIn(x.prefixes)
	var at stripe
	for i, b := range x.blocks {
		if b.upTo > after && wanted&at.bit() != 0 {
			return i
		}
		at.pass(b.end)
	}
	return len(x.blocks)
}

func (s *Store) readPage(ctx context.Context, span Span, keys keySet, sources []source) (Page, error) {
	for _, src := range sources {
		span.UpTo = min(span.UpTo, src.blocks[min(src.block, len(src.blocks)-1)].upTo)
	}
	page := Page{UpTo: span.UpTo}
	held := 0
	page.Slots = shardmap.Arc{From: sources[0].slots.From, To: sources[len(sources)-1].slots.To}
	for _, src := range sources {
		if src.before(src.block).upTo >= span.UpTo {
			continue
		}
		allSlots := src.slots == src.Slots
		block, err := s.readBlock(src.file, src.block, func(c *state.Change) {
			wanted := keys.has(c.Key) || c.Kind == state.ChangeFlush
			if span.has(c.Version) && wanted && (allSlots || src.slots.Contains(shardmap.SlotOf(c.Key))) {
				page.Changes = append(page.Changes, *c)
			}
		})
		if isDamage(err) {
			err = errors.Join(err, s.reportDamage(ctx, src, err))
		}
		if err != nil {
			return Page{}, err
		}
		page.Read += block.plainBytes
		held += block.heldBytes
	}
	if len(sources) > 1 {
		slices.SortStableFunc(page.Changes, func(a, b state.Change) int { return cmp.Compare(a.Version, b.Version) })
	}
	if len(page.Changes) > 0 {
		page.Held = held + cap(page.Changes)*int(unsafe.Sizeof(state.Change{}))
	}
	return page, nil
}

func (s *Store) readBlock(f *file, i int, visit func(*state.Change)) (decoded, error) {
	from, to := f.before(i), f.blocks[i]
	b, err := s.dir.read(s.dir.name(f.number, logSuffix), from.end, to.end)
	if err != nil {
		return decoded{}, err
	}
	s.read.Add(uint64(len(b)))
	d, err := decodeFrames(b, Span{f.Slots, f.After, from.upTo}, visit)
	if err == nil && d.last.UpTo != to.upTo {
		err = fmt.Errorf("%w: a block ends at version %d instead of %d", errDamaged, d.last.UpTo, to.upTo)
	}
	return d, err
}

func (s *Store) reportDamage(ctx context.Context, src source, cause error) error {
	return s.do(ctx, func(r *recorder) error {
		r.repair(src.number, src.blocks[src.block].end, cause)
		return nil
	})
}
