package keyindex

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storage/statedb"
	"github.com/ringfort/ringfort/shardmap"
)

// Options configure an Index. All are required.
type Options struct {
	DB *statedb.DB
	// KnownKeysBytes bounds the memory for recently written keys, whose next put needs no entry.
	KnownKeysBytes int64
	// Wanted returns the slots that the builder should cover. IX1 does not depend on it.
	Wanted func() Slots
	// Paused reports whether the database has no room for background writes at present.
	Paused func() bool
	// Idle reports whether the node has no clients, so that jobs need not rest.
	Idle func() bool
	// Flush makes all committed batches durable.
	Flush  func(context.Context) error
	Logger *slog.Logger
}

// Index maintains the key index of one state database. It is safe for concurrent use.
type Index struct {
	opts Options
	db   *statedb.DB

	enabled  atomic.Bool
	damaged  atomic.Bool // the index has to be discarded
	rebuilds atomic.Uint64
	batches  batches
	known    *knownKeys
	deleted  atomic.Pointer[deletedKeys] // nil unless the builder is running
	record   atomic.Pointer[record]      // as committed last; replaced during a turn, never changed
	wake     chan struct{}               // capacity 1

	flushedMu sync.Mutex // a leaf, since the apply loops must not wait for a turn
	flushed   Slots      // these have entries of keys that a flush has deleted

	turn      chan struct{} // capacity 1; guards what follows
	claimed   Slots         // the slots of the running job that were not replaced since it began
	removed   Slots         // excised, and not withdrawn yet
	unflushed bool          // a crash could bring back coverage that was withdrawn
}

// Open loads the index of a database. It writes nothing to a database that has no index until
// Enable is called.
func Open(o Options) (*Index, error) {
	ix := &Index{opts: o, db: o.DB, wake: make(chan struct{}, 1), turn: make(chan struct{}, 1)}
	ix.known = newKnownKeys(o.KnownKeysBytes)
	rec, found, err := readRecord(statedb.Read(o.DB))
	ix.record.Store(&rec)
	switch {
	case pebble.IsCorruptionError(err) || errors.Is(err, errMalformed):
		ix.Enable()
		ix.Rebuild(err)
		err = ix.withdraw(allStale())
	case found:
		ix.Enable()
	}
	if err != nil {
		return nil, fmt.Errorf("open the key index: %w", err)
	}
	return ix, nil
}

// Enable starts indexing. Until then, keys are written without entries, which tests use to make the
// data of a release without the index.
func (ix *Index) Enable() {
	if !ix.enabled.Swap(true) {
		ix.batches.indexing.Store(true)
		wake.Up(ix.wake)
	}
}

// Covers reports whether all slots of an arc are covered now. A scan uses [Covered] instead, which
// answers for the view that it reads.
func (ix *Index) Covers(arc shardmap.Arc) bool {
	return !ix.damaged.Load() && ix.record.Load().covered.HasAll(arc)
}

// Mark is the state of an index just before a view is opened.
type Mark struct{ before *record }

// Mark must be called before the view is opened that [Index.CoveredSince] is asked about.
func (ix *Index) Mark() Mark { return Mark{ix.record.Load()} }

// CoveredSince is [Covered] for a view that was opened after a mark. The result is read only. It
// reads from the view only if the record has changed meanwhile, because the record in memory is
// replaced after entries are added and before any are lost.
func (ix *Index) CoveredSince(m Mark, view state.Reader) (*Slots, error) {
	if ix.record.Load() == m.before {
		return &m.before.covered, nil
	}
	covered, err := Covered(view)
	return &covered, err
}

// Rebuild has the index discarded and built again from the data. It does not block.
func (ix *Index) Rebuild(cause error) {
	if ix.enabled.Load() && !ix.damaged.Swap(true) {
		ix.rebuilds.Add(1)
		ix.opts.Logger.Error("the key index is damaged and will be rebuilt from the data; scans are slower until then", "err", cause)
		wake.Up(ix.wake)
	}
}

// Rebuilds returns how often the index was found damaged since Open.
func (ix *Index) Rebuilds() uint64 { return ix.rebuilds.Load() }

// CoverEmpty covers the slots of a new shard if they hold no data, and otherwise leaves them to
// the builder. Nothing may write to them meanwhile.
func (ix *Index) CoverEmpty(ctx context.Context, arc shardmap.Arc) error {
	return ix.inTurn(ctx, func() error {
		if !ix.batches.indexing.Load() || ix.holdsData(arc) {
			return nil
		}
		rec := *ix.record.Load()
		rec.covered.Add(arc)
		rec.covered = rec.covered.without(rec.stale)
		return ix.save(rec)
	})
}

