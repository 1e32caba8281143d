package client

import (
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/client/internal/health"
	"github.com/ringfort/ringfort/client/internal/spread"
	"github.com/ringfort/ringfort/shardmap"
)

// topology is what the client knows of the cluster: its nodes, each with its one
// connection, and the route of every slot. The nodes tell it in hellos, notices and
// refusals, and routes_request.go asks for the rest. Looking up takes no lock.
type topology struct {
	client   *Client
	slots    atomic.Pointer[slotRoutes]    // an immutable copy of draft
	all      atomic.Pointer[[]*conn]       // seeds, then the other nodes
	mapEpoch atomic.Uint64                 // of current
	turns    atomic.Uint64                 // where reads begin to go round the replicas
	layout   atomic.Pointer[layout]        // nil until a scan needs it, and after a route has changed
	scans    atomic.Uint64                 // counts scans, which take turns among equivalent nodes
	lastScan atomic.Int64                  // instant
	led      atomic.Pointer[chan struct{}] // closed and replaced when a leader is heard of
	lost     chan struct{}                 // capacity 1: a connection has ended or failed

	responses   health.ResponseTimes
	spreadDraws spread.Draws
	scanDraws   spread.Draws
	announced   atomic.Uint64 // the highest layout epoch that a node has announced
	nextRefresh atomic.Int64  // instant; until then, refreshMap does nothing

	mu        sync.Mutex // taken before a connection's; never held while waiting
	clusterID string
	current   *shardmap.Map
	seeds     []*conn // in random order, so that clients spread
	nodes     map[shardmap.NodeID]*conn
	routes    map[shardmap.ShardID]*route
	draft     slotRoutes
	finder    clusterFinder
}

func (t *topology) init(c *Client, endpoints []string) {
	t.client, t.clusterID = c, c.cfg.clusterID
	led := make(chan struct{})
	t.led.Store(&led)
	t.lost = make(chan struct{}, 1)
	t.finder.init(t.clusterID)
	t.nodes = make(map[shardmap.NodeID]*conn)
	t.routes = make(map[shardmap.ShardID]*route)
	t.draft = newSlotRoutes()
	t.publishLocked()
	for _, endpoint := range endpoints {
		at := int(c.random.below(uint64(len(t.seeds) + 1)))
		t.seeds = slices.Insert(t.seeds, at, newConn(c, "", endpoint))
	}
	t.listLocked()
}

func (t *topology) epoch() uint64 { return t.mapEpoch.Load() }

func (t *topology) cluster() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.clusterID
}

// listLocked rebuilds everyone. REQUIRES: t.mu is held, or nobody else is there.
func (t *topology) listLocked() {
	all := slices.Clone(t.seeds)
	for _, n := range t.nodes {
		if !n.seed {
			all = append(all, n)
		}
	}
	t.all.Store(&all)
}

// identify notes which node answers at a seed's address. The seed becomes that node's
// connection unless it has one that is in use, so that a node has one stream.
func (t *topology) identify(n *conn, node shardmap.NodeID) {
	t.mu.Lock()
	spare := t.identifyLocked(n, node)
	t.mu.Unlock()
	if spare != nil {
		spare.close(errRetired)
	}
}

func (t *topology) identifyLocked(n *conn, node shardmap.NodeID) (spare *conn) {
	if t.nodes[node] == n {
		return nil
	}
	moved := false
	for id, other := range t.nodes {
		if other == n { // the address was given to another node
			delete(t.nodes, id)
			moved = true
		}
	}
	if has := t.nodes[node]; has == nil || !has.seed && has.inPhase(phaseIdle) {
		t.nodes[node], spare = n, has
		moved = true
	}
	if moved {
		t.adoptNodesLocked(t.current) // the node that was here needs another connection
		for _, r := range t.routes {
			t.installLocked(t.routeLocked(r.record))
		}
		t.publishLocked()
	}
	return spare
}

