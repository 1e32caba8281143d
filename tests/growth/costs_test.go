package growth

import (
	"flag"
	"fmt"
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
	ratePerNode   = flag.Float64("growth.rate", 10000, "operations per second and node")
	opsPerNode    = flag.Int("growth.ops", 500, "puts, and then gets, that are counted per node")
	shardsPerNode = flag.Int("growth.shards", 0, "shards per node when counting the work per operation; 0 is the default of a new cluster")
)

const (
	// Larger clusters are compared with one of baseNodes. In smaller ones most shards have the same
	// peers and share messages, which makes them cheaper.
	baseNodes = 12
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
		withCluster(t, nodes, nodes**shardsPerNode, nil, func(c *cluster) { costs[nodes] = c.measureCosts() })
	}
	t.Logf("%.0f operations per second and node, %d puts and gets per node, values of %d bytes; mean (busiest node)\n%s",
		*ratePerNode, *opsPerNode, valueBytes, table(sizes, costs))
	for _, nodes := range sizes {
		for i, base := range costs[baseNodes] {
			if got := costs[nodes][i]; nodes > baseNodes && got.bounded && got.mean > maxGrowth*base.mean {
				t.Errorf("%s: %d nodes need %.2f times as many as %d, want at most %.2f", got.name, nodes, got.mean/base.mean, baseNodes, maxGrowth)
			}
		}
	}
}

// measureCosts counts the work of an idle cluster, of puts, and of gets of the same keys. The busiest
// node's work is divided by the operations of an average node, so it includes any imbalance.
func (c *cluster) measureCosts() []cost {
	c.settle(idlePeriod)
	idle := c.count(func() { time.Sleep(idlePeriod) })

	nodes, perNode := len(c.Servers), float64(*opsPerNode)
	l, rate, ops := c.newLoad(), *ratePerNode*float64(nodes), *opsPerNode*nodes
	l.get(rate, l.put(rate, upTo(200*nodes))) // the clients connect and find the leaders
	var keys []string
	puts := c.count(func() { keys = l.put(rate, upTo(ops)) })
	time.Sleep(100 * time.Millisecond) // followers finish the puts
	gets := c.count(func() { l.get(rate, keys) })

	served := func(w work) uint64 { return w.served }
	syncs := func(w work) uint64 { return w.syncs }
	peerBytes := func(w work) uint64 { return w.peerBytes }
	held := c.holdings()
	costs := []cost{
		{"shards led per node", spreadOf(held, func(h holding) int { return h.leaders }), false},
		{"replicas per node", spreadOf(held, func(h holding) int { return h.replicas }), false},
		{"peers per node", spreadOf(c.Servers, peersOf), false},
		{"share of the puts", spreadOf(puts, served).per(perNode), false},
		{"entries per put", spreadOf(puts, func(w work) uint64 { return w.entries }).per(perNode), true},
		{"syncs per put", spreadOf(puts, syncs).per(perNode), true},
		{"peer bytes per put", spreadOf(puts, peerBytes).per(perNode), true},
		{"confirmations per get", spreadOf(gets, func(w work) uint64 { return w.confirmations }).per(perNode), true},
		{"peer bytes per get", spreadOf(gets, peerBytes).per(perNode), true},
		{"idle syncs per node and second", spreadOf(idle, syncs).per(idlePeriod.Seconds()), false},
		{"idle peer bytes per node and second", spreadOf(idle, peerBytes).per(idlePeriod.Seconds()), false},
	}
	// A counter that misses work would pass every comparison.
	for _, cost := range costs {
		if cost.bounded && cost.mean == 0 {
			c.t.Errorf("no %s were counted", cost.name)
		}
	}
	if got := spreadOf(puts, peerBytes).per(perNode).mean; got < 2*valueBytes {
		c.t.Errorf("%.0f peer bytes were counted per put, but two followers need its value of %d bytes", got, valueBytes)
	}
	return costs
}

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
