package costs

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/state/scan"
	"github.com/ringfort/ringfort/shardmap"
)

const liveKeys = 10

// The deleted keys are all under jobs/, among its live ones.
var places = []struct{ deletes, prefix string }{{"after", "config/"}, {"before", "zone/"}, {"inside", "jobs/"}}

// rangeReads each return how many keys they have found, which must be liveKeys.
var rangeReads = []struct {
	name string
	read func(c *cluster, prefix string) int
}{
	{"scan", scanWith()},
	{"reverse scan", scanWith(client.Reverse())},
	{"consistent scan", scanWith(client.Consistent())},
	{"scan by slot", scanWith(client.BySlot())},
	{"reverse scan by slot", scanWith(client.BySlot(), client.Reverse())},
	{"count", func(c *cluster, prefix string) int {
		n, err := c.app.Count(c.t.Context(), client.Prefix(prefix))
		c.check(err)
		return int(n)
	}},
	{"listing", func(c *cluster, prefix string) int { return length(c, c.app.List(c.t.Context(), prefix, "/")) }},
	{"pass over each shard", func(c *cluster, prefix string) int { return c.passShards(prefix, false) }},
	{"reverse pass over each shard", func(c *cluster, prefix string) int { return c.passShards(prefix, true) }},
	{"merge of slots", (*cluster).mergeSlots},
	{"range check", func(c *cluster, prefix string) (found int) {
		for i := range liveKeys {
			empty := client.Empty(client.Prefix(fmt.Sprintf("%s%d/", prefix, i)))
			result, err := c.app.Txn().If(empty).Then(client.OpDelete(prefix)).Commit(c.t.Context(), client.CrossSlot())
			c.check(err)
			if !result.Succeeded {
				found++
			}
		}
		return found
	}},
	{"range delete", func(c *cluster, prefix string) int {
		for i := range liveKeys {
			deleted, err := c.app.DeleteRange(c.t.Context(), client.Prefix(fmt.Sprintf("%s%d/0", prefix, i)), nil)
			c.check(err)
			if deleted != 0 {
				return -1
			}
		}
		return liveKeys
	}},
}

func scanWith(opts ...client.ScanOption) func(*cluster, string) int {
	return func(c *cluster, prefix string) int {
		return length(c, c.app.Scan(c.t.Context(), client.Prefix(prefix), opts...))
	}
}

var onePage = scan.Bounds{Items: 100, Bytes: 1 << 20, Steps: 1 << 20}

// passShards reads slot after slot, as a delete job or a long scan by slot does.
func (c *cluster) passShards(prefix string, reverse bool) (found int) {
	from, to := client.Prefix(prefix).Bounds()
	for _, g := range c.Servers[0].Node().Store().Groups() {
		if g.Shard() == shardmap.SystemShard {
			continue
		}
		view, err := g.View(c.t.Context(), replica.ReadSpec{})
		c.check(err)
		defer view.Close()
		c.check(view.Use(func(at scan.Cursor) error {
			spec := scan.Spec{Shard: g.Shard(), Slots: view.Record.Arc, From: []byte(from), To: []byte(to), Reverse: reverse}
			page, err := scan.New(spec, at).Page(onePage)
			found += len(page.Items)
			return err
		}))
	}
	return found
}

// mergeSlots scans as a node does that has not indexed its keys yet.
func (c *cluster) mergeSlots(prefix string) int {
	from, to := client.Prefix(prefix).Bounds()
	view, err := c.Servers[0].Node().Store().Scans().NodeView(c.t.Context(), &replica.NodeReadSpec{
		ReadSpec: replica.ReadSpec{Range: new(replica.KeyRange)}, Slots: []shardmap.Arc{{To: shardmap.Slots}},
	}, func(*shardmap.Record) bool { return true })
	c.check(err)
	defer view.Close()
	parts := slices.Clone(view.Info().Parts)
	for i := range parts {
		parts[i].Indexed = false
	}
	var page scan.Page
	c.check(view.Use(func(at scan.NodeCursors) (err error) {
		spec := scan.Spec{From: []byte(from), To: []byte(to), Limit: 100}
		page, err = scan.NewNode(spec, parts, at).Page(onePage)
		return err
	}))
	return len(page.Items)
}

