package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/shardmap"
)

// writesAtOnce are under way at a time in a restore.
const writesAtOnce = 256

// Target is what a backup is written to. Safe for concurrent use.
type Target interface {
	// Put writes a value with a TTL; 0 is none. It may return ErrExists.
	Put(ctx context.Context, key string, value []byte, ttl time.Duration) error
	// Delete is called for keys that were deleted or expired after the backup. An earlier,
	// interrupted restore may have written them.
	Delete(ctx context.Context, key string) error
}

// ErrExists is how a Target reports that it kept the value that a key already had.
var ErrExists = errors.New("the key exists")

// Selection chooses the keys to restore. The zero value chooses all.
type Selection struct {
	Database *database.Number // nil for all
	Prefix   []byte           // of the key within its database
	Slots    shardmap.Arc     // zero for all slots
	// Into, if set, gives the keys other names. The fields above refer to their old names.
	Into *Destination
}

func (s Selection) has(key []byte) bool {
	db, name := database.Split(key)
	return (s.Database == nil || *s.Database == db) && bytes.HasPrefix(name, s.Prefix) && s.Slots.Contains(shardmap.SlotOf(key))
}

// Restored counts the keys of a restore.
type Restored struct {
	Records  int64 // written
	Expiring int64 // the part of Records that has a TTL
	Due      int64 // skipped because they have expired
	Existing int64 // skipped by the target with ErrExists
	// Incomplete is the part of Records that a restore or an import had not finished in the source.
	Incomplete int64
	Txns       TxnReport
	// EphemeralWrites counts the recorded changes that left a key absent because it was ephemeral.
	EphemeralWrites int64
}

// Restore writes all keys of a backup. keys are for an encrypted one.
func (m *Manifest) Restore(ctx context.Context, from Storage, keys Keys, to Target, progress func(int)) (Restored, error) {
	return (&Past{Manifest: m}).Restore(ctx, from, keys, to, progress)
}

// Restore writes all keys as they were at p.At.
func (p *Past) Restore(ctx context.Context, from Storage, keys Keys, to Target, progress func(int)) (Restored, error) {
	return p.RestoreSelected(ctx, from, keys, Selection{}, to, progress)
}

// RestoreSelected writes the selected keys as they were at p.At, with their expiration times. Each
// key is written once, so clients of a live target never see an intermediate value. Nothing is
// written if a pack is missing, and each pack's checksum is verified before it is used. Cross-slot
// transactions are kept whole, regardless of the selection, so separate restores of one time agree.
func (p *Past) RestoreSelected(ctx context.Context, from Storage, keys Keys, only Selection, to Target, progress func(int)) (Restored, error) {
	if p.MissingKey(keys) != "" {
		return Restored{}, fmt.Errorf("backup %s or its changes are encrypted, and the private key is missing", p.ID)
	}
	if err := p.VerifySelected(ctx, from, only, false); err != nil {
		return Restored{}, fmt.Errorf("nothing was written: %w", err)
	}
	r := &restoring{from: from, keys: keys, to: to, only: only, progress: progress}
	err := r.run(ctx, p, only, maxIndexBytes)
	return r.done, err
}

// VerifySelected is Verify for the packs that RestoreSelected reads.
func (p *Past) VerifySelected(ctx context.Context, from Storage, only Selection, read bool) error {
	packs := append(p.packsIn(orAllSlots(only.Slots)), packsOf(p.steps)...)
	return verify(ctx, from, packs, read, func(int) {})
}

// HasChanges reports whether any recorded changes follow the backup.
func (p *Past) HasChanges() bool { return len(packsOf(p.steps)) > 0 }

func orAllSlots(slots shardmap.Arc) shardmap.Arc {
	if slots == (shardmap.Arc{}) {
		slots.To = shardmap.Slots
	}
	return slots
}

