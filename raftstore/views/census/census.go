package census

import (
	"context"
	"log/slog"
	"maps"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/mvcc"
	"github.com/ringfort/ringfort/raftstore/state/scan"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	interval = 3 * time.Second
	// slotsPerView keeps each view brief, even if every slot needs a read from the disk.
	slotsPerView = 256
)

// Namespace is one that is not being restored.
type Namespace struct {
	Name string
	mvcc.State
}

// Replica is what a census needs of a leader.
type Replica struct {
	Notes *Notes
	// Applied is the index of its last entry.
	Applied uint64
	// Read calls fn with a cursor over a new view, and with the slots that the view has.
	Read func(ctx context.Context, fn func(scan.Cursor, shardmap.Arc) error) error
}

// Census follows the namespaces of a node's leaders.
type Census struct {
	Leaders func() []Replica
	Logger  *slog.Logger

	shards map[*Notes]*shard
	latest atomic.Pointer[[]Namespace]
}

// shard is what was read from a replica.
type shard struct {
	applied    uint64
	slots      map[shardmap.Slot]bool // those with a namespace
	namespaces []Namespace
}

// Namespaces returns those of the last few seconds, in no order. The caller must not change them.
func (c *Census) Namespaces() []Namespace {
	if latest := c.latest.Load(); latest != nil {
		return *latest
	}
	return nil
}

// Run keeps the census current until ctx ends.
func (c *Census) Run(ctx context.Context) {
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			c.refresh(ctx)
		}
	}
}

func (c *Census) refresh(ctx context.Context) {
	var all []Namespace
	shards := make(map[*Notes]*shard)
	for _, r := range c.Leaders() {
		s, err := r.update(ctx, c.shards[r.Notes])
		if err != nil { // the next round searches the whole shard, if the replica is still there
			c.Logger.Debug("could not read the etcd namespaces of a shard", "error", err)
			continue
		}
		shards[r.Notes] = s
		all = append(all, s.namespaces...)
	}
	c.shards = shards
	c.latest.Store(&all)
}

// update reads what may have changed since an earlier reading, which may be nil.
func (r Replica) update(ctx context.Context, before *shard) (*shard, error) {
	noted, replaced := r.Notes.take()
	s := &shard{applied: r.Applied, slots: make(map[shardmap.Slot]bool)}
	if before == nil || replaced {
		return s, s.search(ctx, r)
	}
	if r.Applied == before.applied && len(noted) == 0 {
		return before, nil
	}
	maps.Copy(before.slots, noted) // the others too, since a purge or a flush leaves no note
	for slots := range slices.Chunk(slices.Collect(maps.Keys(before.slots)), slotsPerView) {
		var arcs []shardmap.Arc
		for _, slot := range slots {
			arcs = append(arcs, shardmap.Arc{From: slot, To: slot + 1})
		}
		if _, err := s.read(ctx, r, arcs...); err != nil {
			return nil, err
		}
	}
	return s, nil
}

// search reads all slots of a replica.
func (s *shard) search(ctx context.Context, r Replica) error {
	for from := shardmap.Slot(0); ; {
		has, err := s.read(ctx, r, shardmap.Arc{From: from, To: from + slotsPerView})
		from = max(from+slotsPerView, has.From)
		if err != nil || from >= has.To {
			return err
		}
	}
}

// read adds the namespaces that one view has in some slots, and returns the slots of that view.
func (s *shard) read(ctx context.Context, r Replica, arcs ...shardmap.Arc) (has shardmap.Arc, err error) {
	err = r.Read(ctx, func(at scan.Cursor, slots shardmap.Arc) error {
		has = slots
		for _, arc := range arcs {
			if !arc.Overlaps(has) {
				continue
			}
			if err := s.scan(at, shardmap.Arc{From: max(arc.From, has.From), To: min(arc.To, has.To)}); err != nil {
				return err
			}
		}
		return nil
	})
	return has, err
}

func (s *shard) scan(at scan.Cursor, slots shardmap.Arc) error {
	prefix := []byte(database.Namespaces.Prefix(nil))
	heads := scan.New(scan.Spec{Slots: slots, From: prefix, To: database.PrefixEnd(prefix), KeysOnly: true}, at)
	for {
		page, err := heads.Page(scan.Bounds{Items: math.MaxInt, Bytes: math.MaxInt, Steps: slotsPerView})
		for _, item := range page.Items {
			s.add(item)
		}
		if err != nil || page.Done {
			return err
		}
	}
}

func (s *shard) add(item scan.Item) {
	name, named := database.NamespaceOf(item.Key)
	head, err := collection.DecodeHead(item.Value)
	if named && item.Collection && err == nil && head.Type == collection.Namespace && !head.Incomplete {
		s.slots[shardmap.SlotOf(item.Key)] = true
		s.namespaces = append(s.namespaces, Namespace{name, head.NamespaceState()})
	}
}
