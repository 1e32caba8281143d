package node

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/fanout"
	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/node/peers"
	"github.com/ringfort/ringfort/node/recovery"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/shardmap"
)

// This file says how the node gets new shard maps, passes them on, and creates the
// replicas they name.

// mapHolder holds the newest shard map this node has seen.
type mapHolder struct {
	cluster func() string
	logger  *slog.Logger
	current atomic.Pointer[shardmap.Map]
	changed broadcast
	// loaded is the epoch of the map that the node read from its disk at the start, or 0. A newer
	// map may arrive before publishMaps runs.
	loaded uint64
	// unpolled is set from the start of a node with a stored map until every other member has been
	// asked once for a newer one. Until then a local replica may be fenced without our knowledge.
	unpolled atomic.Bool
}

// Map returns the newest map, nil while there is none.
func (h *mapHolder) Map() *shardmap.Map { return h.current.Load() }

// offer takes a map if it is newer (N2) and reports whether it was.
func (h *mapHolder) offer(m *shardmap.Map) bool {
	if m == nil {
		return false
	}
	if own := h.cluster(); m.ClusterID() != own {
		h.logger.Error("ignored a shard map from another cluster", "its", m.ClusterID(), "own", own)
		return false
	}
	for {
		held := h.current.Load()
		if !recovery.Supersedes(m, held) {
			return false
		}
		if h.current.CompareAndSwap(held, m) {
			h.changed.fire()
			return true
		}
	}
}

