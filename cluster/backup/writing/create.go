package writing

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
)

// Cluster is what is backed up. Safe for concurrent use.
type Cluster interface {
	// Cut keeps the cluster as it is at one moment.
	Cut(context.Context) (*adminv1.CreateCutResponse, error)
	// Read returns the next records of a shard, whose slots may be narrowed.
	// Without a shard's id its node only goes on keeping it.
	Read(ctx context.Context, cut []byte, of *adminv1.CutShard, after []byte) (*adminv1.ReadCutResponse, error)
	// Release tries to free one shard of a cut.
	Release(ctx context.Context, cut []byte, of *adminv1.CutShard)
	// End gives the cut up.
	End(cut []byte)
}

const (
	// FlatBytes is the size of a cluster above which its backups have indexes.
	FlatBytes = 1 << 40
	// flatHeadroom is how many times that much a manifest without indexes can still describe.
	flatHeadroom = 3
	// cutAge is how long nodes keep a cut.
	cutAge = 24 * time.Hour
	// One task checks or tidies slotsPerTask slots, or deletes receiptsPerTask receipts in packs/.
	slotsPerTask    = 16
	receiptsPerTask = 256
	// unseenTries is how often the nodes write a backup whose packs the coordinator then does not see. One lost
	// pack must not leave a large cluster to one process.
	unseenTries = 2
	// A backup takes one new cut for each node, which outlasts a rolling restart, and spareCuts more.
	SpareCuts = 2
)

// errNeedsIndexes means that the data is far larger than the nodes estimated, because it compresses well.
var errNeedsIndexes = errors.New("the backup has too many packs for one manifest")

// errUnseen means that the coordinator's check has missed packs, although all writers have succeeded.
var errUnseen = errors.New("the coordinating node does not see all packs that the other nodes have written")

// Options of Create.
type Options struct {
	// Rate bounds the bytes per second that are read from the cluster; 0 for no bound.
	Rate int64
	// RatePerNode applies Rate to each node separately, provided that there are Writers.
	RatePerNode bool
	// Writers is nil if all data passes through this process.
	Writers *Writers
	// ToKey lists the age public keys to encrypt for, separated by commas. The default is the
	// ToKey of the cluster's newest backup in the location, or else the result of ClusterKeys.
	ToKey string
	// ClusterKeys returns the keys that the cluster has now, in the same form. It may be nil.
	ClusterKeys func() string
	// NoEncryption disables those defaults.
	NoEncryption bool
	// Note receives messages for the user, from any goroutine. It may be nil.
	Note func(format string, args ...any)
	// Progress hears of bytes that were read.
	Progress func(int)
	// Scheduled says that the cluster's schedule runs the backup. It salts its packs, allows Expire to
	// remove it, trusts a check of its packs for a day, and without Writers reads fewer ranges at a time.
	Scheduled bool

	PackBytes             int      // another size of packs, for tests
	rangeBytes, FlatBytes uint64   // likewise
	Keyring               *Keyring // set by Follow, whose backups and changes share their key
	Timeline              int      // likewise
	alone                 bool     // Create has given up the Writers
}

// maxFlatPacks is how many packs a manifest may name itself. They fit in maxManifestBytes.
func (o Options) maxFlatPacks() int64 {
	return flatHeadroom * int64(cmp.Or(o.FlatBytes, FlatBytes)) / int64(cmp.Or(o.PackBytes, backup.PackBytes))
}

func (o Options) Notef(format string, args ...any) {
	if o.Note != nil {
		o.Note(format, args...)
	}
}

// Created is what a backup has cost.
type Created struct {
	*backup.Manifest
	Written int64 // bytes of packs that the storage did not have
	Alone   bool  // this process has written it in place of the Writers, because it did not see their packs
}

