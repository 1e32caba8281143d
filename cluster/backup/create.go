package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
)

// Cluster is what is backed up. Safe for concurrent use.
type Cluster interface {
	// Cut keeps the cluster as it is at one moment.
	Cut(context.Context) (*adminv1.CreateCutResponse, error)
	// Read returns the next records of a shard, whose slots may be narrowed if the cut has SlotRanges.
	// Without a shard's id its node only goes on keeping it.
	Read(ctx context.Context, cut []byte, of *adminv1.CutShard, after []byte) (*adminv1.ReadCutResponse, error)
	// Release tries to free one shard of a cut that has SlotRanges.
	Release(ctx context.Context, cut []byte, of *adminv1.CutShard)
	// End gives the cut up.
	End(cut []byte)
}

const (
	// flatBytes is the size of a cluster above which its backups have indexes.
	flatBytes = 1 << 40
	// flatHeadroom is how many times that much a manifest without indexes can still describe.
	flatHeadroom = 3
	// cutAge is how long nodes keep a cut.
	cutAge = 24 * time.Hour
)

// errNeedsIndexes means that the data is far larger than the nodes estimated, because it compresses well.
var errNeedsIndexes = errors.New("the backup has too many packs for one manifest")

// Options of Create.
type Options struct {
	// Rate bounds the bytes per second that are read from the cluster; 0 for no bound.
	Rate int64
	// ToKey lists the age public keys to encrypt for, separated by commas. The default is the
	// ToKey of the cluster's newest backup.
	ToKey string
	// NoEncryption disables that default.
	NoEncryption bool
	// Note receives messages for the user, from any goroutine. It may be nil.
	Note func(format string, args ...any)
	// Progress hears of bytes that were read.
	Progress func(int)
	// Scheduled says that a node runs the backup. It reads fewer ranges at a time, salts its packs
	// and allows Expire to remove it.
	Scheduled bool

	packBytes             int      // another size of packs, for tests
	rangeBytes, flatBytes uint64   // likewise
	keyring               *keyring // set by Follow, whose backups and changes share their key
	timeline              int      // likewise
}

// maxFlatPacks is how many packs a manifest may name itself. They fit in maxManifestBytes.
func (o Options) maxFlatPacks() int64 {
	return flatHeadroom * int64(cmp.Or(o.flatBytes, flatBytes)) / int64(cmp.Or(o.packBytes, packBytes))
}

func (o Options) note(format string, args ...any) {
	if o.Note != nil {
		o.Note(format, args...)
	}
}

// Created is what a backup has cost.
type Created struct {
	*Manifest
	Written int64 // bytes of packs that the storage did not have
}

// Create backs a cluster up.
func Create(ctx context.Context, cluster Cluster, to Storage, o Options) (*Created, error) {
	made, err := (&creation{cluster: cluster, to: to, options: o}).run(ctx)
	if errors.Is(err, errNeedsIndexes) {
		o.note("%v; starting again in the format for large backups", err)
		return (&creation{cluster: cluster, to: to, options: o, indexed: true}).run(ctx)
	}
	return made, err
}

// creation is a backup under way.
type creation struct {
	cluster Cluster
	to      Storage
	options Options
	limit   *rate.Limiter
	cut     *adminv1.CreateCutResponse

	// Set by lookBack.
	key     recipients
	salt    string            // empty unless the backup is Salted
	indexed bool              // the backup has indexedFormat
	before  *Manifest         // the cluster's newest; nil if there is none, or it is for another key
	indexes map[uint32][]Pack // of before
	root    *shelf

	packs, written atomic.Int64
}

