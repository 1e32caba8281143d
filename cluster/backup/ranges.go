package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/bits"
	"slices"
	"sync/atomic"
	"time"

	"github.com/klauspost/compress/zstd"
	"golang.org/x/sync/errgroup"
	"golang.org/x/time/rate"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// rangeBytes is about the most that one range has on a node's disk, unless a single slot has more.
	rangeBytes = 1 << 30
	// Each range that is being read may have two packs in memory. A node serves rangesPerNode at a
	// time, or more if the cluster would otherwise serve fewer than fewestRanges.
	rangesPerNode = 2
	fewestRanges  = 4
	nodesAtOnce   = 32
	// A node that runs a backup shares its memory with clients.
	scheduledNodesAtOnce = fewestRanges / rangesPerNode
	// A range is read rangeTries times before the backup fails, with a growing pause in between.
	rangeTries = 3
	rangePause = 2 * time.Second
	// keepEvery is how often nodes hear that their part is still needed, which they give up after a minute.
	keepEvery = 15 * time.Second
)

// source is a node, and the shards that are read from it.
type source struct {
	self     *adminv1.CutShard // without a shard
	shards   []int             // positions in the cut
	finished atomic.Bool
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
		_, err := c.cluster.Read(ctx, c.cut.GetCut(), node.self, nil)
		if err != nil && failed && !node.finished.Load() {
			return err
		}
		failed = err != nil
	}
	return nil
}

// readAll returns one Range for each shard of the cut.
func (c *creation) readAll(ctx context.Context, nodes []*source) ([]Range, error) {
	ranges := make([]Range, len(c.cut.GetShards()))
	all, ctx := errgroup.WithContext(ctx)
	if all.SetLimit(nodesAtOnce); c.options.Scheduled {
		all.SetLimit(scheduledNodesAtOnce)
	}
	for _, node := range nodes {
		all.Go(func() error { return c.readNode(ctx, node, max(rangesPerNode, fewestRanges/len(nodes)), ranges) })
	}
	return ranges, all.Wait()
}

// readNode reads a node's shards in order, so that it can release each one as early as possible.
func (c *creation) readNode(ctx context.Context, node *source, atOnce int, into []Range) error {
	readers, ctx := errgroup.WithContext(ctx)
	readers.SetLimit(atOnce)
	for _, i := range node.shards {
		shard := c.cut.GetShards()[i]
		if r, ok := c.unchanged(shard); ok {
			into[i] = r
			c.packs.Add(int64(len(r.Packs)))
			c.release(ctx, shard)
			continue
		}
		parts := c.divide(shard)
		read := make([]Range, len(parts))
		var finished atomic.Int32
		for j, part := range parts {
			readers.Go(func() (err error) {
				if read[j], err = c.readWithRetries(ctx, part); err != nil || int(finished.Add(1)) < len(parts) {
					return err
				}
				c.release(ctx, shard)
				into[i], err = join(shard, read)
				return err
			})
		}
	}
	defer node.finished.Store(true)
	return readers.Wait()
}

func (c *creation) release(ctx context.Context, shard *adminv1.CutShard) {
	if c.cut.GetSlotRanges() {
		c.cluster.Release(ctx, c.cut.GetCut(), shard)
	}
}

// unchanged returns a shard's range of the last backup if nothing was written to it since. That is
// not attempted with indexes, whose presence does not show that their packs are usable.
func (c *creation) unchanged(shard *adminv1.CutShard) (Range, bool) {
	if c.before == nil || c.before.indexed() || c.indexed {
		return Range{}, false
	}
	for _, r := range c.before.Ranges {
		if r.From == shard.GetFrom() && r.To == shard.GetTo() && r.Version == shard.GetVersion() {
			measured := len(r.Packs) == 0 || r.Largest.known()
			return r, measured && !slices.ContainsFunc(r.Packs, func(p Pack) bool { return !c.root.has(p) })
		}
	}
	return Range{}, false
}

