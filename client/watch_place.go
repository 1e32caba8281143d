package client

import (
	"math"
	"slices"
	"time"

	"github.com/ringfort/ringfort/internal/backoff"
	"github.com/ringfort/ringfort/internal/kverr"
)

// watchBackoff spaces out the rounds over the replicas of a shard.
var watchBackoff = backoff.Policy{First: callBackoff.First, Longest: 500 * time.Millisecond}

// place finds nodes for the shards of a watch, and runs until none of them has an outage.
func (w *watch) place(changed <-chan struct{}) {
	timer := time.NewTimer(watchUnreachableTimeout)
	defer timer.Stop()
	for {
		p, ok := w.plan()
		if !ok {
			return
		}
		if len(p.requests) > 0 {
			w.ask(p.choose(w))
			continue
		}
		timer.Reset(p.next - w.client.now())
		select {
		case <-changed:
		case <-timer.C:
		case <-w.ctx.Done():
		case <-w.client.closing:
		}
	}
}

// placement is the result of one look at all outages of a watch.
type placement struct {
	now      instant
	next     instant       // when to look again
	backoff  time.Duration // drawn once, so that shards which fail together are retried together
	requests []placeRequest
}

// placeRequest is a shard watch that wants a node now, and the nodes that it would accept.
type placeRequest struct {
	shard *shardWatch
	nodes []*conn
}

// plan returns false when there is nothing more to place.
func (w *watch) plan() (p placement, ok bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if err := w.interrupted(); err != nil {
		w.stopLocked(err)
	} else if cause := w.client.topology.wrongCluster(); cause != nil {
		w.stopLocked(&Error{Op: verbWatch.String(), Kind: ErrWrongCluster, Err: cause})
	}
	p.now, p.next = w.client.now(), math.MaxInt64
	for i := 0; i < len(w.shards) && !w.stopped; i++ { // the slice grows as shards are split
		t := w.shards[i]
		if t.outage != nil && t.leg == nil {
			p.consider(t)
		}
		if t.outage != nil {
			p.next = min(p.next, t.checkOutage(p.now))
		}
	}
	if w.stopped || w.outages == 0 {
		w.placer = nil
		return p, false
	}
	return p, true
}

// consider decides the next step of a shard watch that has no leg.
func (p *placement) consider(t *shardWatch) {
	o := t.outage
	if o.due > p.now {
		p.next = min(p.next, o.due)
		return
	}
	if t.reroute(); t.incomplete {
		t.startReset()
	} else if nodes := t.candidates(); len(nodes) > 0 {
		p.requests = append(p.requests, placeRequest{t, nodes})
	} else if t.isCompacted(p.now) {
		t.handleCompacted(p)
	} else {
		p.endRound(t)
	}
}

// reroute limits the shard watch to the slots of one route. A new route begins a new round.
func (t *shardWatch) reroute() {
	topology, o := &t.watch.client.topology, t.outage
	r := topology.lookup(t.arc.From)
	if r == o.route && r == topology.lookup(t.arc.To-1) {
		return
	}
	t.split(topology.routeEnd(t.arc))
	if o.route != nil && r != nil && r.record.Shard != o.route.record.Shard {
		o.compacted = nil
	}
	if o.route != nil {
		o.tried = nil
	}
	o.route = r
}

// candidates returns the nodes that may be asked in this round. Without a route, that is any node,
// since it tells the client the shard map.
func (t *shardWatch) candidates() []*conn {
	o, nodes := t.outage, *t.watch.client.topology.all.Load()
	if o.route != nil {
		nodes = o.route.conns
	}
	nodes = slices.DeleteFunc(slices.Clone(nodes), func(n *conn) bool {
		return !n.open() || o.avoids(n) || slices.Contains(o.tried, n) || slices.Contains(o.compacted, n)
	})
	if o.route == nil || len(nodes) < 2 {
		return nodes
	}
	switch leader := o.route.likelyLeader(); {
	case t.watch.replicas == replicaFollower:
		return slices.DeleteFunc(nodes, func(n *conn) bool { return n == leader })
	case t.watch.replicas == replicaLeader && slices.Contains(nodes, leader) && leader.healthy(t.watch.client.now()):
		return []*conn{leader} // a follower learns of a commit only with the next append
	}
	return nodes
}

// avoids reports whether a healthy replica is a better bet than n, even if it has just refused.
func (o *outage) avoids(n *conn) bool {
	return !acceptable(n.grade(n.client.now()), o.rounds) && n.replaceable(o.route.replicas())
}

