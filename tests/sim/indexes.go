package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"time"

	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/replica"
	"github.com/ringfort/ringfort/raftstore/state/scan"
	"github.com/ringfort/ringfort/shardmap"
)

// IndexReport says what the comparisons of indexed scans with the slot merge have covered.
type IndexReport struct {
	Scans     int // comparisons in which at least one replica was read through the index
	Keys      int // that they returned
	Expiring  int // those of the keys that had a TTL
	Uncovered int // replicas that a view showed before the index covered them
	Returned  int // indexed replicas on a node that had held an earlier replica of their shard
}

func (r *IndexReport) add(o IndexReport) {
	r.Scans += o.Scans
	r.Keys += o.Keys
	r.Expiring += o.Expiring
	r.Uncovered += o.Uncovered
	r.Returned += o.Returned
}

// indexChecker scans one view of a node twice, through the key index and by merging the slots, and
// wants the same items (IX1). It looks often, because the next put of a key hides a missing entry.
type indexChecker struct {
	s      *scenario
	rng    *rand.Rand
	last   map[residence]shardmap.ReplicaID // the replica that was last compared there
	report IndexReport
	differ error // the first difference
}

type residence struct {
	node  shardmap.NodeID
	shard shardmap.ShardID
}

func newIndexChecker(s *scenario) *indexChecker {
	return &indexChecker{s: s, rng: rand.New(rand.NewPCG(s.plan.Seed, 0x1de8)), last: make(map[residence]shardmap.ReplicaID)}
}

func (c *indexChecker) run(stop <-chan struct{}) {
	for c.differ == nil {
		select {
		case <-stop:
			return
		case <-time.After(between(c.rng, 100*time.Millisecond, 400*time.Millisecond)):
			c.differ = c.compareAll()
		}
	}
}

// finish wants every replica to become indexed once the faults are over, and compares once more.
func (c *indexChecker) finish() error {
	deadline := time.Now().Add(time.Minute)
	for _, srv := range c.s.cluster.Servers {
		for slices.ContainsFunc(srv.Node().Store().Groups(), (*raftstore.Group).Indexing) {
			if time.Now().After(deadline) {
				return fmt.Errorf("%s has not indexed its replicas a minute after the last fault", srv.Name)
			}
			time.Sleep(100 * time.Millisecond)
		}
	}
	before := c.report.Scans
	if err := c.compareAll(); err != nil || c.report.Scans > before {
		return err
	}
	return errors.New("no scan used the key index after the last fault")
}

func (c *indexChecker) compareAll() error {
	for _, srv := range c.s.cluster.Servers {
		if err := c.compare(srv); err != nil {
			return fmt.Errorf("%s: %w", srv.Name, err)
		}
	}
	return nil
}

func (c *indexChecker) compare(srv *nodetest.Server) error {
	n := srv.Running()
	if n == nil {
		return nil
	}
	var records []shardmap.Record
	view, err := n.Store().NodeView(context.Background(), &replica.NodeReadSpec{
		ReadSpec: replica.ReadSpec{Level: replica.Any, Range: new(replica.KeyRange)},
		Slots:    []shardmap.Arc{{To: shardmap.Slots}},
	}, func(rec *shardmap.Record) bool { records = append(records, *rec); return true })
	if err != nil {
		return nil // the node is stopping, or its disk has failed
	}
	defer view.Close()
	parts := view.Info().Parts
	merged := slices.Clone(parts)
	for i := range merged {
		merged[i].Indexed = false
	}
	spec := scan.Spec{Order: scan.ByKey, Reverse: c.rng.IntN(2) == 0, Locked: view.Info().Locked}
	got, errIndexed := scanParts(view, spec, parts)
	want, errMerged := scanParts(view, spec, merged)
	if errIndexed != nil || errMerged != nil {
		return nil // likewise
	}
	for i := range max(len(got), len(want)) {
		if i >= min(len(got), len(want)) || !reflect.DeepEqual(got[i], want[i]) {
			return fmt.Errorf("IX1: item %d of a scan of %+v is %s through the index and %s in the slot merge", i, parts, itemAt(got, i), itemAt(want, i))
		}
	}
	c.count(n.Self().ID, records, parts, got)
	return nil
}

func scanParts(view *raftstore.NodeView, spec scan.Spec, parts []scan.Part) (items []scan.Item, err error) {
	err = view.Use(func(cursors scan.NodeCursors) error {
		for s := scan.NewNode(spec, parts, cursors); ; {
			page, err := s.Page(scan.Bounds{Items: 100, Bytes: 1 << 20, Steps: 1000})
			if items = append(items, page.Items...); err != nil || page.Done {
				return err
			}
		}
	})
	return items, err
}

func itemAt(items []scan.Item, i int) string {
	if i >= len(items) {
		return "missing"
	}
	return fmt.Sprintf("%q at version %d", items[i].Key, items[i].Version)
}

// count adds a comparison to the report. Only what was read through the index counts.
func (c *indexChecker) count(node shardmap.NodeID, records []shardmap.Record, parts []scan.Part, items []scan.Item) {
	indexed := slices.DeleteFunc(slices.Clone(parts), func(p scan.Part) bool { return !p.Indexed })
	isIndexed := func(slot shardmap.Slot) bool {
		return slices.ContainsFunc(indexed, func(p scan.Part) bool { return p.Slots.Contains(slot) })
	}
	c.report.Scans += min(len(indexed), 1)
	c.report.Uncovered += len(parts) - len(indexed)
	for _, item := range items {
		if isIndexed(shardmap.SlotOf(item.Key)) {
			c.report.Keys++
			c.report.Expiring += int(min(item.Expires, 1))
		}
	}
	for _, rec := range records {
		if member, here := rec.On(node); here && isIndexed(rec.Arc.From) {
			at := residence{node, rec.Shard}
			if earlier := c.last[at]; earlier != 0 && earlier != member.ID {
				c.report.Returned++
			}
			c.last[at] = member.ID
		}
	}
}