// Create backs a cluster up. If a node loses its part of the cut, the backup begins again from a new cut,
// and reuses the packs that it has written. A manifest therefore never mixes two moments.
func Create(ctx context.Context, cluster Cluster, to locations.Storage, o Options) (*Created, error) {
	var indexed bool
	var unseen, lost int
	var written int64
	for {
		began := time.Now()
		c := &creation{cluster: cluster, to: to, options: o, indexed: indexed}
		c.written.Store(written)
		made, err := c.run(ctx)
		written = c.written.Load()
		_, lostSnapshot := errors.AsType[*lostSnapshotError](err)
		tooSlow := time.Since(began) >= cutAge // the next cut would expire too
		switch {
		case errors.Is(err, errNeedsIndexes):
			o.Notef("%v; starting again in the format for large backups", err)
			indexed = true
		case errors.Is(err, errUnseen):
			unseen++
			o = o.afterUnseen(unseen, err)
		case lostSnapshot && !tooSlow && ctx.Err() == nil && lost < len(c.nodes)+SpareCuts:
			o.Notef("continuing from a new snapshot, because a node may have restarted: %v", err)
			lost++
			o = o.withoutYielding()
		default:
			return made, err
		}
	}
}

// withoutYielding returns the options for another attempt, since the first may have used up its time to yield.
func (o Options) withoutYielding() Options {
	if o.Writers != nil {
		o.Writers = new(*o.Writers)
		o.Writers.YieldFor = 0
	}
	return o
}

// afterUnseen returns the options for the next attempt, after so many have failed with errUnseen.
func (o Options) afterUnseen(failures int, err error) Options {
	if failures < unseenTries {
		o.Notef("warning: starting again, because %v", err)
		return o.withoutYielding()
	}
	o.Notef("warning: %v, so it writes the backup alone, which is slower; the location's mount probably caches listings or uploads late", errUnseen)
	o.Writers = nil
	o.alone = true
	return o
}

// creation is a backup under way.
type creation struct {
	cluster Cluster
	to      locations.Storage
	options Options
	cut     *adminv1.CreateCutResponse
	nodes   []*source

	admitBytes int64 // as in a task

	// Set by lookBack.
	key     backup.Recipients
	salt    string                   // empty unless the backup is Salted
	indexed bool                     // the backup has indexedFormat
	before  *backup.Manifest         // the cluster's newest; nil if there is none, or it is for another key
	indexes map[uint32][]backup.Pack // of before
	root    *shelf

	// Set by chooseTrust.
	trustsPrevious bool      // as in a task
	checked        time.Time // as in a Manifest

	packs, written atomic.Int64

	// Only for Writers.
	fallbacks               chan struct{} // a semaphore for the tasks that no node has carried out
	attempts, substitutions atomic.Uint64
}

// run takes a cut and stores it, while the nodes are told to keep their parts.
func (c *creation) run(ctx context.Context) (*Created, error) {
	listed, err := c.to.List(ctx, locations.PackPrefix)
	if err != nil {
		return nil, err
	}
	segments, err := backup.ListOwn(ctx, c.to, locations.SegmentPrefix) // later ones may rightly be ahead of the cut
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
	c.nodes = sourcesOf(c.cut)
	c.fallbacks = make(chan struct{}, FewestRanges)
	c.limitRate()
	for _, node := range c.nodes {
		keeping.Go(func() {
			if err := c.keep(ctx, node); err != nil {
				cancel(err)
			}
		})
	}
	m := &backup.Manifest{Time: time.UnixMicro(int64(c.cut.GetUnixUs())).UTC(), ClusterID: c.cut.GetClusterId()}
	if err = c.lookBack(ctx, listed, segments); err == nil {
		m.Ranges, err = c.readAll(ctx)
	}
	if err != nil {
		return nil, cmp.Or(context.Cause(ctx), err)
	}
	if err := c.finish(ctx, m); err != nil {
		return nil, err
	}
	return &Created{Manifest: m, Written: c.written.Load(), Alone: c.options.alone}, nil
}

