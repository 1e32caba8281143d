package writing

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/bits"
	"slices"
	"sync/atomic"
	"time"

	"github.com/dustin/go-humanize/english"
	"golang.org/x/sync/errgroup"
	"golang.org/x/time/rate"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
)

const (
	// RangeBytes is about the most that one range has on a node's disk, unless a single slot has more.
	RangeBytes = 1 << 30
	// Each range that is being read may have two packs in memory. A node serves rangesPerNode at a
	// time, or more if the cluster would otherwise serve fewer than fewestRanges.
	RangesPerNode = 2
	FewestRanges  = 4
	NodesAtOnce   = 32
	// A node that reads all ranges itself shares its memory with clients.
	scheduledNodesAtOnce = FewestRanges / RangesPerNode
	// A range is read rangeTries times before the backup fails, with a growing pause in between.
	RangeTries = 3
	rangePause = 2 * time.Second
	// keepEvery is how often nodes hear that their part is still needed, which they give up after a minute.
	keepEvery = 15 * time.Second
)

// source is a node, and the shards that are read from it.
type source struct {
	self     *adminv1.CutShard // without a shard
	shards   []int             // positions in the cut
	finished atomic.Bool
	limit    *rate.Limiter // of reads; all nodes may share one

	avoidedUntil atomic.Pointer[time.Time] // as a writer
}

func (s *source) avoided() bool {
	until := s.avoidedUntil.Load()
	return until != nil && time.Now().Before(*until)
}

// avoid keeps tasks from the node for a while, and reports whether that is news.
func (s *source) avoid(d time.Duration) bool {
	was := s.avoidedUntil.Swap(new(time.Now().Add(d)))
	return was == nil || !time.Now().Before(*was)
}

func sourcesOf(cut *adminv1.CreateCutResponse) (sources []*source) {
	byID := make(map[string]*source)
	for i, shard := range cut.GetShards() {
		id := shard.GetNodeId()
		if byID[id] == nil {
			byID[id] = &source{self: &adminv1.CutShard{NodeId: id, Address: shard.GetAddress()}}
			sources = append(sources, byID[id])
		}
		byID[id].shards = append(byID[id].shards, i)
	}
	return sources
}

// keep has a node hold its part of the cut until ctx ends. A finished node is still asked, because
// the cut excludes other backups, but its failure no longer matters.
func (c *creation) keep(ctx context.Context, node *source) error {
	for failed := false; clock.Sleep(ctx, keepEvery) == nil; {
		err := c.probe(ctx, node)
		if err != nil && failed && !node.finished.Load() {
			return err
		}
		failed = err != nil
	}
	return nil
}

// probe fails unless a node still has its part of the cut, which it then keeps for another minute.
func (c *creation) probe(ctx context.Context, node *source) error {
	if _, err := c.cluster.Read(ctx, c.cut.GetCut(), node.self, nil); err != nil {
		return readFailure(node.self, err)
	}
	return nil
}

// readFailure names the node that has the snapshot, which may not be the one that reports the error.
func readFailure(of *adminv1.CutShard, err error) error {
	err = fmt.Errorf("read the snapshot of the node at %s: %w", of.GetAddress(), err)
	if IsOutage(err) {
		return &lostSnapshotError{err}
	}
	return err
}

// lostSnapshotError means that a node no longer serves its part of the cut, as after a restart.
type lostSnapshotError struct{ error }

func (e *lostSnapshotError) Unwrap() error { return e.error }

// IsOutage reports whether the error of a node may be due to a restart, or to the election that follows one.
func IsOutage(err error) bool {
	return errors.Is(err, kverr.Unavailable) || errors.Is(err, kverr.Closed)
}

// rangesAtOnce is how many ranges are read from each node at a time.
func (c *creation) rangesAtOnce() int { return max(RangesPerNode, FewestRanges/len(c.nodes)) }

