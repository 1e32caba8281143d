package client

import (
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client/internal/health"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// This file asks nodes for the shard map and for leaders (docs/design/control-plane.md). A node announces only that the
// layout has changed, meaning the nodes, the slot ranges or the cluster version. A client learns of
// a move from a redirect, and asks for the map if that does not help.

// refreshMapEvery is the shortest time between two requests for a map that may not exist.
const refreshMapEvery = 250 * time.Millisecond

// routeRequests is what one stream asks its node about routes. The connection's mutex guards it.
type routeRequests struct {
	mapAfter uint64 // not sent yet
	followed map[shardmap.ShardID]bool
	toFollow []shardmap.ShardID // not sent yet
}

// nextFrame returns requests that have not been sent, or nil.
func (r *routeRequests) nextFrame() *kvv1.ClientFrame {
	if r.mapAfter == 0 && len(r.toFollow) == 0 {
		return nil
	}
	frame := &kvv1.ClientFrame{WantMapAfter: r.mapAfter}
	if r.mapAfter = 0; len(r.toFollow) > 0 {
		frame.FollowShard, r.toFollow = uint64(r.toFollow[0]), r.toFollow[1:]
	}
	return frame
}

// layoutAnnounced fetches the map from this node if it is the first to announce a newer layout. If
// the map does not arrive, tendConnections asks again.
func (n *conn) layoutAnnounced(epoch uint64) {
	t := &n.client.topology
	for known := t.announced.Load(); epoch > max(known, t.epoch()); known = t.announced.Load() {
		if t.announced.CompareAndSwap(known, epoch) {
			n.requestMap()
		}
	}
}

// requestMap asks for a map that is newer than the client's.
func (n *conn) requestMap() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.routes.mapAfter = n.client.topology.epoch()
	n.wakeWriterLocked()
}

// refreshMapAfter is called when something must pause before its next attempt. It asks for a newer
// map, unless the cause shows that the route was right.
func (t *topology) refreshMapAfter(cause error) {
	if next := rules[kverr.KindOf(cause)].next; next != stepRetryLater && next != stepReport {
		t.refreshMap()
	}
}

// refreshMap asks one connected node for a newer map, and does not wait for it. The node is chosen at
// random, since any one of them may be behind.
func (t *topology) refreshMap() {
	now, due := t.client.now(), t.nextRefresh.Load()
	if now < instant(due) || !t.nextRefresh.CompareAndSwap(due, int64(now+refreshMapEvery)) {
		return
	}
	ready := t.where(func(n *conn) bool { return n.inPhase(phaseReady) && n.grade(now) < health.Suspect })
	if len(ready) > 0 {
		ready[t.client.random.below(uint64(len(ready)))].requestMap()
	}
}

// where returns the connections that meet a condition.
func (t *topology) where(condition func(*conn) bool) (conns []*conn) {
	for _, n := range *t.all.Load() {
		if condition(n) {
			conns = append(conns, n)
		}
	}
	return conns
}

// followIfSlow asks the other replicas to report a new leader for a call that has waited for some
// time. A leader that answers pings may still be cut off from its followers.
func (d *driver) followIfSlow(c *call, now instant) {
	if c.replicas != replicaLeader || now-d.began < connectTimeout {
		return
	}
	for _, n := range c.try.route.replicas() {
		if n != c.try.conn && n.inPhase(phaseReady) {
			n.follow(c.try.shard)
		}
	}
}

// followElsewhere asks the other replicas to report a new leader, and connects to them if necessary.
func (r *route) followElsewhere(leader *conn) {
	for _, n := range r.conns {
		if n != leader && n.open() {
			n.start()
			n.follow(r.record.Shard)
		}
	}
}

func (n *conn) follow(shard shardmap.ShardID) {
	n.mu.Lock()
	defer n.mu.Unlock()
	r := &n.routes
	if r.followed[shard] {
		return
	}
	if r.followed == nil {
		r.followed = make(map[shardmap.ShardID]bool)
	}
	r.followed[shard], r.toFollow = true, append(r.toFollow, shard)
	n.wakeWriterLocked()
}