// packsIn returns the packs that may have records in the given slots.
func (m *Manifest) packsIn(slots shardmap.Arc) (packs []Pack) {
	for _, r := range m.Ranges {
		if slots.Overlaps(shardmap.Arc{From: shardmap.Slot(r.From), To: shardmap.Slot(r.To)}) {
			packs = append(packs, r.Packs...)
		}
	}
	return slices.DeleteFunc(packs, func(p Pack) bool { return p.isIndex() && !slots.Contains(shardmap.Slot(p.Slot)) })
}

// restoring is a restore under way.
type restoring struct {
	from     Storage
	keys     Keys
	to       Target
	only     Selection
	progress func(int)
	limits   slotLimits
	now      func() time.Time

	mu   sync.Mutex
	done Restored
}

// run restores as many slots in each round as fit in an index of indexBytes; usually that is all.
func (r *restoring) run(ctx context.Context, p *Past, left Selection, indexBytes int) (err error) {
	if r.now = p.Now; r.now == nil {
		r.now = time.Now
	}
	if r.limits, r.done.Txns.Unchecked, err = r.wholeTxns(ctx, p, indexBytes/2); err != nil {
		return err
	}
	for left.Slots = orAllSlots(left.Slots); left.Slots.Len() > 0; {
		index, err := r.indexChanges(ctx, p, left, indexBytes)
		if err != nil {
			return err
		}
		writes, writing := errgroup.WithContext(ctx)
		writes.SetLimit(writesAtOnce)
		writes.Go(func() error { return r.write(writing, writes, p, index) })
		if err := writes.Wait(); err != nil {
			return err
		}
		left.Slots.From = index.Slots.To
	}
	return nil
}

// indexChanges indexes the first slots of a selection. It reads the changes twice if they have renames.
func (r *restoring) indexChanges(ctx context.Context, p *Past, only Selection, indexBytes int) (*changeIndex, error) {
	index, renames := newChangeIndex(only, indexBytes), newRenameTracker(only.Slots, indexBytes/2)
	both := func(n int64, version uint64, c *kvv1.Change) {
		index.add(n, c)
		renames.add(version, c)
	}
	ignore := func(uint64, []byte) {}
	if err := r.eachChange(ctx, p, both, ignore); err != nil {
		return nil, err
	}
	names, covered := renames.finish()
	if len(names) == 0 && covered == only.Slots {
		return index, nil
	}
	only.Slots = covered
	index = newChangeIndex(only, indexBytes)
	index.names = names
	return index, r.eachChange(ctx, p, names.relabel(index.add), ignore)
}

// write starts one write for each key of the index's selection.
func (r *restoring) write(ctx context.Context, writes *errgroup.Group, p *Past, index *changeIndex) error {
	collections := &assembler{restoring: r, writes: writes, index: index, open: make(map[string]*draft)}
	offer := func(source int64, key, value []byte, expires uint64, isPatch bool) {
		if !index.has(key) || ctx.Err() != nil {
			return
		}
		r.progress(len(key) + len(value))
		if last, changed := index.keys[string(key)]; isPatch {
			collections.offer(ctx, source, string(key), value, expires)
		} else if !changed {
			writes.Go(func() error { return r.put(ctx, string(key), value, expires, false) })
		} else if last.source == source {
			writes.Go(func() error { return r.put(ctx, string(key), value, last.expires, true) })
		}
	}
	for _, pack := range p.packsIn(index.Slots) {
		err := r.eachRecord(ctx, pack, p.ToKey, func(c *adminv1.CutRecord) error {
			if key, survives := index.names.of(c.GetKey(), 0); survives {
				offer(inBackup, key, c.GetValue(), c.GetExpires(), c.GetPage())
			}
			return ctx.Err()
		})
		if err != nil {
			return err
		}
	}
	restore := func(n int64, c *kvv1.Change) {
		if c.GetEphemeral() && index.has(c.GetKey()) {
			r.count(&r.done.EphemeralWrites)
		}
		offer(n, c.GetKey(), c.GetValue(), c.GetExpiresUs(), c.GetKind() == kvv1.ChangeKind_CHANGE_KIND_COLLECTION)
	}
	omit := func(version uint64, key []byte) {
		if index.has(key) {
			r.done.Txns.omit(version) // no other goroutine uses this field
		}
	}
	if err := r.eachChange(ctx, p, index.names.relabel(restore), omit); err != nil {
		return err
	}
	collections.finish(ctx)
	for key, last := range index.keys {
		if last.source == nowhere && ctx.Err() == nil {
			writes.Go(func() error { return r.delete(ctx, key) })
		}
	}
	return ctx.Err()
}