// divide cuts a shard into ranges. A range ends a pack, so the bounds are multiples of a power of
// two, which most later backups will use too.
func (c *creation) divide(shard *adminv1.CutShard) (parts []*adminv1.CutShard) {
	size := cmp.Or(c.options.rangeBytes, rangeBytes)
	if !c.cut.GetSlotRanges() || shard.GetBytes() <= size {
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
func join(shard *adminv1.CutShard, parts []Range) (Range, error) {
	whole := Range{From: shard.GetFrom(), To: shard.GetFrom(), Version: shard.GetVersion()}
	for _, part := range parts {
		if part.From != whole.To {
			break
		}
		whole.To, whole.Packs = part.To, append(whole.Packs, part.Packs...)
		whole.Largest.raise(part.Largest)
		whole.EphemeralKeys += part.EphemeralKeys
		whole.Extended5 = whole.Extended5 || part.Extended5
		whole.Extended, whole.LaterPages = whole.Extended || part.Extended, whole.LaterPages+part.LaterPages
	}
	if whole.To != shard.GetTo() {
		return whole, kverr.New(kverr.Internal, "slot %d of shard %d was not read", whole.To, shard.GetShard())
	}
	return whole, nil
}

// readWithRetries reads a range again if its node or the location was unavailable.
func (c *creation) readWithRetries(ctx context.Context, part *adminv1.CutShard) (Range, error) {
	for try := 1; ctx.Err() == nil; try++ {
		r, err := c.readRange(ctx, part)
		if err == nil && !c.indexed && c.packs.Add(int64(len(r.Packs))) > c.options.maxFlatPacks() {
			return r, errNeedsIndexes
		}
		if !errors.Is(err, kverr.Unavailable) || try == rangeTries || ctx.Err() != nil {
			return r, err
		}
		c.options.note("reading slots %d to %d again: %v", part.GetFrom(), part.GetTo()-1, err)
		_ = clock.Sleep(ctx, time.Duration(try)*rangePause) // the loop checks the context
	}
	return Range{}, context.Cause(ctx)
}

func (c *creation) readRange(ctx context.Context, part *adminv1.CutShard) (Range, error) {
	z, err := newEncoder()
	if err != nil {
		return Range{}, err
	}
	defer z.Close()
	w := &rangeWriter{
		creation: c, done: Range{From: part.GetFrom(), To: part.GetTo()},
		packer: newPacker(cmp.Or(c.options.packBytes, packBytes), c.key), encoder: z,
	}
	w.packer.salt = c.salt
	for after := []byte(nil); ; {
		page, err := c.cluster.Read(ctx, c.cut.GetCut(), part, after)
		if err != nil {
			return Range{}, err
		}
		w.done.EphemeralKeys += int64(page.GetEphemeralKeys())
		size := 0
		for _, record := range page.GetRecords() {
			size += len(record.GetKey()) + len(record.GetValue())
			if err := w.add(ctx, record); err != nil {
				return Range{}, err
			}
		}
		if c.options.Progress != nil {
			c.options.Progress(size)
		}
		if page.GetDone() {
			err := w.leaveShelf(ctx)
			return w.done, err
		}
		after = page.GetLast()
		if err := waitFor(ctx, c.limit, size); err != nil {
			return Range{}, err
		}
	}
}

// waitFor waits until a limit allows so many bytes.
func waitFor(ctx context.Context, limit *rate.Limiter, size int) error {
	for size > 0 && limit.Limit() != rate.Inf {
		n := min(size, limit.Burst())
		if err := limit.WaitN(ctx, n); err != nil {
			return err
		}
		size -= n
	}
	return nil
}

// rangeWriter packs the records of one range.
type rangeWriter struct {
	*creation
	packer  *packer
	encoder *zstd.Encoder
	done    Range

	shelf *shelf // where packs go at present; nil before the first record
	slot  uint32 // of the last record
	open  []Pack // on that shelf
}

func (w *rangeWriter) add(ctx context.Context, record *adminv1.CutRecord) (err error) {
	slot := uint32(shardmap.SlotOf(record.GetKey()))
	if slot < max(w.slot, w.done.From) || slot >= w.done.To {
		return kverr.New(kverr.Internal, "a node sent a key of slot %d while slots %d to %d were due", slot, max(w.slot, w.done.From), w.done.To-1)
	}
	if w.shelf == nil || w.indexed && slot != w.slot {
		if err := w.leaveShelf(ctx); err != nil {
			return err
		}
		if w.shelf, err = w.shelfOf(ctx, slot); err != nil {
			return err
		}
	}
	w.slot = slot
	w.done.Largest.raise(sizesOf(record.GetKey(), record.GetValue()))
	w.done.Extended = w.done.Extended || record.GetPage() || database.Prefixed(record.GetKey())
	w.done.Extended5 = w.done.Extended5 || record.GetPage() && collection.RulesOfPatch(record.GetValue()) >= collection.Rules5
	if isLaterPage(record) {
		w.done.LaterPages++
	}
	if ends, err := w.packer.add(record); err != nil || !ends {
		return err
	}
	return w.endPack(ctx)
}

func (w *rangeWriter) endPack(ctx context.Context) error {
	if w.packer.pack.Records == 0 {
		return nil
	}
	pack, data, err := w.packer.end(w.encoder, w.shelf.known)
	if err != nil {
		return fmt.Errorf("pack records: %w", err)
	}
	written, err := w.shelf.store(ctx, &pack, data, skippedFrame)
	w.written.Add(written)
	w.open = append(w.open, pack)
	return err
}

// leaveShelf adds the packs on the present shelf to the range, or else the index that lists them.
func (w *rangeWriter) leaveShelf(ctx context.Context) error {
	if err := w.endPack(ctx); err != nil || len(w.open) == 0 {
		return err
	}
	packs := w.open
	if w.open = nil; !w.indexed {
		w.done.Packs = append(w.done.Packs, packs...)
		return nil
	}
	index, err := w.storeIndex(ctx, slotIndex{Slot: w.slot, Encrypted: w.key.encrypts(), Packs: packs})
	w.done.Packs = append(w.done.Packs, index)
	return err
}

// storeIndex writes an index unless an intact one lists the same packs.
func (w *rangeWriter) storeIndex(ctx context.Context, x slotIndex) (Pack, error) {
	if x.Salt = w.salt; x.Salt != "" { // its name does not reveal that it is the same
		for _, earlier := range w.indexes[x.Slot] {
			if packs, err := earlier.listed(ctx, w.to); err == nil && w.root.has(earlier) && slices.Equal(packs, x.Packs) {
				return earlier, nil
			}
		}
	}
	index, data, err := x.encode()
	if err != nil {
		return index, err
	}
	written, err := w.root.store(ctx, &index, data, "\n")
	w.written.Add(written)
	return index, err
}
