package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/klauspost/compress/zstd"
	"golang.org/x/sync/errgroup"
	"golang.org/x/time/rate"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
)

// Cluster is what is backed up. Safe for concurrent use.
type Cluster interface {
	// Cut keeps the cluster as it is at one moment.
	Cut(context.Context) (*adminv1.CreateCutResponse, error)
	// Read returns the next records of a shard. Without a shard's id its node only goes on keeping it.
	Read(ctx context.Context, cut []byte, of *adminv1.CutShard, after []byte) (*adminv1.ReadCutResponse, error)
	// End gives the cut up.
	End(cut []byte)
}

const (
	// shardsAtOnce are read at a time; each may have two packs in memory.
	shardsAtOnce = 4
	// keepEvery is how often nodes hear that their part is still needed, which they give up after a minute.
	keepEvery = 15 * time.Second
	// reusable is how young a pack must be that no backup names, to become part of one. Prune leaves
	// those alone that are younger than orphanAge: longer than that and the longest backup.
	reusable  = 12 * time.Hour
	orphanAge = 48 * time.Hour
)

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

	packBytes int      // another size of packs, for tests
	keyring   *keyring // set by Follow, whose backups and changes share their key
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
	c := &creation{cluster: cluster, to: to, options: o, limit: rate.NewLimiter(rate.Inf, 0)}
	if o.Rate > 0 {
		c.limit = rate.NewLimiter(rate.Limit(o.Rate), int(min(o.Rate, 1<<20)))
	}
	var err error
	if c.stored, err = to.List(ctx, packPrefix); err != nil {
		return nil, err
	}
	cut, err := cluster.Cut(ctx)
	if err != nil {
		return nil, err
	}
	defer cluster.End(cut.GetCut())
	m := &Manifest{
		Format: manifestFormat, Time: time.UnixMicro(int64(cut.GetUnixUs())).UTC(), ClusterID: cut.GetClusterId(),
		Ranges: make([]Range, len(cut.GetShards())),
	}
	if err := c.readAll(ctx, cut, m); err != nil {
		return nil, err
	}
	m.ToKey = c.key.toKey
	if m.Access, err = storeAccess(cut, c.key); err != nil {
		return nil, err
	}
	if err := errors.Join(m.covers(), m.Verify(ctx, to, false, func(int) {})); err != nil {
		return nil, fmt.Errorf("the new backup failed verification: %w", err)
	}
	if err := m.write(ctx, to); err != nil {
		return nil, err
	}
	if c.key.encrypts() {
		c.dropReceipts(ctx)
	}
	return &Created{m, c.written.Load()}, nil
}

// creation is a backup under way.
type creation struct {
	cluster  Cluster
	to       Storage
	options  Options
	limit    *rate.Limiter
	key      recipients
	stored   []Object
	before   *Manifest            // the cluster's newest; nil if there is none, or it is for another key
	there    map[string]int64     // packs that need not be written, and their lengths
	old      map[string]time.Time // the others, and when they were written
	same     map[string]Pack      // of the backup before and of receipts, by Pack.Of
	receipts string               // how their names begin
	written  atomic.Int64
}

// lookBack finds what the storage has already of a cluster. One backup that is damaged keeps nobody from
// making another. Those of other clusters are of no use: an encrypted pack is known by keys and versions,
// which may be the same there, with other values.
func (c *creation) lookBack(ctx context.Context, cluster string) error {
	earlier, err := findPrecedent(ctx, c.to, cluster)
	if err != nil {
		return err
	}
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
	c.same, c.receipts = make(map[string]Pack), receiptsOf(cluster, c.key.toKey)
	named := make(map[string]bool)
	if m := earlier.newest; m != nil && m.ToKey == c.key.toKey {
		c.before = m
		for _, p := range m.packs() {
			named[p.name()], c.same[p.Of] = true, p
		}
	}
	c.there, c.old = make(map[string]int64), make(map[string]time.Time)
	for _, o := range c.stored {
		if !o.Archived && !o.Retrieved && (named[o.Name] || time.Since(o.Modified) < reusable) {
			c.there[o.Name] = o.Bytes
		} else {
			c.old[o.Name] = o.Modified
		}
	}
	c.readReceipts()
	return nil
}

// readAll fills in the ranges, while somebody tells the nodes to keep their parts.
func (c *creation) readAll(ctx context.Context, cut *adminv1.CreateCutResponse, m *Manifest) error {
	ctx, cancel := context.WithCancelCause(ctx)
	var keeping sync.WaitGroup
	defer keeping.Wait()
	defer cancel(nil)
	keeping.Go(func() {
		if err := c.keep(ctx, cut); err != nil {
			cancel(err)
		}
	})
	if err := c.lookBack(ctx, cut.GetClusterId()); err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	all, reading := errgroup.WithContext(ctx)
	all.SetLimit(shardsAtOnce)
	for i, shard := range cut.GetShards() {
		all.Go(func() (err error) {
			m.Ranges[i], err = c.readShard(reading, cut, shard)
			return err
		})
	}
	if err := all.Wait(); err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	return nil
}