// Replace runs change, which ingests or excises the data of an arc, while its slots are durably
// uncovered. Their old entries are swept afterwards. If ctx ends first, change does not run.
func (ix *Index) Replace(ctx context.Context, arc shardmap.Arc, change func() error) error {
	return ix.inTurn(ctx, func() error {
		ix.claimed.Remove(arc)
		if err := ix.uncover(ctx, arc); err != nil {
			return fmt.Errorf("withdraw slots %s from the key index: %w", arc, err)
		}
		ix.known.forgetAll()
		return change()
	})
}

// Withdraw does the slow part of a Replace in advance.
func (ix *Index) Withdraw(ctx context.Context, arc shardmap.Arc) error {
	return ix.Replace(ctx, arc, func() error { return nil })
}

// Remove is Replace for a change that only deletes. Empty slots satisfy IX1, so while the database
// has no room, Remove writes nothing and leaves the withdrawal to Run. Otherwise a flush, for this
// removal or the next, would wait for the space that the removal is meant to free.
func (ix *Index) Remove(ctx context.Context, arc shardmap.Arc, excise func() error) error {
	if !ix.opts.Paused() {
		return ix.Replace(ctx, arc, excise)
	}
	return ix.inTurn(ctx, func() error {
		if ix.enabled.Load() && ix.needsSweep(arc) {
			ix.removed.Add(arc)
		}
		ix.known.forgetAll()
		return excise()
	})
}

func (ix *Index) noteFlushed(slots *Slots) {
	ix.flushedMu.Lock()
	defer ix.flushedMu.Unlock()
	ix.flushed = ix.flushed.with(*slots)
	wake.Up(ix.wake)
}

func (ix *Index) takeFlushed() (slots Slots) {
	ix.flushedMu.Lock()
	defer ix.flushedMu.Unlock()
	slots, ix.flushed = ix.flushed, Slots{}
	return slots
}

// withdrawRemoved has the entries that Remove or a flush has left swept. No job may be running.
func (ix *Index) withdrawRemoved(ctx context.Context) error {
	return ix.inTurn(ctx, func() error {
		ix.removed = ix.removed.with(ix.takeFlushed())
		rec := *ix.record.Load()
		rec.covered, rec.stale = rec.covered.without(ix.removed), rec.stale.with(ix.removed)
		if err := ix.withdraw(rec); err != nil {
			return err
		}
		ix.removed = Slots{}
		return nil
	})
}

// needsSweep reports whether an arc may have entries. That of a blank replica has none.
func (ix *Index) needsSweep(arc shardmap.Arc) bool {
	covered := ix.record.Load().covered
	others := covered
	others.Remove(arc)
	return others != covered || ix.holdsData(arc)
}

func (ix *Index) uncover(ctx context.Context, arc shardmap.Arc) error {
	if !ix.enabled.Load() {
		return nil
	}
	rec := *ix.record.Load()
	rec.covered.Remove(arc)
	if ix.needsSweep(arc) {
		rec.stale.Add(arc)
	}
	if err := ix.withdraw(rec); err != nil || !ix.unflushed {
		return err
	}
	// An ingest is durable at once, and so could survive a crash that the record does not.
	err := ix.opts.Flush(ctx)
	ix.unflushed = err != nil
	return err
}

// withdraw saves a record that must be durable before the next ingest.
func (ix *Index) withdraw(rec record) error {
	ix.unflushed = ix.unflushed || rec != *ix.record.Load()
	return ix.save(rec)
}

func (ix *Index) save(rec record) error {
	if rec == *ix.record.Load() {
		return nil
	}
	if err := ix.db.Set(recordKey, rec.encode(), pebble.NoSync); err != nil {
		return err
	}
	ix.record.Store(&rec)
	return nil
}

var errFound = errors.New("found a data key")

// holdsData reports whether an arc has a data key, or might have one because it is unreadable.
func (ix *Index) holdsData(arc shardmap.Arc) bool {
	from, to := state.Span(arc)
	return statedb.Read(ix.db).Scan(from, to, func(k, _ []byte) error {
		if _, _, ok := state.ParseDataKey(k); ok {
			return errFound
		}
		return nil
	}) != nil
}

func (ix *Index) inTurn(ctx context.Context, f func() error) error {
	select {
	case ix.turn <- struct{}{}:
	default: // a free turn is taken even if ctx has ended
		select {
		case ix.turn <- struct{}{}:
		case <-ctx.Done():
			return kverr.New(kverr.Unavailable, "the key index is waiting for the disk: %w", ctx.Err())
		}
	}
	defer func() { <-ix.turn }()
	return f()
}
