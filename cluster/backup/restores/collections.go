package restores

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/ringfort/ringfort/internal/collection"
)

// Elements wait in memory until one collection has maxDraftBytes of them, or all have maxDraftsBytes.
const (
	maxDraftBytes  = 256 << 10
	maxDraftsBytes = 64 << 20
)

// CollectionTarget is a Target that also accepts collections.
type CollectionTarget interface {
	Target
	// Patch applies a patch of any size, and returns the key's version. A collection's first patch has
	// Replace, and may return ErrExists. The others require the version that the previous one returned.
	// The expiry is set by the patch that is not Incomplete.
	Patch(ctx context.Context, key string, patch collection.Patch, expiry Expiry, version uint64) (uint64, error)
}

// assembler restores each collection from its pages in the backup and its patches among the changes. It
// writes a small one at once. Any other stays incomplete until its last patch, so clients never see an
// earlier state (BK3). Its errors are those of writes.
type assembler struct {
	*writer
	open  map[string]*draft
	bytes int // of all unsent elements
}

func newAssembler(w *writer) *assembler { return &assembler{writer: w, open: make(map[string]*draft)} }

// draft is a collection that is being restored.
type draft struct {
	entry  // without a value
	due    bool
	unsent collection.Patch
	bytes  int

	writing sync.WaitGroup // the write in flight, which owns the fields below
	version uint64
	err     error
}

// offer takes a page of the backup, or the patch of the change with the number source.
func (a *assembler) offer(ctx context.Context, source int64, e entry) {
	key := e.key
	final := a.index.keys[key]
	if final.source == nowhere || source < final.source {
		return
	}
	patch, err := collection.DecodePatch(e.value)
	d := a.open[key]
	if err == nil && patch.Replace != (d == nil) {
		err = errors.New("the backup and its changes do not have the whole collection")
	}
	if err != nil {
		e.block.hold() // it must never finish
		a.fail(ctx, fmt.Errorf("key %q: %w", key, err))
		return
	}
	if d == nil {
		d = &draft{entry: entry{key: key, expires: e.expires, block: e.block}}
		_, d.due = a.expiryOf(e.expires)
		d.block.hold()
		a.open[key] = d
	}
	a.bytes += d.add(patch)
	switch {
	case source == final.lastPatch && !patch.Incomplete:
		a.send(ctx, d, true)
	case d.bytes >= maxDraftBytes:
		a.send(ctx, d, false)
	case a.bytes >= maxDraftsBytes:
		for _, d := range a.open {
			if d.bytes > 0 {
				a.send(ctx, d, false)
			}
		}
	}
}

// add appends a patch to the unsent ones, and returns its size.
func (d *draft) add(patch collection.Patch) (size int) {
	if d.due {
		return 0
	}
	for _, e := range patch.Elements {
		size += e.Size()
	}
	patch.Replace, patch.Elements = patch.Replace || d.unsent.Replace, append(d.unsent.Elements, patch.Elements...)
	d.unsent, d.bytes = patch, d.bytes+size
	return size
}

// finish writes the collections that were incomplete in the source too. They remain so.
func (a *assembler) finish(ctx context.Context) {
	for _, d := range a.open {
		if ctx.Err() == nil {
			a.send(ctx, d, true)
		}
	}
}

// send starts to write the unsent elements, once the earlier ones are written.
func (a *assembler) send(ctx context.Context, d *draft, last bool) {
	patch, bytes := d.unsent, len(d.key)+d.bytes
	patch.Incomplete = patch.Incomplete || !last
	a.bytes -= d.bytes
	d.unsent.Replace, d.unsent.Elements, d.bytes = false, nil, 0
	if last {
		delete(a.open, d.key)
	}
	d.writing.Wait()
	d.writing.Add(1)
	started := a.start(ctx, 1, bytes, func() error {
		defer d.writing.Done()
		return a.patch(ctx, d, patch, last)
	})
	if !started {
		d.writing.Done()
	}
}

func (r *restoring) patch(ctx context.Context, d *draft, patch collection.Patch, last bool) error {
	to, capable := r.to.(CollectionTarget)
	switch {
	case !capable:
		return fmt.Errorf("key %q: the target does not accept collections", d.key)
	case d.due: // an interrupted restore may have left a part of it, which has no TTL
		r.release(d.block, tally{Due: 1})
		return r.delete(ctx, d.key)
	}
	expiry, _ := r.expiryOf(d.expires)
	if d.err == nil {
		d.version, d.err = to.Patch(ctx, r.only.nameOf(d.key), patch, expiry, d.version)
	}
	if !last && (d.err == nil || errors.Is(d.err, ErrExists)) {
		return nil
	}
	var t tally
	if patch.Incomplete {
		t.Incomplete = 1
	}
	return r.conclude(d.entry, t, d.version, d.err)
}