func (c *creation) keep(ctx context.Context, cut *adminv1.CreateCutResponse) error {
	nodes := slices.Clone(cut.GetShards())
	slices.SortFunc(nodes, func(a, b *adminv1.CutShard) int { return cmp.Compare(a.GetNodeId(), b.GetNodeId()) })
	nodes = slices.CompactFunc(nodes, func(a, b *adminv1.CutShard) bool { return a.GetNodeId() == b.GetNodeId() })
	tick := time.NewTicker(keepEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
		for _, n := range nodes {
			if _, err := c.cluster.Read(ctx, cut.GetCut(), &adminv1.CutShard{NodeId: n.GetNodeId(), Address: n.GetAddress()}, nil); err != nil && ctx.Err() == nil {
				return err
			}
		}
	}
}

// readShard packs a shard, unless nothing was written to it since the last backup.
func (c *creation) readShard(ctx context.Context, cut *adminv1.CreateCutResponse, shard *adminv1.CutShard) (Range, error) {
	r := Range{From: shard.GetFrom(), To: shard.GetTo(), Version: shard.GetVersion()}
	if c.before != nil {
		i := slices.IndexFunc(c.before.Ranges, func(b Range) bool { return b.From == r.From && b.To == r.To && b.Version == r.Version })
		if i >= 0 && c.hasAll(c.before.Ranges[i].Packs) {
			return c.before.Ranges[i], nil
		}
	}
	z, err := newEncoder()
	if err != nil {
		return r, err
	}
	defer z.Close()
	p := newPacker(cmp.Or(c.options.packBytes, packBytes), c.key)
	for after := []byte(nil); ; {
		page, err := c.cluster.Read(ctx, cut.GetCut(), shard, after)
		if err != nil {
			return r, err
		}
		r.EphemeralKeys += int64(page.GetEphemeralKeys())
		size := 0
		for _, record := range page.GetRecords() {
			size += len(record.GetKey()) + len(record.GetValue())
			ends, err := p.add(record)
			if err == nil && ends {
				err = c.store(ctx, &r, p, z)
			}
			if err != nil {
				return r, err
			}
		}
		if c.options.Progress != nil {
			c.options.Progress(size)
		}
		if page.GetDone() {
			break
		}
		after = page.GetLast()
		if err := c.slowDown(ctx, size); err != nil {
			return r, err
		}
	}
	if p.pack.Records > 0 {
		return r, c.store(ctx, &r, p, z)
	}
	return r, nil
}

// slowDown waits until so many bytes may have been read.
func (c *creation) slowDown(ctx context.Context, size int) error {
	for size > 0 && c.limit.Limit() != rate.Inf {
		n := min(size, c.limit.Burst())
		if err := c.limit.WaitN(ctx, n); err != nil {
			return err
		}
		size -= n
	}
	return nil
}

func (c *creation) hasAll(packs []Pack) bool {
	return !slices.ContainsFunc(packs, func(p Pack) bool { return !c.has(&p) })
}

func (c *creation) has(p *Pack) bool {
	bytes, found := c.there[p.name()]
	return found && bytes == p.Bytes
}

// skippedFrame is an empty frame that zstd passes over. It gives a pack another name.
const skippedFrame = "\x50\x2a\x4d\x18\x00\x00\x00\x00"

// doomed reports whether a Prune may have decided to remove the object of this name, also one whose clock
// is hours ahead. It would do so though the object is written again.
func (c *creation) doomed(p *Pack) bool {
	modified, found := c.old[p.name()]
	return found && time.Since(modified) > orphanAge-reusable
}

// store writes a pack unless it is there.
func (c *creation) store(ctx context.Context, r *Range, p *packer, z *zstd.Encoder) error {
	pack, data, err := p.end(z, func(of string) (Pack, bool) {
		same, found := c.same[of]
		return same, found && c.has(&same)
	})
	if err != nil {
		return fmt.Errorf("pack records: %w", err)
	}
	for c.doomed(&pack) { // never an encrypted one: its name is new
		data = append(data, skippedFrame...)
		pack.SHA256, pack.Bytes = sum(data), int64(len(data))
	}
	r.Packs = append(r.Packs, pack)
	if c.has(&pack) {
		return nil
	}
	c.written.Add(pack.Bytes)
	if err := c.to.Put(ctx, pack.name(), data); err != nil {
		return fmt.Errorf("write %s: %w", pack.name(), err)
	}
	if c.key.encrypts() {
		return c.to.Put(ctx, c.receipt(&pack), nil)
	}
	return nil
}