// readAll returns one Range for each shard of the cut.
func (c *creation) readAll(ctx context.Context) ([]backup.Range, error) {
	ranges := make([]backup.Range, len(c.cut.GetShards()))
	all, ctx := errgroup.WithContext(ctx)
	switch {
	case c.options.Writers != nil: // each has its packs in its own memory
	case c.options.Scheduled, c.options.alone:
		all.SetLimit(scheduledNodesAtOnce)
	default:
		all.SetLimit(NodesAtOnce)
	}
	for _, node := range c.nodes {
		all.Go(func() error { return c.readNode(ctx, node, ranges) })
	}
	return ranges, all.Wait()
}

// readNode reads a node's shards in order, so that it can release each one as early as possible.
func (c *creation) readNode(ctx context.Context, node *source, into []backup.Range) error {
	readers, ctx := errgroup.WithContext(ctx)
	readers.SetLimit(c.rangesAtOnce())
	plan := c.timetableOf(node)
	for _, i := range node.shards {
		shard := c.cut.GetShards()[i]
		r, reusable, err := c.reusableRange(ctx, node, shard)
		if err != nil {
			readers.Go(func() error { return err }) // it ends the other readers
			break
		}
		if reusable {
			into[i] = r
			c.packs.Add(int64(len(r.Packs)))
			c.cluster.Release(ctx, c.cut.GetCut(), shard)
			continue
		}
		parts := c.divide(shard)
		read := make([]backup.Range, len(parts))
		var finished atomic.Int32
		for j, part := range parts {
			due := plan.next(shard, part)
			readers.Go(func() (err error) {
				if read[j], err = c.readRange(ctx, node, part, due); err != nil || int(finished.Add(1)) < len(parts) {
					return err
				}
				c.cluster.Release(ctx, c.cut.GetCut(), shard)
				into[i], err = join(shard, read)
				return err
			})
		}
	}
	defer node.finished.Store(true)
	return readers.Wait()
}

// reusableRange returns a shard's range of the last backup if that is both unchanged and intact.
func (c *creation) reusableRange(ctx context.Context, node *source, shard *adminv1.CutShard) (_ backup.Range, found bool, err error) {
	r, found := c.unchanged(shard)
	if found {
		found, err = c.allIntact(ctx, node, r.Packs)
	}
	return r, found, err
}

// unchanged returns a shard's range of the last backup if nothing was written to it since. That is
// not attempted with indexes, whose presence does not show that their packs are usable.
func (c *creation) unchanged(shard *adminv1.CutShard) (backup.Range, bool) {
	if c.before == nil || c.before.Indexed() || c.indexed {
		return backup.Range{}, false
	}
	for _, r := range c.before.Ranges {
		if r.From == shard.GetFrom() && r.To == shard.GetTo() && r.Version == shard.GetVersion() {
			measured := len(r.Packs) == 0 || r.Largest.Known()
			return r, measured && !slices.ContainsFunc(r.Packs, func(p backup.Pack) bool { return !c.root.has(p) })
		}
	}
	return backup.Range{}, false
}

// divide cuts a shard into ranges. A range ends a pack, so the bounds are multiples of a power of
// two, which most later backups will use too.
func (c *creation) divide(shard *adminv1.CutShard) (parts []*adminv1.CutShard) {
	size := cmp.Or(c.options.rangeBytes, RangeBytes)
	if shard.GetBytes() <= size {
		return []*adminv1.CutShard{shard}
	}
	slots := max(1, uint64(shard.GetTo()-shard.GetFrom())*size/shard.GetBytes())
	width := uint32(1) << (bits.Len64(slots) - 1)
	for from := shard.GetFrom(); from < shard.GetTo(); {
		to := min(from-from%width+width, shard.GetTo())
		parts = append(parts, &adminv1.CutShard{Shard: shard.GetShard(), From: from, To: to, NodeId: shard.GetNodeId(), Address: shard.GetAddress()})
		from = to
	}
	return parts
}