// chooseTimeline starts a timeline if the cluster has lost writes of its newest backup m, which may be nil,
// or of its recording. The cut would pass for older than those, and a restore would add them (BS10).
func (c *creation) chooseTimeline(ctx context.Context, m *backup.Manifest, segments []locations.Object) {
	var at backup.Position
	for _, s := range c.cut.GetShards() {
		at = append(at, backup.Span{From: s.GetFrom(), To: s.GetTo(), Version: s.GetVersion()})
	}
	slices.SortFunc(at, func(a, b backup.Span) int { return cmp.Compare(a.From, b.From) })
	if m != nil {
		if !m.Position().Within(at) {
			c.options.Timeline = max(c.options.Timeline, m.Timeline+1)
		}
		since := backup.MinTime(m.Time, backup.VersionTime(c.cut.GetUnixUs())).Add(-backup.SegmentMargin)
		segments = segments[len(backup.ListedBefore(segments, locations.SegmentPrefix, since)):]
	}
	switch s, err := backup.LastSegmentAmong(ctx, c.to, segments, c.cut.GetClusterId()); {
	case err != nil: // the backup itself does not need them
		c.options.Notef("warning: cannot check that the cluster still has the recorded changes: %v", err)
	case s != nil && !backup.PositionOf(s.To).Within(at):
		c.options.Timeline = max(c.options.Timeline, s.Timeline+1)
	case s != nil:
		c.options.Timeline = max(c.options.Timeline, s.Timeline)
	}
}

// lookBack finds what the storage has already of a cluster. One backup that is damaged keeps nobody from
// making another. Those of other clusters are of no use: an encrypted pack is known by keys and versions,
// which may be the same there, with other values.
func (c *creation) lookBack(ctx context.Context, listed, segments []locations.Object) error {
	if err := backup.CheckNotSource(ctx, c.to, c.cut.GetSourceClusterId()); err != nil {
		return err
	}
	now := backup.VersionTime(c.cut.GetUnixUs())
	earlier, err := backup.FindPrecedent(ctx, c.to, c.cut.GetClusterId(), now)
	if err != nil {
		return err
	}
	c.options.Timeline = max(c.options.Timeline, earlier.Timeline())
	c.chooseTimeline(ctx, earlier.Newest, segments)
	// The key is chosen while the cut excludes other backups, so it cannot undo a rotation.
	keys := c.options.Keyring
	if keys == nil {
		if keys, err = NewKeyring(ctx, c.to, c.options, earlier, ""); err != nil {
			return err
		}
	}
	if c.key, err = keys.Update(earlier.Newest); err != nil {
		return err
	}
	if c.options.Scheduled || earlier.Newest != nil && earlier.Newest.Salted {
		c.salt = fmt.Sprintf("%x-%d", c.cut.GetCut(), c.cut.GetUnixUs())
	}
	var before []backup.Pack
	if m := earlier.Newest; m != nil && m.ToKey == c.key.ToKey {
		c.before, before = m, m.Packs()
	}
	c.chooseTrust(now)
	c.root = newShelf(listed, before, c.trustsPrevious, backup.ReceiptsOf(c.cut.GetClusterId(), c.key.ToKey), now)
	c.indexes = backup.IndexesBySlot(before)
	return c.chooseFormat(ctx, earlier.Newest)
}

// chooseFormat keeps the format that earlier releases read as long as the cluster is small enough.
// The formats share no packs, so a cluster must shrink by half before it changes back.
func (c *creation) chooseFormat(ctx context.Context, last *backup.Manifest) error {
	size, limit := uint64(0), cmp.Or(c.options.FlatBytes, FlatBytes)
	for _, shard := range c.cut.GetShards() {
		size += shard.GetBytes()
	}
	if last != nil {
		_, data, _ := last.Totals()
		if size = max(size, uint64(data)); last.Indexed() {
			limit /= 2
		}
	}
	c.warnOfLowRate(size)
	if c.indexed = c.indexed || size > limit; !c.indexed {
		return nil
	}
	return c.to.Put(ctx, backup.SlotsMarker, []byte(backup.SlotsReadme))
}

