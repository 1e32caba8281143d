package client

import (
	"cmp"
	"slices"
	"sync/atomic"

	"github.com/ringfort/ringfort/client/internal/health"
	"github.com/ringfort/ringfort/shardmap"
)

// route is where one shard's keys go: the newest record known and the node that is thought
// to lead. The record and conns are immutable.
type route struct {
	record shardmap.Record
	conns  []*conn // of the voters, in the record's order; only nodes that the map names
	leader atomic.Pointer[leaderHint]
	recent atomic.Pointer[conn] // who served last
	// offset is that of the shard's time, if the shard had to tell it (see shardTime);
	// else 0. All routes of a shard, one after the other, share it.
	offset *atomic.Int64
	// version is one that the shard has had for all slots of the record, or 0; see versions.go.
	version atomic.Uint64
}

// leaderHint is a hint of a shard's leader, resolved to a connection; immutable. conn is
// nil when the node is not known yet, or has denied that it led in that term.
type leaderHint struct {
	term   uint64
	node   shardmap.NodeID
	denied bool
	conn   *conn
}

// newerRecord reports whether a says more than b about the same shard.
func newerRecord(a, b shardmap.Record) bool {
	return cmp.Or(cmp.Compare(a.ArcEpoch, b.ArcEpoch), cmp.Compare(a.MemberEpoch, b.MemberEpoch)) > 0
}

// lookup returns the route of a slot, nil when none is known.
func (t *topology) lookup(s shardmap.Slot) *route { return t.spanOf(s).route }

func (t *topology) spanOf(s shardmap.Slot) *routeSpan {
	spans := *t.slots.Load()
	return &spans[spans.find(s)]
}

// knows reports whether there is a route for the slot.
func (t *topology) knows(s shardmap.Slot) bool { return t.lookup(s) != nil }

// pick chooses where the next attempt of a call goes and notes the route that it follows:
// the leader as far as known, else who served last, else the replicas in turn, each unless
// it just refused this call or does not answer. Without any of them it is any node, which
// may know more. It returns nil when nothing can be reached.
func (t *topology) pick(c *call, now instant) *conn {
	r := t.lookup(c.slot)
	c.try.route, c.try.leader, c.try.shard, c.try.arcEpoch = r, nil, 0, 0
	c.try.relay = false
	if r == nil {
		return t.pickAny(c, now)
	}
	c.try.shard, c.try.arcEpoch = r.record.Shard, r.record.ArcEpoch
	if c.replicas != replicaLeader {
		if n := t.pickReplica(r, c, now); n != nil {
			return n
		}
	}
	c.try.leader = r.leader.Load()
	if l := c.try.leader; l != nil && l.conn != nil {
		grade := l.conn.grade(now)
		if grade == health.Degraded || grade == health.Suspect || grade == health.Silent && c.stream {
			r.followElsewhere(l.conn) // a relayed call does that by itself
		}
		c.try.relay = grade == health.Silent || c.stream && !acceptable(grade, c.backoffs)
		if !c.try.relay && l.conn != c.avoid {
			return l.conn
		}
	}
	if n := r.recent.Load(); n != nil && n != c.avoid && (n.healthy(now) || c.try.leader == nil && n.usable(now)) {
		return n
	}
	if n := choose(r.conns, c, now); n != nil {
		return n
	}
	return t.pickAny(c, now)
}

// choosyBackoffs is how often a call pauses before it settles for a degraded node, which may be the
// only one that can serve it.
const choosyBackoffs = 6

// acceptable reports whether a request that has a choice may go to a node of some grade.
func acceptable(grade health.Grade, backoffs int) bool {
	return grade < health.Degraded || grade == health.Degraded && backoffs >= choosyBackoffs
}

// choose goes through the nodes from where the call stopped last. A call's first attempt
// goes to a node that is connected already, if there is one. Later ones must not, or a
// replica that nobody is connected to would never be asked.
func choose(nodes []*conn, c *call, now instant) *conn {
	if c.attempts == 0 {
		for _, n := range nodes {
			if n.inPhase(phaseReady) && n.healthy(now) && n != c.avoid {
				return n
			}
		}
	}
	var second *conn
	for range nodes {
		n := nodes[c.nextReplica%len(nodes)]
		c.nextReplica++
		switch {
		case !n.open():
		case acceptable(n.grade(now), c.backoffs) && n != c.avoid:
			return n
		case second == nil || n.usable(now) && n != c.avoid:
			second = n
		}
	}
	return second
}

// pickAny chooses a node for a call without a route: one that is connected,
// else one after the other.
func (t *topology) pickAny(c *call, now instant) *conn {
	all := *t.all.Load()
	for _, n := range all {
		if n.inPhase(phaseReady) && n.healthy(now) && n != c.avoid {
			return n
		}
	}
	return choose(all, c, now)
}

// routeEnd is where the slots from the beginning of an arc stop following one route.
func (t *topology) routeEnd(arc shardmap.Arc) shardmap.Slot {
	return min(t.spanOf(arc.From).arc.To, arc.To)
}

// divide cuts a valid arc where its route changes.
func (t *topology) divide(arc shardmap.Arc) (parts []shardmap.Arc) {
	for arc.Valid() {
		part := shardmap.Arc{From: arc.From, To: t.routeEnd(arc)}
		parts = append(parts, part)
		arc.From = part.To
	}
	return parts
}

