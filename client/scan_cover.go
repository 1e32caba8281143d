package client

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/ringfort/ringfort/client/internal/health"
	"github.com/ringfort/ringfort/shardmap"
)

// This file chooses the nodes that a scan reads from.

const (
	// maxCovers bounds how many equivalent choices of nodes a client keeps and uses in turn.
	maxCovers = 9
	// maxParallel bounds the nodes of a parallel scan. All their streams must be able to stay open.
	maxParallel = 16
)

// share is the slots that a scan reads from one node. If node is nil, no node was eligible, and
// slots is one range that follows one route.
type share struct {
	node  *conn
	slots []shardmap.Arc // in ascending order; never changed
}

// layout is an immutable view of all routes. It is dropped when any route changes.
type layout struct {
	spans []routeSpan
	// covers returns the best known ways to read all slots if every node is healthy.
	covers func() [][]share
}

func (t *topology) currentLayout() *layout {
	if l := t.layout.Load(); l != nil {
		return l
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if l := t.layout.Load(); l != nil {
		return l
	}
	l := &layout{spans: *t.slots.Load()}
	costs := t.drawCostsLocked()
	l.covers = sync.OnceValue(func() [][]share { return balancedCovers(l.spans, costs) })
	t.layout.Store(l)
	return l
}

// drawCostsLocked returns costs that differ slightly, so that clients spread. They differ least within a
// zone, so that a cover stays in one zone if it can, and Nearest finds one that is near.
func (t *topology) drawCostsLocked() map[*conn]float64 {
	draw := func() float64 { return float64(t.client.random.below(1<<20)) / (1 << 20) }
	costs, ofZone := make(map[*conn]float64), make(map[string]float64)
	for _, node := range t.current.Nodes() {
		if node.Zone == "" || ofZone[node.Zone] == 0 {
			ofZone[node.Zone] = 1 + draw()/10
		}
		costs[t.nodes[node.ID]] = ofZone[node.Zone] + draw()/1e9
	}
	return costs
}

// within returns the parts of the spans that lie in the slots.
func (l *layout) within(slots []shardmap.Arc) (parts []routeSpan) {
	spans := l.spans
	for _, arc := range slots {
		for arc.From < arc.To {
			for spans[0].arc.To <= arc.From {
				spans = spans[1:]
			}
			to := min(arc.To, spans[0].arc.To)
			parts = append(parts, routeSpan{shardmap.Arc{From: arc.From, To: to}, spans[0].route})
			arc.From = to
		}
	}
	return parts
}

// balancedCovers returns small covers that together load the nodes evenly. A node becomes more expensive
// with each cover that has it, because the busiest node limits the rate of scans.
func balancedCovers(spans []routeSpan, costs map[*conn]float64) (covers [][]share) {
	fewest := len(spans)
	for range min(len(costs), maxCovers) {
		shares := cover(spans, costs, func(*route, *conn) bool { return true })
		for _, sh := range shares {
			costs[sh.node] *= 2
		}
		covers, fewest = append(covers, shares), min(fewest, len(shares))
	}
	return slices.DeleteFunc(covers, func(shares []share) bool { return len(shares) > fewest+fewest/3 })
}

// cover divides the spans among few nodes: it always takes the node that is eligible for most of the
// remaining slots, relative to its cost if there are costs. Shares without a node come last.
func cover(spans []routeSpan, costs map[*conn]float64, eligible func(*route, *conn) bool) (shares []share) {
	rest := slices.Clone(spans)
	for len(rest) > 0 {
		n := widest(rest, costs, eligible)
		if n == nil {
			break
		}
		sh := share{node: n}
		rest = slices.DeleteFunc(rest, func(span routeSpan) bool {
			held := slices.Contains(span.route.replicas(), n) && eligible(span.route, n)
			if held {
				sh.slots = appendArc(sh.slots, span.arc)
			}
			return held
		})
		if len(sh.slots) > 0 { // The node may have failed or lost its leadership since it was chosen.
			shares = append(shares, sh)
		}
	}
	for _, span := range rest {
		shares = append(shares, share{slots: []shardmap.Arc{span.arc}})
	}
	return shares
}

// widest returns the node that is eligible for the most slots, or nil. Among equals it prefers one
// that is connected.
func widest(spans []routeSpan, costs map[*conn]float64, eligible func(*route, *conn) bool) (best *conn) {
	held := make(map[*conn]float64)
	for _, span := range spans {
		for _, n := range span.route.replicas() {
			if !eligible(span.route, n) {
				continue
			}
			held[n] += float64(span.arc.Len()) / max(1, costs[n])
			if held[n] > held[best] || held[n] == held[best] && n.inPhase(phaseReady) {
				best = n
			}
		}
	}
	return best
}

// coverSlots divides slots among the fewest nodes that are expected to answer, leaving out those
// that were tried.
func (t *topology) coverSlots(slots []shardmap.Arc, prefer replicas, tried []*conn) []share {
	l, now := t.currentLayout(), t.client.now()
	if slotCount(slots) == shardmap.Slots && len(tried) == 0 && prefer != replicaFollower {
		if shares := t.nextCover(l.covers(), prefer, now); shares != nil {
			return shares
		}
	}
	usable := func(r *route, n *conn) bool {
		return n.healthy(now) && !slices.Contains(tried, n) && (prefer != replicaFollower || n != r.likelyLeader())
	}
	spans := l.within(slots)
	shares := cover(spans, nil, func(r *route, n *conn) bool { return usable(r, n) && n.grade(now) == health.Good })
	if shares[len(shares)-1].node == nil {
		shares = cover(spans, nil, usable)
	}
	return shares
}

// coverByLeaders divides slots among their leaders, if those are few, known and expected to answer.
func (t *topology) coverByLeaders(slots []shardmap.Arc) []share {
	now := t.client.now()
	shares := cover(t.currentLayout().within(slots), nil, func(r *route, n *conn) bool {
		return n == r.likelyLeader() && n.grade(now) == health.Good
	})
	if len(shares) > maxParallel || shares[len(shares)-1].node == nil {
		return t.coverSlots(slots, replicaLeader, nil)
	}
	return shares
}

// nextCover takes the covers in turn and returns one whose nodes are all connected and healthy, or
// nil. It never waits for a connection, but starts one for later scans if they are frequent
// enough to keep the connections of all covers in use.
func (t *topology) nextCover(covers [][]share, prefer replicas, now instant) (best []share) {
	turn, previous := t.scans.Add(1), instant(t.lastScan.Swap(int64(now)))
	frequent := turn > 1 && now-previous < idleConnTimeout/maxCovers
	for i := range uint64(len(covers)) {
		shares, healthy := covers[(turn+i)%uint64(len(covers))], true
		for _, sh := range shares {
			n := sh.node
			if n != nil && n.inPhase(phaseIdle) && frequent {
				n.start()
			}
			healthy = healthy && n != nil && n.inPhase(phaseReady) && n.grade(now) == health.Good
		}
		switch {
		case !healthy:
		case prefer != replicaNearest:
			return shares
		case best == nil || slowest(shares) < slowest(best):
			best = shares
		}
	}
	return best
}

// slowest returns the highest read latency among the nodes. Only reads of keys measure that.
func slowest(shares []share) (latency time.Duration) {
	for _, sh := range shares {
		latency = max(latency, cmp.Or(sh.node.health.ReadLatency(), sh.node.health.RoundTrip()))
	}
	return latency
}

// appendArc appends a range of higher slots, or extends the last range by it.
func appendArc(arcs []shardmap.Arc, arc shardmap.Arc) []shardmap.Arc {
	if n := len(arcs); n > 0 && arcs[n-1].To == arc.From {
		arcs[n-1].To = arc.To
		return arcs
	}
	return append(arcs, arc)
}

func slotCount(arcs []shardmap.Arc) (n int) {
	for _, arc := range arcs {
		n += arc.Len()
	}
	return n
}