// adoptMap takes over a map that is newer than the one held. Records that a
// shard has told itself stay when they are newer than the map's.
func (t *topology) adoptMap(pb *kvv1.ShardMap) {
	if pb == nil || pb.GetEpoch() <= t.epoch() {
		return
	}
	m, err := wire.MapFromProto(pb)
	if err != nil {
		t.client.log.Debug("ignoring a shard map", slog.Any("cause", err))
		return
	}
	t.mu.Lock()
	if m.Epoch() <= t.epoch() || t.clusterID != "" && m.ClusterID() != t.clusterID || t.finder.conflict != nil {
		t.mu.Unlock()
		return
	}
	retired := t.adoptNodesLocked(m)
	for _, rec := range m.Records() {
		if old := t.routes[rec.Shard]; old != nil && newerRecord(old.record, rec) {
			rec = old.record
		}
		t.installLocked(t.routeLocked(rec))
	}
	t.publishLocked()
	t.pruneLocked(m)
	t.current = m
	t.mapEpoch.Store(m.Epoch())
	t.mu.Unlock()
	for _, n := range retired {
		n.close(errRetired)
	}
}

// adoptNodesLocked gives every node of the map a connection, not yet started,
// and returns those whose nodes are gone.
func (t *topology) adoptNodesLocked(m *shardmap.Map) (retired []*conn) {
	var addresses []string
	for _, node := range m.Nodes() {
		addresses = append(addresses, node.Address)
		if n := t.nodes[node.ID]; n != nil {
			n.setAddress(node.Address)
			continue
		}
		t.nodes[node.ID] = newConn(t.client, node.ID, node.Address)
	}
	for id, n := range t.nodes {
		if _, ok := m.Node(id); !ok && !n.seed {
			delete(t.nodes, id)
			retired = append(retired, n)
		}
	}
	t.confirmLocked(addresses)
	t.listLocked()
	return retired
}

// pruneLocked forgets shards that the map does not name and no slot follows.
func (t *topology) pruneLocked(m *shardmap.Map) {
	for id, r := range t.routes {
		if _, ok := m.Shard(id); ok {
			continue
		}
		if !slices.ContainsFunc(t.draft, func(span routeSpan) bool { return span.route == r }) {
			delete(t.routes, id)
		}
	}
}

// adoptRecord takes over a record from a response if it is newer, and reports whether it was.
func (t *topology) adoptRecord(pb *kvv1.ShardRecord) bool {
	if pb == nil {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	told := shardmap.Record{ArcEpoch: pb.GetArcEpoch(), MemberEpoch: pb.GetMemberEpoch()}
	if old := t.routes[shardmap.ShardID(pb.GetShard())]; old != nil && !newerRecord(told, old.record) {
		return false // by far the most frequent case: not even decoded
	}
	rec, err := wire.RecordFromProto(pb)
	if err != nil {
		t.client.log.Debug("ignoring a shard descriptor", slog.Any("cause", err))
		return false
	}
	t.installLocked(t.routeLocked(rec))
	t.publishLocked()
	return true
}

// leaderMove says that a shard is no longer led by the node that calls were sent to.
type leaderMove struct {
	from  *conn
	shard shardmap.ShardID
}

// adoptHint takes over a leader hint of a higher term, and adds to moved where
// the shard was thought to be led before.
func (t *topology) adoptHint(moved []leaderMove, pb *kvv1.LeaderHint) []leaderMove {
	if pb == nil {
		return moved
	}
	hint, err := wire.HintFromProto(pb)
	if err != nil {
		return moved // a hint without a node says nothing
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	r := t.routes[hint.Shard]
	if r == nil {
		return moved
	}
	old := r.leader.Load()
	if old != nil && hint.Term <= old.term {
		return moved
	}
	fresh := &leaderHint{term: hint.Term, node: hint.Node, conn: t.nodes[hint.Node]}
	r.leader.Store(fresh)
	t.tellLeader()
	if old != nil && old.node != hint.Node && t.nodes[old.node] != nil { // even if it has denied that it leads
		moved = append(moved, leaderMove{from: t.nodes[old.node], shard: hint.Shard})
	}
	return moved
}

// nextLeader is closed when a shard's leader is heard of.
func (t *topology) nextLeader() <-chan struct{} { return *t.led.Load() }

func (t *topology) tellLeader() {
	next := make(chan struct{})
	close(*t.led.Swap(&next))
}

// leaderTerm is the term of the leader known for a slot, 0 for none.
func (t *topology) leaderTerm(s shardmap.Slot) uint64 {
	if r := t.lookup(s); r != nil {
		if l := r.leader.Load(); l != nil {
			return l.term
		}
	}
	return 0
}

// closeAll ends every connection for good.
func (t *topology) closeAll(cause error) {
	t.mu.Lock()
	all := slices.Clone(t.seeds)
	for _, n := range t.nodes {
		all = append(all, n)
	}
	t.mu.Unlock()
	for _, n := range all {
		n.close(cause)
	}
}
