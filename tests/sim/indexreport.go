package sim

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ringfort/ringfort/raftstore/state/scan"
	"github.com/ringfort/ringfort/shardmap"
)

// IndexReport counts the comparisons of indexed scans with the slot merge, by their circumstances.
type IndexReport map[circumstance]int

type circumstance string

const (
	indexedScans circumstance = "scans"      // read at least one part through the index
	indexedKeys  circumstance = "keys"       // that were returned from such parts
	expiringKeys circumstance = "with a TTL" // those of the keys that had one

	partlyIndexed circumstance = "partly indexed"
	amidLocks     circumstance = "amid transactions" // which held keys of indexed parts
	acrossGaps    circumstance = "across gaps"       // skipped a run of deleted keys that an earlier scan had found

	// Each of these is the first comparison in which the index covered the whole node again.
	afterCrash    circumstance = "after a crash"
	afterSnapshot circumstance = "after a snapshot"
	afterUpgrade  circumstance = "after the upgrade"

	// Each of these is the first comparison of one indexed replica.
	afterReturn circumstance = "after a return" // to a node that had an earlier replica of the shard
	afterSplit  circumstance = "after a split"
	afterMerge  circumstance = "after a merge"

	beforeUpgrade circumstance = "before the upgrade" // nothing is indexed
	duringUpgrade circumstance = "during its build"   // the node's first index was incomplete
)

var circumstances = []circumstance{indexedScans, indexedKeys, expiringKeys, partlyIndexed, amidLocks, acrossGaps,
	afterCrash, afterSnapshot, afterReturn, afterSplit, afterMerge, beforeUpgrade, duringUpgrade, afterUpgrade}

func (r IndexReport) String() string {
	var counts []string
	for _, c := range circumstances {
		counts = append(counts, fmt.Sprintf("%d %s", r[c], c))
	}
	return strings.Join(counts, ", ")
}

// complete reports whether every circumstance has occurred.
func (r IndexReport) complete() bool {
	return !slices.ContainsFunc(circumstances, func(c circumstance) bool { return r[c] == 0 })
}

func (r IndexReport) countIf(c circumstance, occurred bool) {
	if occurred {
		r[c]++
	}
}

// comparison is a view of a node in which both scans have returned the same items.
type comparison struct {
	past    nodePast // read before the view was opened
	node    shardmap.NodeID
	records []shardmap.Record
	parts   []scan.Part
	whole   bool // no replica was refused
	locked  map[string]bool
	items   []scan.Item
}

// nodePast is what has happened to a node so far.
type nodePast struct {
	crashes, snapshots int
	old                bool // its index is withheld until the upgrade
}

// indexTally finds the circumstances of one node's comparisons.
type indexTally struct {
	past     nodePast                             // when the index last covered the whole node
	replicas map[shardmap.ShardID]shardmap.Record // when each was last compared
}

// count adds a comparison to a report. Only what was read through the index counts.
func (t *indexTally) count(r IndexReport, c *comparison) {
	indexed := slices.DeleteFunc(slices.Clone(c.parts), func(p scan.Part) bool { return !p.Indexed })
	if len(indexed) == 0 {
		r.countIf(beforeUpgrade, c.past.old && len(c.items) > 0)
		return
	}
	r[indexedScans]++
	locks := false
	for _, item := range c.items {
		slot := shardmap.SlotOf(item.Key)
		if slices.ContainsFunc(indexed, func(p scan.Part) bool { return p.Slots.Contains(slot) }) {
			r[indexedKeys]++
			r.countIf(expiringKeys, item.Expires != 0)
			locks = locks || c.locked[string(item.Key)]
		}
	}
	r.countIf(amidLocks, locks)
	if len(indexed) < len(c.parts) {
		r[partlyIndexed]++
		r.countIf(duringUpgrade, t.past.old)
	} else if c.whole {
		t.countChanges(r, c)
	}
}

// countChanges counts what has happened since the index last covered the whole node.
func (t *indexTally) countChanges(r IndexReport, c *comparison) {
	r.countIf(afterCrash, c.past.crashes > t.past.crashes)
	r.countIf(afterSnapshot, c.past.snapshots > t.past.snapshots)
	r.countIf(afterUpgrade, t.past.old && !c.past.old)
	t.past = c.past
	for _, rec := range c.records {
		now, here := rec.On(c.node)
		if !here {
			continue
		}
		if last, seen := t.replicas[rec.Shard]; seen {
			earlier, _ := last.On(c.node)
			r.countIf(afterReturn, earlier.ID != now.ID)
			r.countIf(afterSplit, rec.Arc.Len() < last.Arc.Len())
			r.countIf(afterMerge, rec.Arc.Len() > last.Arc.Len())
		}
		t.replicas[rec.Shard] = rec
	}
}
