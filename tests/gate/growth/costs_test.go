package growth

import (
	"flag"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

var (
	costNodes     = flag.String("growth.costs", "4", "cluster sizes at which to count the work per operation")
	ratePerNode   = flag.Float64("growth.rate", 10000, "operations per second and node of the heavy load; the light one is a tenth")
	opsPerNode    = flag.Int("growth.ops", 250, "puts, and then gets, that are counted per node under the heavy load")
	shardsPerNode = flag.Int("growth.shards", 0, "shards per node when counting the work per operation; 0 is the default of a new cluster")
)

const (
	// Larger clusters are compared with one of baseNodes, if they consist of whole copysets.
	baseNodes = 3
	maxGrowth = 1.15
	// idlePeriod is a multiple of the intervals of the nodes' frequent background tasks.
	idlePeriod = 20 * time.Second
)

// cost is one row of the table.
type cost struct {
	name string
	spread
	bounded bool // by maxGrowth
}

func TestCostPerOperationDoesNotGrowWithTheCluster(t *testing.T) {
	var sizes []int
	costs := make(map[int][]cost)
	for field := range strings.SplitSeq(*costNodes, ",") {
		nodes, err := strconv.Atoi(field)
		if err != nil {
			t.Fatalf("-growth.costs: %v", err)
		}
		sizes = append(sizes, nodes)
		withCluster(t, nodes, nodes**shardsPerNode, openRedisPorts, func(c *cluster) { costs[nodes] = c.measureCosts() })
	}
	t.Logf("mean (busiest node); rates are per node, and values have %d bytes\n%s", valueBytes, table(sizes, costs))
	for _, nodes := range sizes {
		for i, base := range costs[baseNodes] {
			if got := costs[nodes][i]; nodes%baseNodes == 0 && got.bounded && got.mean > maxGrowth*base.mean {
				t.Errorf("%s: %d nodes need %.2f times as many as %d, want at most %.2f", got.name, nodes, got.mean/base.mean, baseNodes, maxGrowth)
			}
		}
	}
}

// measureCosts counts the work of an idle cluster, and of two loads. The heavy load keeps the disks
// busy, so that operations share entries and syncs. Under the light one they share little.
func (c *cluster) measureCosts() []cost {
	c.settle(idlePeriod)
	held, idle := c.holdings(), c.count(func() { time.Sleep(idlePeriod) })
	l, warmUp := c.newLoad(), 100*len(c.Servers)
	rate := *ratePerNode * float64(len(c.Servers))
	l.get(rate, l.put(rate, upTo(warmUp))) // the clients connect and find the leaders
	return slices.Concat([]cost{
		{"shards led per node", spreadOf(held, func(h holding) int { return h.leaders }), false},
		{"replicas per node", spreadOf(held, func(h holding) int { return h.replicas }), false},
		{"peers per node", spreadOf(c.Servers, peersOf), false},
		{"idle: syncs per second", spreadOf(idle, syncs).per(idlePeriod.Seconds()), false},
		{"idle: peer bytes per second", spreadOf(idle, peerBytes).per(idlePeriod.Seconds()), false},
	}, c.measureLoad(l, *ratePerNode, *opsPerNode), c.measureLoad(l, *ratePerNode/10, *opsPerNode/5), c.measureRequests())
}

// measureLoad counts the work of puts, and then of gets of the same keys. The rate and the operations
// are per node. The busiest node's work is divided by the same number, so it includes any imbalance.
func (c *cluster) measureLoad(l *load, rate float64, ops int) []cost {
	nodes := len(c.Servers)
	var keys []string
	puts := c.count(func() { keys = l.put(rate*float64(nodes), upTo(ops*nodes)) })
	time.Sleep(100 * time.Millisecond) // followers finish the puts
	gets := c.count(func() { l.get(rate*float64(nodes), keys) })

	// A counter that misses work would pass every comparison.
	perOperation := func(name string, done []work, quantity func(work) uint64, least float64) cost {
		got := cost{fmt.Sprintf("%.0f/s: %s", rate, name), spreadOf(done, quantity).per(float64(ops)), true}
		if got.mean <= least {
			c.t.Errorf("%s: counted %v, but it must be more than %v", got.name, got.mean, least)
		}
		return got
	}
	return []cost{
		perOperation("keys served per put", puts, func(w work) uint64 { return w.served }, 0.99),
		perOperation("entries per put", puts, func(w work) uint64 { return w.entries }, 0),
		perOperation("syncs per put", puts, syncs, 0),
		perOperation("peer bytes per put", puts, peerBytes, 2*valueBytes),
		perOperation("confirmations per get", gets, func(w work) uint64 { return w.confirmations }, 0),
		perOperation("peer bytes per get", gets, peerBytes, 0),
	}
}

func syncs(w work) uint64     { return w.syncs }
func peerBytes(w work) uint64 { return w.peerBytes }

// peersOf returns how many other nodes have a replica of one of a node's shards.
func peersOf(s *nodetest.Server) int {
	nodes := map[shardmap.NodeID]bool{s.Node().Self().ID: true}
	for _, g := range s.Node().Store().Groups() {
		for _, r := range g.Record().Replicas {
			nodes[r.Node] = true
		}
	}
	return len(nodes) - 1
}

func table(sizes []int, costs map[int][]cost) string {
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	fmt.Fprint(w, "nodes")
	for _, nodes := range sizes {
		fmt.Fprint(w, "\t", nodes)
	}
	for i, row := range costs[sizes[0]] {
		fmt.Fprint(w, "\n", row.name)
		for _, nodes := range sizes {
			fmt.Fprint(w, "\t", costs[nodes][i].spread)
		}
	}
	_ = w.Flush() // a strings.Builder never fails
	return b.String()
}