// replicas are the nodes that could serve a shard's watch.
func (r *route) replicas() []*conn {
	if r == nil {
		return nil
	}
	return r.conns
}

// candidates is the number of nodes that could serve the slot.
func (t *topology) candidates(s shardmap.Slot) int { return len(t.alternatives(t.lookup(s))) }

// alternatives are the nodes that could serve a route, or all if it is nil. It takes no lock.
func (t *topology) alternatives(r *route) []*conn {
	if r != nil {
		return r.conns
	}
	return *t.all.Load()
}

// exploreEach: one in so many reads that want the nearest replica asks another
// one, whose latency may have changed.
const exploreEach = 64

// pickReplica chooses the replica that a read prefers. It returns nil when the leader
// should be asked: when no other is usable, when each was asked, or when one has not answered in time.
// The wait doubles with each such attempt, so two more followers that lag would use up the call.
func (t *topology) pickReplica(r *route, c *call, now instant) *conn {
	if c.timeouts > 0 {
		return nil
	}
	others := len(r.conns)
	if c.replicas == replicaFollower {
		others--
	}
	if c.attempts >= others && c.attempts > 0 {
		return nil // each was asked
	}
	if c.nextReplica == 0 {
		c.nextReplica = int(t.turns.Add(1) % 1e9)
	}
	var leader *conn
	if c.replicas == replicaFollower {
		leader = r.likelyLeader()
	}
	var room [8]*conn
	fit := room[:0]
	for _, n := range r.conns {
		if n != leader && n != c.avoid && n.healthy(now) {
			fit = append(fit, n)
		}
	}
	if len(fit) == 0 {
		return nil
	}
	best := fit[c.nextReplica%len(fit)]
	if c.replicas == replicaNearest && c.nextReplica%exploreEach != 0 {
		for _, n := range fit { // 0, for one that was never asked, is the fastest of all
			if n.health.ReadLatency() < best.health.ReadLatency() {
				best = n
			}
		}
	}
	for _, n := range fit {
		if c.replicas == replicaNearest && n != best && n.inPhase(phaseReady) {
			n.health.Considered(now)
		}
	}
	c.nextReplica++
	return best
}

// likelyLeader is the node that is thought to lead the shard, or nil.
func (r *route) likelyLeader() *conn {
	if l := r.leader.Load(); l != nil && l.conn != nil {
		return l.conn
	}
	return r.recent.Load()
}

// causes says why each node could not be reached.
func (t *topology) causes() []error {
	var causes []error
	for _, n := range *t.all.Load() {
		if cause := n.lastCause(); cause != nil {
			causes = append(causes, cause)
		}
	}
	return causes
}

// served notes which node answered a call.
func (r *route) served(n *conn) {
	if r != nil && r.recent.Load() != n {
		r.recent.Store(n)
	}
}

// refused notes that the node does not lead. If it was asked because of a hint, that hint
// is wrong; only one of a higher term replaces it.
func (r *route) refused(n *conn, followed *leaderHint) {
	if r == nil {
		return
	}
	r.recent.CompareAndSwap(n, nil)
	if followed != nil && followed.conn == n {
		r.leader.CompareAndSwap(followed, &leaderHint{term: followed.term, node: followed.node, denied: true})
	}
}

// installLocked makes r the route of its shard, which lookups show after publishLocked. REQUIRES: t.mu is held.
//
// A slot follows the record with the highest arc epoch that claims it: splits
// and merges raise it above that of every shard they take slots from.
func (t *topology) installLocked(r *route) {
	old := t.routes[r.record.Shard]
	t.routes[r.record.Shard] = r
	if old != nil {
		r.offset = old.offset
		t.noteVersion(r, old.record.Arc, old.version.Load())
		r.leader.Store(t.resolveLocked(old.leader.Load()))
		if n := old.recent.Load(); n != nil && slices.Contains(r.conns, n) {
			r.recent.Store(n)
		}
		t.draft.update(old.record.Arc, func(cur *route) *route {
			if cur == old {
				return nil
			}
			return cur
		})
	}
	t.draft.update(r.record.Arc, func(cur *route) *route {
		if cur == nil || cur.record.ArcEpoch <= r.record.ArcEpoch {
			return r
		}
		return cur
	})
}

// publishLocked shows all installed routes at once. Half of a map would have borders that never existed.
func (t *topology) publishLocked() {
	spans := slices.Clone(t.draft)
	t.slots.Store(&spans)
	t.layout.Store(nil)
}

// routeLocked resolves a record's voters to connections.
func (t *topology) routeLocked(rec shardmap.Record) *route {
	r := &route{record: rec, offset: new(atomic.Int64)}
	for _, replica := range rec.Replicas {
		if n := t.nodes[replica.Node]; n != nil && replica.Role == shardmap.Voter {
			r.conns = append(r.conns, n)
		}
	}
	return r
}

// resolveLocked finds a hint's node again after the nodes may have changed.
func (t *topology) resolveLocked(l *leaderHint) *leaderHint {
	if l == nil || l.denied {
		return l
	}
	return &leaderHint{term: l.term, node: l.node, conn: t.nodes[l.node]}
}