// putLiveKeys gives each place the keys 0/1, 1/1 and so on.
func (c *cluster) putLiveKeys(tag string) {
	for _, place := range places {
		var keys []string
		for i := range liveKeys {
			keys = append(keys, fmt.Sprintf("%s%s%d/1", tag, place.prefix, i))
		}
		c.put(keys)
	}
}

// churn puts and deletes keys on both sides of each live key under jobs/.
func (c *cluster) churn(tag string, count int) {
	const batch = 1000
	for first := 0; first < count; first += batch {
		var keys []string
		for i := first; i < first+batch; i++ {
			keys = append(keys, fmt.Sprintf("%sjobs/%d/%d%07d", tag, i%liveKeys, i/liveKeys%2*2, i))
		}
		c.put(keys)
		c.delete(keys)
	}
}

// eachTag runs a test without a hash tag and with one.
func eachTag(t *testing.T, test func(t *testing.T, tag string)) {
	for _, kind := range []struct{ name, tag string }{{"no tag", ""}, {"tag", "{app}/"}} {
		t.Run(kind.name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { test(t, kind.tag) }) })
	}
}

// readCost is the work of a read, and of its repetition.
type readCost struct {
	name            string
	first, repeated uint64
}

func (c *cluster) readCosts(tag string) (costs []readCost) {
	for _, place := range places {
		for _, r := range rangeReads {
			name := fmt.Sprintf("%s, deletes %s", r.name, place.deletes)
			read := func() {
				if found := r.read(c, tag+place.prefix); found != liveKeys {
					c.t.Fatalf("%s: found %d keys", name, found)
				}
			}
			costs = append(costs, readCost{name, c.cost(read), c.cost(read)})
		}
	}
	return costs
}

func TestARepeatedScanCostsOnlyItsLiveKeys(t *testing.T) {
	deletes := testtier.Pick(t, 10_000, 10_000, 1_000_000)
	eachTag(t, func(t *testing.T, tag string) {
		c := newCluster(t, 1)
		c.putLiveKeys(tag)
		young := c.readCosts(tag)
		c.churn(tag, deletes)
		var passed uint64
		for _, when := range []string{"at once", "after a flush"} {
			for i, aged := range c.readCosts(tag) {
				passed += aged.first
				t.Logf("%s, %s: %d when new, %d at first, %d when repeated", when, aged.name, young[i].repeated, aged.first, aged.repeated)
				if aged.repeated > 3*young[i].repeated {
					t.Errorf("%s, %s: it costs more than three times as much as in a new cluster", when, aged.name)
				}
			}
			c.flush()
		}
		if passed < uint64(deletes) {
			t.Errorf("the reads have passed only %d records, so the tombstones are gone", passed)
		}
	})
}

// A scan by key meets no deleted key outside of its range, so it needs no gap for them.
func TestAFirstScanPassesNoDeletedNeighbors(t *testing.T) {
	eachTag(t, func(t *testing.T, tag string) {
		c := newCluster(t, 1)
		c.putLiveKeys(tag)
		c.churn(tag, 2000)
		for _, prefix := range []string{"config/", "zone/"} {
			for _, read := range []func(*cluster, string) int{scanWith(), scanWith(client.Reverse())} {
				if cost := c.cost(func() { read(c, tag+prefix) }); cost > 5*liveKeys {
					t.Errorf("the first scan of %s costs %d", prefix, cost)
				}
			}
		}
	})
}

// A snapshot shows the keys that later scans have found deleted, and remembers its own gaps.
func TestGP1_ASnapshotHasItsOwnGaps(t *testing.T) {
	eachTag(t, func(t *testing.T, tag string) {
		c, jobs := newCluster(t, 1), client.Prefix(tag+"jobs/")
		c.putLiveKeys(tag)
		c.churn(tag, 2000)
		snapshot, err := c.app.Snapshot(t.Context(), jobs)
		c.check(err)
		defer snapshot.Close()
		read := func() {
			if found := length(c, snapshot.Scan(t.Context(), jobs)); found != liveKeys {
				t.Errorf("the snapshot shows %d keys", found)
			}
		}
		_, err = c.app.DeleteRange(t.Context(), jobs, nil)
		c.check(err)
		if found := length(c, c.app.Scan(t.Context(), jobs)); found != 0 {
			t.Errorf("%d keys are left", found)
		}
		read()
		if cost := c.cost(read); cost > 10*liveKeys {
			t.Errorf("a repeated scan of the snapshot costs %d", cost)
		}
	})
}