// eachRecord calls fn for the records of a pack, or of all packs that an index lists.
func (r *restoring) eachRecord(ctx context.Context, pack Pack, toKey string, fn func(*adminv1.CutRecord) error) error {
	if !pack.isIndex() {
		return readPack(ctx, r.from, r.keys, &pack, toKey, fn)
	}
	dir := dirOf(r.from, pack.Slot)
	listed, err := pack.listed(ctx, r.from)
	for i := 0; err == nil && i < len(listed); i++ {
		err = dir.locate(readPack(ctx, dir, r.keys, &listed[i], toKey, fn))
	}
	return err
}

type changeFunc func(n int64, version uint64, c *kvv1.Change)

// eachChange visits the changes between the backup and p.At in order. It passes those within the
// limits to restore, numbered from 1, and the others to omit.
func (r *restoring) eachChange(ctx context.Context, p *Past, restore changeFunc, omit func(version uint64, key []byte)) error {
	n := int64(0)
	return r.eachSet(ctx, p, func(*Segment) bool { return true }, func(set *kvv1.ChangeSet, seen position) {
		for _, c := range set.GetChanges() {
			switch v, slot := set.GetVersion(), shardmap.SlotOf(c.GetKey()); {
			case v > p.limit(uint32(slot)) || v <= seen.at(uint32(slot)):
			case v > r.limits[slot]:
				omit(v, c.GetKey())
			default:
				n++
				restore(n, v, c)
			}
		}
	})
}

// eachSet calls fn for the change sets of the wanted segments. Segments may overlap, so fn also gets
// the position up to which the backup and the earlier segments have the changes already.
func (r *restoring) eachSet(ctx context.Context, p *Past, wanted func(*Segment) bool, fn func(set *kvv1.ChangeSet, seen position)) error {
	seen := p.position()
	for _, s := range p.steps {
		for _, pack := range s.Packs {
			if !wanted(s) {
				break
			}
			err := readPack(ctx, r.from, r.keys, &pack, s.ToKey, func(set *kvv1.ChangeSet) error {
				fn(set, seen)
				return ctx.Err()
			})
			if err != nil {
				return err
			}
		}
		seen = seen.with(positionOf(s.To))
	}
	return nil
}

// put writes a value unless it has expired. A key that changed after the backup is then deleted.
func (r *restoring) put(ctx context.Context, key string, value []byte, expires uint64, changed bool) error {
	ttl := time.Duration(0)
	if expires != 0 {
		if ttl = timeOf(expires).Sub(r.now()); ttl <= 0 {
			r.count(&r.done.Due)
			if changed {
				return r.delete(ctx, key)
			}
			return nil
		}
	}
	return r.conclude(key, ttl, r.to.Put(ctx, r.only.nameOf(key), value, ttl))
}

// conclude counts a key by the outcome of its write.
func (r *restoring) conclude(key string, ttl time.Duration, err error) error {
	switch {
	case errors.Is(err, ErrExists):
		r.count(&r.done.Existing)
	case err != nil:
		return fmt.Errorf("key %q: %w", r.only.nameOf(key), err)
	default:
		r.count(&r.done.Records)
		if ttl != 0 {
			r.count(&r.done.Expiring)
		}
	}
	return nil
}

func (r *restoring) delete(ctx context.Context, key string) error {
	if err := r.to.Delete(ctx, r.only.nameOf(key)); err != nil {
		return fmt.Errorf("key %q: %w", key, err)
	}
	return nil
}

func (r *restoring) count(counter *int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	*counter++
}
