package headroom

import (
	"maps"
	"math"
	"time"

	"github.com/ringfort/ringfort/internal/bulk"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// MaxSpeedup makes the default rate 2 GiB per second, which is more than two transfers can build.
	MaxSpeedup = 32
	// wholeLoss is the part of their rate that clients lose to a repair, on average.
	wholeLoss = 0.2
	// firstLoss is what they may lose beyond the baseline at the default rate, so that the rate can rise.
	firstLoss = 0.03
	// gain lets the rate rise from the default to its maximum in about five seconds, and fall to a fifth
	// in one window.
	gain = 2
)

// Report is the state of a node at the end of a window.
type Report struct {
	Reads, Writes bulk.Served
	// Strained says that the node has nothing to spare, whatever its clients see.
	Strained bool
}

// Governor holds what a sender has learned during its current repairs. The zero value is ready for use.
type Governor struct {
	nodes    map[shardmap.NodeID]*node
	window   Window // the current one
	began    time.Time
	speedup  float64 // in the current window
	approved float64 // likewise, unless that is calm
}

// node has a separate limit for each signal. The largest of many noisy losses would always be too high.
type node struct {
	last          *Report // nil if it did not answer
	responsive    limit
	reads, writes clients
}

// Next takes the reports at the beginning of a window, and returns by how much repairs may multiply the
// default rate in it. A node that has not answered in time has a nil report.
func (g *Governor) Next(w Window, now time.Time, reports map[shardmap.NodeID]*Report) float64 {
	if g.nodes == nil {
		*g = Governor{nodes: make(map[shardmap.NodeID]*node), speedup: 1, approved: 1}
	}
	past := period{
		length:   now.Sub(g.began),
		speedup:  g.speedup,
		baseline: g.window.measuresBaseline() && w == g.window+1,
		calm:     g.window.Calm(),
	}
	maps.DeleteFunc(g.nodes, func(id shardmap.NodeID, _ *node) bool {
		_, asked := reports[id]
		return !asked
	})
	lowest := limit(MaxSpeedup)
	for id, report := range reports {
		n := g.nodes[id]
		if n == nil {
			n = newNode(limit(g.approved))
			g.nodes[id] = n
		}
		lowest = min(lowest, n.observe(past, report))
	}
	g.window = w
	g.began = now
	g.approved = float64(lowest)
	g.speedup = g.approved
	if w.Calm() {
		g.speedup = 1
	}
	return g.speedup
}

// period describes the window that has just ended.
type period struct {
	length         time.Duration
	speedup        float64
	calm, baseline bool
}

func newNode(start limit) *node {
	unknown := clients{byLatency: start, byRate: start}
	return &node{responsive: start, reads: unknown, writes: unknown}
}

// observe returns the speedup that the node allows.
func (n *node) observe(past period, report *Report) limit {
	last := n.last
	n.last = report
	switch {
	case report == nil || report.Strained:
		n.responsive.adjust(1)
	case last != nil && report.follows(last):
		if !past.calm {
			n.responsive.adjust(0)
		}
		n.reads.observe(past, report.Reads.Since(last.Reads))
		n.writes.observe(past, report.Writes.Since(last.Writes))
	}
	return min(n.responsive, n.reads.limit(), n.writes.limit())
}

// follows reports false if the node has evidently restarted.
func (r *Report) follows(last *Report) bool {
	return r.Reads.Count >= last.Reads.Count && r.Writes.Count >= last.Writes.Count
}

// limit is the speedup that one signal allows. It settles where the mean loss is the tolerated one.
type limit float64

func (l *limit) adjust(loss float64) {
	// The baseline already includes the harm of the default rate, which is taken to be in proportion to the rate.
	tolerated := wholeLoss - (wholeLoss-firstLoss)/float64(*l)
	loss = max(loss, -wholeLoss) // one lucky window must not cause a leap
	*l = min(max(*l*limit(math.Exp(gain*(tolerated-loss))), 1), MaxSpeedup)
}