// join puts the ranges of a shard together, provided that they cover it (BK1).
func join(shard *adminv1.CutShard, parts []backup.Range) (backup.Range, error) {
	whole := backup.Range{From: shard.GetFrom(), To: shard.GetFrom(), Version: shard.GetVersion()}
	for _, part := range parts {
		if part.From != whole.To {
			break
		}
		whole.To, whole.Packs = part.To, append(whole.Packs, part.Packs...)
		whole.Largest.Raise(part.Largest)
		whole.EphemeralKeys += part.EphemeralKeys
		whole.Namespaces = whole.Namespaces || part.Namespaces
		whole.Extended5 = whole.Extended5 || part.Extended5
		whole.Extended, whole.LaterPages = whole.Extended || part.Extended, whole.LaterPages+part.LaterPages
	}
	if whole.To != shard.GetTo() {
		return whole, kverr.New(kverr.Internal, "slot %d of shard %d was not read", whole.To, shard.GetShard())
	}
	return whole, nil
}

// readRange stores a range of a node. Its writer may yield to clients until it is due.
func (c *creation) readRange(ctx context.Context, node *source, part *adminv1.CutShard, due time.Time) (backup.Range, error) {
	if ctx.Err() != nil {
		return backup.Range{}, context.Cause(ctx)
	}
	var earlier []backup.Pack
	for slot := part.GetFrom(); slot < part.GetTo() && c.indexed; slot++ {
		earlier = append(earlier, c.indexes[slot]...)
	}
	task := c.newTask(peerv1.BackupStep_BACKUP_STEP_WRITE, earlier)
	task.Range = part
	task.YieldUs = time.Until(due).Microseconds()
	result, err := c.perform(ctx, node, task)
	if err != nil {
		return backup.Range{}, err
	}
	c.written.Add(result.Written)
	if damage := result.Damage; damage.Packs > 0 {
		c.options.Notef("warning: wrote the data of %s again; check the storage of the location, because %s",
			english.Plural(damage.Packs, "damaged pack", ""), damage.First)
	}
	if !c.indexed && c.packs.Add(int64(len(result.Range.Packs))) > c.options.maxFlatPacks() {
		return backup.Range{}, errNeedsIndexes
	}
	return result.Range, nil
}

func (c *creation) newTask(step peerv1.BackupStep, indexes []backup.Pack) *peerv1.BackupTask {
	encoded, _ := json.Marshal(indexes) // a Pack has only numbers and strings
	return &peerv1.BackupTask{
		ClusterId: c.cut.GetClusterId(), Step: step, ToKey: c.key.ToKey, Indexes: encoded, Cut: c.cut.GetCut(), UnixUs: c.cut.GetUnixUs(),
		Salt: c.salt, Indexed: c.indexed, PackBytes: int64(cmp.Or(c.options.PackBytes, backup.PackBytes)), AdmitBytes: c.admitBytes,
		TrustsPrevious: c.trustsPrevious,
	}
}

// performHere carries out a task in this process. It reads a range again if its node or the location
// was unavailable.
func (c *creation) performHere(ctx context.Context, node *source, task *peerv1.BackupTask) (outcome, error) {
	ask := func(ctx context.Context, q *peerv1.BackupQuestion) (*peerv1.BackupAnswer, error) {
		return c.answer(ctx, node, q)
	}
	here := &execution{task: task, to: c.to, read: c.cluster.Read, ask: ask, progress: c.progress}
	for try := 1; ctx.Err() == nil; try++ {
		result, err := here.run(ctx)
		part := task.GetRange()
		if part == nil || !errors.Is(err, kverr.Unavailable) || try == RangeTries || ctx.Err() != nil {
			return result, err
		}
		c.options.Notef("reading slots %d to %d again: %v", part.GetFrom(), part.GetTo()-1, err)
		_ = clock.Sleep(ctx, time.Duration(try)*rangePause) // the loop checks the context
	}
	return outcome{}, context.Cause(ctx)
}

// answer serves a task whose range is on a node.
func (c *creation) answer(ctx context.Context, node *source, q *peerv1.BackupQuestion) (*peerv1.BackupAnswer, error) {
	if err := backup.WaitForBytes(ctx, node.limit, int(q.GetAdmitBytes())); err != nil {
		return nil, err
	}
	return c.root.answer(q), nil
}

func (c *creation) progress(bytes int) {
	if c.options.Progress != nil {
		c.options.Progress(bytes)
	}
}