// isCompacted reports whether no replica has the changes after the position. It waits a while for
// those that cannot be reached, unless the caller accepts a Reset or has no position to lose yet.
func (t *shardWatch) isCompacted(now instant) bool {
	o := t.outage
	mayWait := !t.watch.resync && t.watch.probe == nil && now < o.since+historyWait
	return len(o.compacted) > 0 && !slices.ContainsFunc(o.route.replicas(), func(n *conn) bool {
		reachable := n.open() && !slices.Contains(o.unreached, n)
		return (reachable || mayWait) && !slices.Contains(o.compacted, n)
	})
}

func (t *shardWatch) handleCompacted(p *placement) {
	switch w := t.watch; {
	case !w.resync:
		o := t.outage
		o.node, o.cause, o.noNode = o.compacted[len(o.compacted)-1], o.gap, false
		t.failCompacted()
	case t.positioned:
		t.startReset()
	default: // a watch from now has lost nothing
		t.outage.compacted = nil
		p.endRound(t)
	}
}

// endRound schedules the next round. The first two follow each other at once.
func (p *placement) endRound(t *shardWatch) {
	c, o := t.watch.client, t.outage
	if p.backoff == 0 {
		p.backoff = watchBackoff.Jittered(o.rounds+1, c.random.below)
	}
	if o.noNode = len(o.tried) == 0; o.noNode {
		// The replicas may have moved, and only a connected node would say so.
		if n := c.topology.pickAny(&call{nextReplica: o.rounds}, p.now); n != nil {
			n.start()
		}
	}
	c.topology.refreshMapAfter(o.cause)
	if o.due = p.now + min(o.pause, watchUnreachableTimeout); o.rounds > 0 {
		o.due = max(o.due, p.now+p.backoff)
	}
	o.tried, o.unreached, o.pause = nil, nil, 0
	o.rounds++
	p.next = min(p.next, o.due)
}

// choose returns the node that can serve the most of the waiting shards, and those shards.
func (p *placement) choose(w *watch) (*conn, []*shardWatch) {
	var nodes []*conn
	served := make(map[*conn][]*shardWatch)
	for _, r := range p.requests {
		for _, n := range r.nodes {
			if served[n] = append(served[n], r.shard); len(served[n]) == 1 {
				nodes = append(nodes, n)
			}
		}
	}
	all := *w.client.topology.all.Load() // in another order for each client, so that they spread
	merits := func(n *conn) []int {
		return []int{rank(n.usable(p.now)), rank(n.healthy(p.now)), len(served[n]), w.nearness(n), rank(n.inPhase(phaseReady)), -slices.Index(all, n)}
	}
	best := slices.MaxFunc(nodes, func(a, b *conn) int { return slices.Compare(merits(a), merits(b)) })
	return best, served[best]
}

// nearness orders nodes that serve equally many shards, if the watch has the option Nearest.
func (w *watch) nearness(n *conn) int {
	if w.replicas != replicaNearest {
		return 0
	}
	return -int(n.health.ReadLatency().Microseconds())
}

func rank(better bool) int {
	if better {
		return 1
	}
	return 0
}

// ask connects to a node and puts the shards on legs there.
func (w *watch) ask(n *conn, shards []*shardWatch) {
	service, err := n.awaitReady(w.ctx)
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.stopped {
		return
	}
	var routed []*shardWatch
	for _, t := range shards {
		switch o := t.outage; {
		case err != nil:
			o.unreached = append(o.unreached, n)
			t.fail(n, err)
		case o.avoids(n): // by its hello
			t.fail(n, n.streamTrouble())
		case o.route != nil:
			o.node, routed = n, append(routed, t)
		case w.client.topology.knows(t.arc.From): // the node has just said so
		case w.client.topology.cluster() == "":
			t.fail(n, kverr.NotInitialized)
		default:
			t.fail(n, kverr.New(kverr.Unavailable, "the node does not know which shard owns slot %d", t.arc.From))
		}
	}
	if len(routed) > 0 && !w.stopped {
		w.attachLocked(n, service, routed)
	}
}

func (w *watch) attachLocked(n *conn, service *services, shards []*shardWatch) {
	if !w.ownStreams {
		_ = w.subscribeLocked(n, service.watches, shards) // if the client is closed, the next plan sees that
		return
	}
	for _, t := range shards {
		t.openStream(n, service)
	}
}
