package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"time"

	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/state/scan"
	"github.com/ringfort/ringfort/shardmap"
)

// indexChecker scans one view of a node twice, through the key index and by merging the slots, and
// wants the same items (IX1). It looks often, because the next put of a key hides a missing entry. A third
// scan, which skips no gaps, must return them too (GP1).
type indexChecker struct {
	s       *scenario
	rng     *rand.Rand
	hurry   chan struct{} // takes one notice that the upgrade's builds have begun
	tallies []indexTally  // by server
	report  IndexReport
	differ  error // the first difference
}

func newIndexChecker(s *scenario) *indexChecker {
	c := &indexChecker{s: s, rng: rand.New(rand.NewPCG(s.plan.Seed, 0x1de8)), hurry: make(chan struct{}, 1), report: make(IndexReport)}
	for range s.plan.Nodes {
		c.tallies = append(c.tallies, indexTally{past: nodePast{old: s.plan.Upgrade > 0}, replicas: make(map[shardmap.ShardID]shardmap.Record)})
	}
	return c
}

func (c *indexChecker) run(stop <-chan struct{}) {
	for hurried := 0; c.differ == nil; hurried-- {
		pause := between(c.rng, 100*time.Millisecond, 400*time.Millisecond)
		if hurried > 0 {
			pause = buildTime / 6
		}
		select {
		case <-stop:
			return
		case <-c.hurry:
			hurried = 12
		case <-time.After(pause):
		}
		c.differ = c.compareAll()
	}
}

// finish wants every replica to become indexed once the faults are over, and compares once more.
func (c *indexChecker) finish() error {
	deadline := time.Now().Add(time.Minute)
	for _, srv := range c.s.cluster.Servers {
		for store := srv.Node().Store(); slices.ContainsFunc(store.Groups(), (*group.Group).Indexing); {
			if time.Now().After(deadline) {
				return fmt.Errorf("%s has not indexed its replicas a minute after the last fault", srv.Name)
			}
			time.Sleep(100 * time.Millisecond)
		}
	}
	before := c.report[indexedScans]
	if err := c.compareAll(); err != nil || c.report[indexedScans] > before {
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
	past := nodePast{crashes: int(c.s.crashes[srv.Index].Load()), snapshots: c.s.fails[srv.Index].Hits()[failpoint.IngestDone]}
	n := srv.Running()
	if n == nil {
		return nil
	}
	past.old = c.s.upgrader.withholdsIndex()
	var records []shardmap.Record
	view, err := n.Store().Scans().NodeView(context.Background(), &replica.NodeReadSpec{
		ReadSpec: replica.ReadSpec{Level: replica.Any, Range: new(replica.KeyRange)},
		Slots:    c.drawArcs(),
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
	got, errIndexed := scanParts(view.Use, spec, parts, len(parts)%2 == 0)
	want, errMerged := scanParts(view.Use, spec, merged, false)
	plain, errPlain := scanParts(view.UsePlain, spec, merged, false)
	jumps, errJumps := view.Jumps()
	if errors.Join(errIndexed, errMerged, errPlain, errJumps) != nil {
		return nil // likewise
	}
	if i, differ := firstDifference(want, plain); differ {
		return fmt.Errorf("GP1: item %d of a scan of %+v is %s across gaps and %s without them", i, parts, itemAt(want, i), itemAt(plain, i))
	}
	if i, differ := firstDifference(got, want); differ {
		return fmt.Errorf("IX1 or GP1: item %d of a scan of %+v is %s through the index and %s in the slot merge", i, parts, itemAt(got, i), itemAt(want, i))
	}
	c.report.countIf(acrossGaps, jumps > 0)
	c.tallies[srv.Index].count(c.report, &comparison{
		past: past, node: n.Self().ID, records: records, parts: parts, locked: spec.Locked, items: got,
		whole: !slices.ContainsFunc(view.Info().Refused, func(r replica.Refusal) bool { return r.Err != nil }),
	})
	return nil
}

// drawArcs divides all slots in two, so that a scan also uses the index for a replica that the
// builder has covered only in part.
func (c *indexChecker) drawArcs() []shardmap.Arc {
	cut := shardmap.Slot(1 + c.rng.IntN(shardmap.Slots-1))
	return []shardmap.Arc{{To: cut}, {From: cut, To: shardmap.Slots}}
}

func scanParts(use func(func(scan.NodeCursors) error) error, spec scan.Spec, parts []scan.Part, cold bool) (items []scan.Item, err error) {
	err = use(func(cursors scan.NodeCursors) error {
		if cold { // the scan looks ahead in the index
			cursors.Prefetch = func([][]byte) {}
		}
		for s := scan.NewNode(spec, parts, cursors); ; {
			page, err := s.Page(scan.Bounds{Items: 100, Bytes: 1 << 20, Steps: 1000})
			if items = append(items, page.Items...); err != nil || page.Done {
				return err
			}
		}
	})
	return items, err
}

func firstDifference(a, b []scan.Item) (i int, differ bool) {
	for i < min(len(a), len(b)) && reflect.DeepEqual(a[i], b[i]) {
		i++
	}
	return i, i < max(len(a), len(b))
}

func itemAt(items []scan.Item, i int) string {
	if i >= len(items) {
		return "missing"
	}
	return fmt.Sprintf("%q at version %d", items[i].Key, items[i].Version)
}