// finish checks a backup whose ranges are stored, and writes its manifest.
func (c *creation) finish(ctx context.Context, m *backup.Manifest) (err error) {
	m.Scheduled, m.Salted = c.options.Scheduled, c.salt != ""
	if m.Format, m.ToKey = backup.FlatFormat, c.key.ToKey; c.indexed {
		m.Format = backup.IndexedFormat
	}
	if slices.ContainsFunc(m.Ranges, func(r backup.Range) bool { return r.Namespaces }) {
		m.Format += backup.NamespaceExtension
	} else if slices.ContainsFunc(m.Ranges, func(r backup.Range) bool { return r.Extended5 }) {
		m.Format += backup.Extension5
	} else if slices.ContainsFunc(m.Ranges, func(r backup.Range) bool { return r.Extended }) {
		m.Format += backup.Extension
	}
	m.TimeAgreed, m.Timeline = c.cut.GetTimeAgreed(), c.options.Timeline
	m.Settings = c.cut.GetSettings()
	m.Checked = c.checked
	if m.Access, err = backup.StoreAccess(c.cut, c.key); err != nil {
		return err
	}
	switch err := errors.Join(m.Covers(), c.verify(ctx, m)); {
	case c.options.Writers != nil && locations.IsDamage(err):
		example, _ := errors.AsType[*locations.DamagedError](err) // there may be thousands
		return fmt.Errorf("%w: %w", errUnseen, example)
	case err != nil:
		return fmt.Errorf("the new backup failed verification: %w", err)
	}
	if err := m.Write(ctx, c.to); err != nil || !c.key.Encrypts() && !m.Salted {
		return err
	}
	// The backup is good whatever fails from here on.
	_ = c.dropReceipts(ctx, m)
	return nil
}

// verify fails unless the location has all packs of a manifest, whoever wrote them (BS11). The coordinator
// lists packs/ itself, and tasks list the directories of the slots.
func (c *creation) verify(ctx context.Context, m *backup.Manifest) error {
	if err := c.performAll(ctx, c.slotTasks(peerv1.BackupStep_BACKUP_STEP_CHECK, m)); err != nil {
		return err
	}
	top, err := backup.InventoryOf(ctx, c.to, m.Packs())
	if err != nil {
		return err
	}
	return top.Check(m.Packs()...)
}

// dropReceipts deletes those that the manifest has replaced. There is one for each new pack.
func (c *creation) dropReceipts(ctx context.Context, m *backup.Manifest) error {
	names, err := backup.ListReceipts(ctx, c.to, c.root.receipts)
	tasks := c.slotTasks(peerv1.BackupStep_BACKUP_STEP_TIDY, m)
	for some := range slices.Chunk(names, receiptsPerTask) {
		task := c.newTask(peerv1.BackupStep_BACKUP_STEP_TIDY, nil)
		task.Receipts = some
		tasks = append(tasks, task)
	}
	return errors.Join(err, c.performAll(ctx, tasks))
}

// slotTasks returns tasks that together cover the indexes of a manifest.
func (c *creation) slotTasks(step peerv1.BackupStep, m *backup.Manifest) (tasks []*peerv1.BackupTask) {
	if !c.indexed {
		return nil
	}
	for some := range slices.Chunk(m.Packs(), slotsPerTask) {
		tasks = append(tasks, c.newTask(step, some))
	}
	return tasks
}

// performAll spreads tasks that need no snapshot over the nodes, and stops at the first failure.
func (c *creation) performAll(ctx context.Context, tasks []*peerv1.BackupTask) error {
	all, running := errgroup.WithContext(ctx)
	all.SetLimit(backup.SlotsAtOnce)
	if c.options.Writers != nil {
		all.SetLimit(FewestRanges * len(c.nodes))
	}
	for i, task := range tasks {
		if running.Err() != nil {
			break
		}
		all.Go(func() error {
			_, err := c.perform(running, c.nodes[i%len(c.nodes)], task)
			return err
		})
	}
	return cmp.Or(all.Wait(), context.Cause(ctx))
}