// await waits until a map is held.
func (h *mapHolder) await(ctx context.Context) (*shardmap.Map, error) {
	for {
		changed := h.changed.next()
		if m := h.Map(); m != nil {
			return m, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// fetchEvery is the period of anti-entropy, jittered to once or twice as much:
// how late a node learns of a new map when both its own replica of the system
// shard and gossip fail to tell.
const fetchEvery = time.Second

// followGossip keeps addresses up to date and asks for a map when gossip shows a newer
// one.
func (n *Node) followGossip(ctx context.Context) {
	for {
		var nodes []shardmap.Node
		for _, m := range n.gossip.Members() {
			nodes = append(nodes, m.Node)
			if m.Cluster == n.clusterID() && m.Epoch > n.maps.Map().Epoch() {
				wake.Up(n.fetchWanted)
			}
		}
		n.addresses.Set(peers.Gossip, nodes)
		select {
		case <-ctx.Done():
			return
		case <-n.gossip.Changed():
		}
	}
}

// fetchMaps asks other nodes for newer maps, one at a time: when gossip shows one, and
// every fetchEvery anyway.
func (n *Node) fetchMaps(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-n.fetchWanted:
		case <-time.After(fetchEvery + rand.N(fetchEvery)):
		}
		cluster := n.clusterID()
		if cluster == "" {
			continue
		}
		source, ok := n.mapSource(cluster)
		if !ok {
			continue
		}
		if err := n.fetchMap(ctx, source.id); err != nil {
			n.log.Debug("could not fetch the shard map", "node", source.id.Short(), "error", err)
		}
		if n.maps.Map().Epoch() < source.epoch {
			n.fetchFromSystemShard(ctx, source.id)
		}
	}
}

// fetchFromSystemShard asks the nodes that have the system shard, until one answers. It is for when
// a claim was not borne out: claims only rise, so a false one is picked again and again.
func (n *Node) fetchFromSystemShard(ctx context.Context, asked shardmap.NodeID) {
	system, _ := n.maps.Map().Shard(shardmap.SystemShard)
	for _, i := range rand.Perm(len(system.Replicas)) {
		if id := system.Replicas[i].Node; id != n.self.ID && id != asked && n.fetchMap(ctx, id) == nil {
			return
		}
	}
}

// fetchMap takes over what another node of the cluster knows better: the map, and the rights of
// users.
func (n *Node) fetchMap(ctx context.Context, id shardmap.NodeID) error {
	m, rights, err := n.mapOf(ctx, id, &peerv1.FetchMapRequest{
		ClusterId: n.clusterID(), HaveEpoch: n.maps.Map().Epoch(), HaveAccess: n.access.Held().GetVersion(),
	})
	if err != nil {
		return err
	}
	n.maps.offer(m)
	n.offerAccess(rights)
	return nil
}

// spreadMap offers a map to all its nodes at once. Those that miss it fetch it later.
func (n *Node) spreadMap(ctx context.Context, m *shardmap.Map) {
	n.maps.offer(m)
	req := &peerv1.OfferMapRequest{Map: wire.MapToProto(m)}
	fanout.Each(fanout.AtOnce, m.Nodes(), func(_ int, node shardmap.Node) {
		if _, err := n.pool.Peer(node.ID, statusTimeout, wire.Unsent).OfferMap(ctx, req); err != nil {
			n.log.Debug("could not send the shard map", "node", node.Name, "error", err)
		}
	})
}

// OfferMap implements peerv1.PeerServer.
func (s peerService) OfferMap(_ context.Context, req *peerv1.OfferMapRequest) (*peerv1.OfferMapResponse, error) {
	if err := s.n.sameCluster(req.GetMap().GetClusterId()); err != nil {
		return nil, err
	}
	m, err := wire.MapFromProto(req.GetMap())
	if err != nil {
		return nil, err
	}
	s.n.maps.offer(m)
	return &peerv1.OfferMapResponse{}, nil
}

// mapClaim is a node, and the epoch that gossip says it has; 0 if it says none.
type mapClaim struct {
	id    shardmap.NodeID
	epoch uint64
}

// mapSource picks the node to ask: one that shows a higher epoch than ours, else any
// member of the cluster. It picks at random, so that an unreachable node does not keep
// us from the others.
func (n *Node) mapSource(cluster string) (mapClaim, bool) {
	var newer, others []mapClaim
	held := n.maps.Map()
	for _, m := range n.gossip.Members() {
		switch {
		case m.ID == n.self.ID || m.Cluster != cluster:
		case m.Epoch > held.Epoch():
			newer = append(newer, mapClaim{m.ID, m.Epoch})
		default:
			others = append(others, mapClaim{m.ID, m.Epoch})
		}
	}
	if len(newer) == 0 && len(others) == 0 {
		for _, node := range held.Nodes() {
			if node.ID != n.self.ID {
				others = append(others, mapClaim{id: node.ID})
			}
		}
	}
	for _, from := range [][]mapClaim{newer, others} {
		if len(from) > 0 {
			return from[rand.N(len(from))], true
		}
	}
	return mapClaim{}, false
}

// publishMaps passes every new map on: to clients, gossip, the address table, the links
// to the other nodes and the stored copy.
func (n *Node) publishMaps(ctx context.Context) {
	stored := n.maps.loaded
	for {
		var retry <-chan time.Time
		changed := n.maps.changed.next()
		if m := n.maps.Map(); m != nil {
			n.addresses.Set(peers.Map, m.Nodes())
			n.keepLinks(m.Nodes())
			n.kv.PushMap(m)
			n.gossip.SetEpoch(m.Epoch())
			if err := n.store.Load().RaiseLevel(m.Level()); err != nil {
				n.log.Error("could not save the cluster version", "level", m.Level(), "error", err)
			}
			if m.Epoch() > stored {
				// A hint for the next start: losing it costs a moment, not data.
				if err := n.dir.SaveMap(wire.MapToProto(m)); err != nil {
					n.log.Warn("could not save a local copy of the shard map", "error", err)
					retry = time.After(saveRetry)
				} else {
					stored = m.Epoch()
					n.log.Info("new shard map", "epoch", m.Epoch(), "shards", len(m.Records()), "nodes", len(m.Nodes()))
				}
			}
			n.setServing()
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-retry:
		}
	}
}

// createRetry is how soon a failed creation is tried again.
const createRetry = time.Second

// createReplicas creates the replicas that the map names on this node, and retires those
// whose shards have removed them. That the map lacks one is no reason (F3).
//
// It also runs when the store starts a replica. A node that returns may apply an old split after it
// has received the newest map, and the next map may never come.
func (n *Node) createReplicas(ctx context.Context) {
	for {
		changed := n.maps.changed.next()
		var again <-chan time.Time
		waits, err := n.createSplitOff(ctx)
		if err = errors.Join(err, n.createMissing(ctx), n.retireTakenIn(ctx, shardmap.Arc{}), n.retireRemoved(ctx)); err != nil && ctx.Err() == nil {
			n.log.Warn("could not create or retire replicas", "error", err)
		}
		if err != nil || waits {
			again = time.After(createRetry)
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-n.newReplica:
		case <-again:
		}
	}
}

func (n *Node) createMissing(ctx context.Context) error {
	store := n.store.Load()
	var local []shardmap.Record
	for _, g := range store.Groups() {
		local = append(local, g.Record())
	}
	missing, notCreatable := missingReplicas(n.maps.Map(), n.self.ID, local, store.RetiredOrQuarantined)
	n.noteLacking(store, notCreatable)
	if len(missing) == 0 {
		return nil
	}
	// publishMaps may not have got this far yet, and new shards are indexed only at a stored version.
	if err := store.RaiseLevel(n.maps.Map().Level()); err != nil {
		return err
	}
	if err := store.Create(ctx, missing); err != nil {
		return err
	}
	n.log.Info("created replicas", "count", len(missing))
	return nil
}

// noteLacking notes which of the replicas that the map names here are gone for good. The node's
// status says so, and the controller has others take their place.
func (n *Node) noteLacking(store *raftstore.Store, missing []shardmap.Record) {
	var lacking []raftstore.Quarantined
	for _, rec := range missing {
		member, _ := rec.On(n.self.ID)
		left, _, _ := store.Leftover(rec)
		if g, runs := store.Group(rec.Shard); runs && g.Replica() == member.ID || left == member.ID || store.NamedBySplit(rec, member.ID) {
			continue // it was being restarted, or is still to be made
		}
		lacking = append(lacking, raftstore.Quarantined{Shard: rec.Shard, Replica: member.ID,
			Reason: "the replica is missing from this node and cannot be recreated with the same id; a new replica must replace it"})
	}
	if before := n.lacking.Swap(&lacking); len(lacking) > 0 && (before == nil || !slices.Equal(*before, lacking)) {
		n.log.Warn("replicas that the shard map assigns to this node are missing", "replicas", lacking)
	}
}

// createSplitOff creates this node's replicas, blank, of shards that a split has made while it
// was away, and that did not come with the old shard's replica. waits says that some may
// still come so.
func (n *Node) createSplitOff(ctx context.Context) (waits bool, failed error) {
	store := n.store.Load()
	for _, rec := range n.maps.Map().Records() {
		member, here := rec.On(n.self.ID)
		if _, runs := store.Group(rec.Shard); !here || runs || rec.ArcEpoch == 1 || store.RetiredOrQuarantined(rec.Shard, member.ID) {
			continue
		}
		covered := slices.ContainsFunc(store.Groups(), func(g *raftstore.Group) bool { return g.Record().Arc.Overlaps(rec.Arc) })
		if left, _, blank := store.Leftover(rec); covered || left != 0 && !blank { // it is being started
			waits = true
			continue
		}
		if !store.NamedBySplit(rec, member.ID) {
			continue
		}
		if err := store.CreateBlank(ctx, rec, member.ID); err != nil {
			failed = errors.Join(failed, err)
			continue
		}
		n.log.Info("created a replica of a new shard after a split", "shard", rec.Shard)
	}
	return waits, failed
}

// missingReplicas returns the records whose replica should be created here (N1), and
// those whose replica is missing and must not be created: the synthetic first state is
// right only for the shard's first members, so any other replica has to get the shard's
// state from a peer. The system shard's replicas are created by formation only; a
// missing one was lost. A replica that was quarantined or retired is never created
// again; with it in the list the store would refuse to create all others.
func missingReplicas(m *shardmap.Map, self shardmap.NodeID, local []shardmap.Record,
	retiredOrQuarantined func(shardmap.ShardID, shardmap.ReplicaID) bool,
) (missing, notCreatable []shardmap.Record) {
	for _, rec := range m.Records() {
		member, here := rec.On(self)
		covered := slices.ContainsFunc(local, func(l shardmap.Record) bool {
			if l.Shard != rec.Shard {
				return l.Arc.Overlaps(rec.Arc)
			}
			own, _ := l.On(self) // after a disk rollback, this may be the member's predecessor
			return own.ID == member.ID || l.MemberEpoch >= rec.MemberEpoch
		})
		switch {
		case !here || covered || retiredOrQuarantined(rec.Shard, member.ID):
		case rec.MemberEpoch == 1 && rec.Shard == shardmap.SystemShard:
		case rec.MemberEpoch == 1 && rec.ArcEpoch != 1: // see createSplitOff
		case rec.MemberEpoch != 1:
			notCreatable = append(notCreatable, rec)
		default:
			missing = append(missing, rec)
		}
	}
	return missing, notCreatable
}

// keepLinks connects this node to every other one of the cluster from its start on.
// Otherwise it would dial a node only to send something, and a node that can dial nobody
// would be noticed only when the others, which have dialled it, are restarted.
func (n *Node) keepLinks(members []shardmap.Node) {
	var ids []shardmap.NodeID
	for _, node := range members {
		ids = append(ids, node.ID)
	}
	n.network.KeepConnected(ids)
}