// run takes a cut and stores it, while the nodes are told to keep their parts.
func (c *creation) run(ctx context.Context) (*Created, error) {
	c.limit = rate.NewLimiter(rate.Inf, 0)
	if perSecond := c.options.Rate; perSecond > 0 {
		c.limit = rate.NewLimiter(rate.Limit(perSecond), int(min(perSecond, 1<<20)))
	}
	listed, err := c.to.List(ctx, packPrefix)
	if err != nil {
		return nil, err
	}
	segments, err := listOwn(ctx, c.to, segmentPrefix) // later ones may rightly be ahead of the cut
	if err != nil {
		return nil, err
	}
	if c.cut, err = c.cluster.Cut(ctx); err != nil {
		return nil, err
	}
	defer c.cluster.End(c.cut.GetCut())
	ctx, cancel := context.WithCancelCause(ctx)
	var keeping sync.WaitGroup
	defer keeping.Wait()
	defer cancel(nil)
	nodes := sourcesOf(c.cut)
	for _, node := range nodes {
		keeping.Go(func() {
			if err := c.keep(ctx, node); err != nil {
				cancel(err)
			}
		})
	}
	m := &Manifest{Time: time.UnixMicro(int64(c.cut.GetUnixUs())).UTC(), ClusterID: c.cut.GetClusterId()}
	if err = c.lookBack(ctx, listed, segments); err == nil {
		m.Ranges, err = c.readAll(ctx, nodes)
	}
	if err != nil {
		return nil, cmp.Or(context.Cause(ctx), err)
	}
	if err := c.finish(ctx, m); err != nil {
		return nil, err
	}
	return &Created{m, c.written.Load()}, nil
}

// chooseTimeline starts a timeline if the cluster has lost writes of its newest backup m, which may be nil,
// or of its recording. The cut would pass for older than those, and a restore would add them (BS10).
func (c *creation) chooseTimeline(ctx context.Context, m *Manifest, segments []Object) {
	var at position
	for _, s := range c.cut.GetShards() {
		at = append(at, span{s.GetFrom(), s.GetTo(), s.GetVersion()})
	}
	slices.SortFunc(at, func(a, b span) int { return cmp.Compare(a.from, b.from) })
	if m != nil {
		if !m.position().within(at) {
			c.options.timeline = max(c.options.timeline, m.Timeline+1)
		}
		since := minTime(m.Time, timeOf(c.cut.GetUnixUs())).Add(-segmentMargin)
		segments = segments[len(upTo(segments, segmentPrefix, since)):]
	}
	switch s, err := lastSegmentAmong(ctx, c.to, segments, c.cut.GetClusterId()); {
	case err != nil: // the backup itself does not need them
		c.options.note("warning: cannot check that the cluster still has the recorded changes: %v", err)
	case s != nil && !positionOf(s.To).within(at):
		c.options.timeline = max(c.options.timeline, s.Timeline+1)
	case s != nil:
		c.options.timeline = max(c.options.timeline, s.Timeline)
	}
}

// lookBack finds what the storage has already of a cluster. One backup that is damaged keeps nobody from
// making another. Those of other clusters are of no use: an encrypted pack is known by keys and versions,
// which may be the same there, with other values.
func (c *creation) lookBack(ctx context.Context, listed, segments []Object) error {
	if err := CheckNotSource(ctx, c.to, c.cut.GetSourceClusterId()); err != nil {
		return err
	}
	now := timeOf(c.cut.GetUnixUs())
	earlier, err := findPrecedent(ctx, c.to, c.cut.GetClusterId(), now)
	if err != nil {
		return err
	}
	c.options.timeline = max(c.options.timeline, earlier.timeline())
	c.chooseTimeline(ctx, earlier.newest, segments)
	// The key is chosen while the cut excludes other backups, so it cannot undo a rotation.
	keys := c.options.keyring
	if keys == nil {
		if keys, err = newKeyring(ctx, c.to, c.options, earlier, ""); err != nil {
			return err
		}
	}
	if c.key, err = keys.update(earlier.newest); err != nil {
		return err
	}
	if c.options.Scheduled || earlier.newest != nil && earlier.newest.Salted {
		c.salt = fmt.Sprintf("%x-%d", c.cut.GetCut(), c.cut.GetUnixUs())
	}
	var before []Pack
	if m := earlier.newest; m != nil && m.ToKey == c.key.toKey {
		c.before, before = m, m.packs()
	}
	c.root, c.indexes = newShelf(c.to, listed, before, receiptsOf(c.cut.GetClusterId(), c.key.toKey), now), indexesBySlot(before)
	return c.chooseFormat(ctx, earlier.newest)
}

