package restores

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"sync"
	"time"

	"golang.org/x/time/rate"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/internal/bulk"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/shardmap"
)

// Target is what a backup is written to. Safe for concurrent use.
type Target interface {
	// Put writes a value and its expiry. It may return ErrExists.
	Put(ctx context.Context, key string, value []byte, expiry Expiry) error
	// Delete is called for keys that were deleted or expired after the backup. An earlier,
	// interrupted restore may have written them.
	Delete(ctx context.Context, key string) error
}

// ShardedTarget is a target whose shards are written concurrently, and in batches instead of with Put.
type ShardedTarget interface {
	CollectionTarget
	// Shards divides all slots into ranges. Only the speed suffers if they are out of date.
	Shards(ctx context.Context) []shardmap.Arc
	// PutBatch is Put for several keys. It returns the version or the error of each.
	PutBatch(ctx context.Context, pairs []client.KV, expiries []Expiry) []client.WriteResult
	// Scan returns the keys of all types in some slots, by slot and key.
	Scan(ctx context.Context, slots shardmap.Arc, opts ...client.ScanOption) iter.Seq2[client.Item, error]
	// Now returns the time by which those keys expire.
	Now() time.Time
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

func (s Selection) Has(key []byte) bool {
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
	// Present is the part of Records that an interrupted restore had written, and that was left as it was.
	Present int64
}

func (r *Restored) add(t tally) {
	r.Records += t.Records
	r.Expiring += t.Expiring
	r.Due += t.Due
	r.Existing += t.existing
	r.Incomplete += t.Incomplete
	r.Present += t.present
}

// Include adds the counts of a restore of other slots.
func (r *Restored) Include(other Restored) {
	r.add(tally{
		Records: other.Records, Expiring: other.Expiring, Due: other.Due, Incomplete: other.Incomplete,
		existing: other.Existing, present: other.Present,
	})
	r.EphemeralWrites += other.EphemeralWrites
	r.Txns.include(other.Txns)
}

// RestoreOptions control Restore. The zero value restores all keys at full speed.
type RestoreOptions struct {
	Only Selection
	// Progress is told of the bytes that were read, from several goroutines. It may be nil.
	Progress func(int)
	// Rate limits the bytes of keys and values that are written per second, unless it is 0.
	Rate int64
	// Share makes the restore yield to clients; see bulk.NewPacer.
	Share func() float64
	// ResumeTTLs gives each key the TTL that it has left by Past.Now, instead of its expiration time.
	ResumeTTLs bool
	// IndexBytes bounds the memory for the index of the changes. 0 stands for the default.
	IndexBytes int

	// The other options are for full restores, and their parts, into a ShardedTarget.

	// Checkpoint is updated as the restore proceeds.
	Checkpoint *Checkpoint
	// Resumed leaves the keys as they are that the target already has from an interrupted restore.
	Resumed bool
	// Seeded says that the target has all Seedable records of the backup that have not expired. It
	// overrides Checkpoint and Resumed. The target must carry out deletes.
	Seeded bool
}

// Restore writes the selected keys as they were at p.At, with their expiration times. Each
// key is written once, so clients of a live target never see an intermediate value. Nothing is
// written if a pack is missing, and each pack's checksum is verified before it is used. Cross-slot
// transactions are kept whole, regardless of the selection, so separate restores of one time agree.
func Restore(ctx context.Context, p *backup.Past, from locations.Storage, keys backup.Keys, to Target, o RestoreOptions) (Restored, error) {
	if p.MissingKey(keys) != "" {
		return Restored{}, fmt.Errorf("backup %s or its changes are encrypted, and the private key is missing", p.ID)
	}
	if err := VerifySelected(ctx, p, from, o.Only, false); err != nil {
		return Restored{}, fmt.Errorf("nothing was written: %w", err)
	}
	if o.Progress == nil {
		o.Progress = func(int) {}
	}
	r := newRestoring(ctx, from, keys, to, o)
	err := r.run(ctx, p, cmp.Or(o.IndexBytes, maxIndexBytes))
	return r.done, err
}

// VerifySelected is Verify for the packs that Restore reads.
func VerifySelected(ctx context.Context, p *backup.Past, from locations.Storage, only Selection, read bool) error {
	packs := append(p.PacksIn(backup.OrAllSlots(only.Slots)), backup.PacksOf(p.Steps)...)
	return backup.VerifyPacks(ctx, from, packs, read, func(int) {})
}

// restoring is a restore under way.
type restoring struct {
	from     locations.Storage
	keys     backup.Keys
	changes  *changeReader
	to       Target
	only     Selection
	progress func(int)
	limits   slotLimits

	now        func() time.Time
	resumeTTLs bool

	shards  []shardmap.Arc
	streams int           // that run at a time
	rate    *rate.Limiter // its burst is the size of a batch
	pacer   *bulk.Pacer

	checkpoint *Checkpoint
	resumed    ShardedTarget // nil unless it has keys from an interrupted restore
	seeded     bool

	mu   sync.Mutex
	done Restored
}

func newRestoring(ctx context.Context, from locations.Storage, keys backup.Keys, to Target, o RestoreOptions) *restoring {
	r := &restoring{
		from: from, keys: keys, changes: &changeReader{from: from, keys: keys}, to: to, only: o.Only, progress: o.Progress, seeded: o.Seeded,
		shards: []shardmap.Arc{{To: shardmap.Slots}}, rate: rate.NewLimiter(rate.Inf, batchBytes), resumeTTLs: o.ResumeTTLs,
	}
	sharded, is := to.(ShardedTarget)
	if is {
		r.shards = slices.DeleteFunc(slices.Clone(sharded.Shards(ctx)), func(shard shardmap.Arc) bool { return !shard.Overlaps(backup.OrAllSlots(o.Only.Slots)) })
	}
	if !o.Seeded { // the versions of seeded keys are unknown
		if r.checkpoint = o.Checkpoint; o.Resumed {
			r.resumed = sharded
		}
	}
	if o.Rate > 0 {
		r.rate = rate.NewLimiter(rate.Limit(o.Rate), int(min(o.Rate/10+1, batchBytes)))
	}
	r.streams = min(len(r.shards), maxStreams)
	r.pacer = bulk.NewPacer(r.streams*batchesAtOnce*batchKeys, o.Share)
	return r
}

// run restores as many slots in each round as fit in an index of indexBytes; usually that is all.
func (r *restoring) run(ctx context.Context, p *backup.Past, indexBytes int) (err error) {
	if r.now = p.Now; r.now == nil {
		r.now = time.Now
	}
	if r.limits, r.done.Txns.Unchecked, err = r.wholeTxns(ctx, p, indexBytes/2); err != nil {
		return err
	}
	left := r.only
	for left.Slots = backup.OrAllSlots(left.Slots); left.Slots.Len() > 0; {
		index, err := r.indexChanges(ctx, p, left, indexBytes)
		if err != nil {
			return err
		}
		if err := (&round{restoring: r, past: p, index: index}).run(ctx); err != nil {
			return err
		}
		left.Slots.From = index.Slots.To
	}
	return nil
}

// indexChanges indexes the first slots of a selection. It reads the changes twice if they have renames
// or flushes.
func (r *restoring) indexChanges(ctx context.Context, p *backup.Past, only Selection, indexBytes int) (*changeIndex, error) {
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
	if len(names.periods)+len(names.flushed) == 0 && covered == only.Slots {
		return index, nil
	}
	only.Slots = covered
	index = newChangeIndex(only, indexBytes)
	index.names = names
	return index, r.eachChange(ctx, p, names.relabel(index.add, index.remove), ignore)
}

type changeFunc func(n int64, version uint64, c *kvv1.Change)

// eachChange visits the changes between the backup and p.At in order. It passes those within the
// limits to restore, numbered from 1, and the others to omit.
func (r *restoring) eachChange(ctx context.Context, p *backup.Past, restore changeFunc, omit func(version uint64, key []byte)) error {
	n := int64(0)
	return r.eachSet(ctx, p, func(*backup.Segment) bool { return true }, func(set *kvv1.ChangeSet, seen backup.Position) {
		for _, c := range set.GetChanges() {
			switch v, slot := set.GetVersion(), shardmap.SlotOf(c.GetKey()); {
			case v > p.Limit(uint32(slot)) || v <= seen.At(uint32(slot)):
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
func (r *restoring) eachSet(ctx context.Context, p *backup.Past, wanted func(*backup.Segment) bool, fn func(set *kvv1.ChangeSet, seen backup.Position)) error {
	seen, rest := p.Position(), p.Steps
	for f := range r.changes.fetch(ctx, slices.DeleteFunc(slices.Clone(p.Steps), func(s *backup.Segment) bool { return !wanted(s) })) {
		for ; rest[0] != f.Segment; rest = rest[1:] {
			seen = seen.With(backup.PositionOf(rest[0].To))
		}
		err := r.changes.decode(f, func(set *kvv1.ChangeSet) error {
			fn(set, seen)
			return ctx.Err()
		})
		if err != nil {
			return err
		}
	}
	return nil
}