// chooseFormat keeps the format that earlier releases read as long as the cluster is small enough.
// The formats share no packs, so a cluster must shrink by half before it changes back.
func (c *creation) chooseFormat(ctx context.Context, last *Manifest) error {
	size, limit := uint64(0), cmp.Or(c.options.flatBytes, flatBytes)
	if !c.cut.GetSlotRanges() { // the cluster can still return to a release whose kvctl refuses indexes
		limit *= flatHeadroom
	}
	for _, shard := range c.cut.GetShards() {
		size += shard.GetBytes()
	}
	if last != nil {
		_, data, _ := last.Totals()
		if size = max(size, uint64(data)); last.indexed() {
			limit /= 2
		}
	}
	if seconds := uint64(cutAge / time.Second); c.options.Rate > 0 && size/seconds > uint64(c.options.Rate) {
		c.options.note("warning: the nodes keep a backup snapshot for %d hours, and reading all data in that time needs a --rate above %d MiB",
			cutAge/time.Hour, size/seconds>>20+1)
	}
	if c.indexed = c.indexed || size > limit; !c.indexed {
		return nil
	}
	return c.to.Put(ctx, slotsMarker, []byte(slotsReadme))
}

// shelfOf returns the shelf for the packs of a slot.
func (c *creation) shelfOf(ctx context.Context, slot uint32) (*shelf, error) {
	if !c.indexed {
		return c.root, nil
	}
	var before []Pack
	for _, index := range c.indexes[slot] {
		packs, err := index.listed(ctx, c.to)
		if err != nil && !isDamage(err) { // with damage, the packs are written again
			return nil, err
		}
		before = append(before, packs...)
	}
	dir := dirOf(c.to, slot)
	listed, err := dir.List(ctx, packPrefix)
	return newShelf(dir, listed, before, c.root.receipts, c.root.now), err
}

// finish checks a backup whose ranges are stored, and writes its manifest.
func (c *creation) finish(ctx context.Context, m *Manifest) (err error) {
	m.Scheduled, m.Salted = c.options.Scheduled, c.salt != ""
	if m.Format, m.ToKey = flatFormat, c.key.toKey; c.indexed {
		m.Format = indexedFormat
	}
	if slices.ContainsFunc(m.Ranges, func(r Range) bool { return r.Extended5 }) {
		m.Format += extension5
	} else if slices.ContainsFunc(m.Ranges, func(r Range) bool { return r.Extended }) {
		m.Format += extension
	}
	m.TimeAgreed, m.Timeline = c.cut.GetTimeAgreed(), c.options.timeline
	m.Settings = c.cut.GetSettings()
	if m.Access, err = storeAccess(c.cut, c.key); err != nil {
		return err
	}
	if err := errors.Join(m.covers(), m.Verify(ctx, c.to, false, func(int) {})); err != nil {
		return fmt.Errorf("the new backup failed verification: %w", err)
	}
	if err := m.write(ctx, c.to); err != nil || !c.key.encrypts() && !m.Salted {
		return err
	}
	// The backup is good whatever fails from here on.
	_ = dropReceipts(ctx, c.to, c.root.receipts)
	_ = eachSlot(ctx, slices.Collect(maps.Keys(indexesBySlot(m.packs()))), func(ctx context.Context, slot uint32) error {
		return dropReceipts(ctx, dirOf(c.to, slot), c.root.receipts)
	})
	return nil
}
