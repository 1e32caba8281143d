package membership

import (
	"context"
	"errors"
	"log/slog"
	"strconv"

	"google.golang.org/grpc/metadata"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/cluster/views"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/control/catalog"
	"github.com/ringfort/ringfort/node/control/registry"
	"github.com/ringfort/ringfort/node/data/leadersearch"
	"github.com/ringfort/ringfort/node/membership/identity"
	"github.com/ringfort/ringfort/node/membership/maps"
	"github.com/ringfort/ringfort/node/membership/replicas"
	"github.com/ringfort/ringfort/node/peers"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/shardmap"
)

// peerFormat numbers what nodes say to each other outside of streams. It goes up with
// transport.Format too: a node that joined a cluster whose streams refuse it stays in
// the registry for good. Format 2: streams of format 2.
const peerFormat = 2

// maxHops bounds how often a Join is passed on: from a node without a replica of
// the system shard to one with, and from there to the leader, twice over.
const maxHops = 4

// hopsKey is the metadata that counts how often a Join was passed on.
const hopsKey = "ringfort-hops"

// Cluster asks other nodes what they know.
type Cluster interface {
	// Poll returns the status of each node, in order.
	Poll(context.Context, []shardmap.Node) []peers.Status
	// Confirm returns an error if a peer contradicts the premise.
	Confirm(context.Context, views.Premise) error
}

// RegistrarOptions configure a Registrar.
type RegistrarOptions struct {
	Self        shardmap.Node
	NewestLevel int // the highest cluster version that this node supports
	Dir         *identity.Dir
	Maps        *maps.Holder
	Replicas    *replicas.Local
	Catalog     func() (catalog.Catalog, bool) // the local replica of the system shard, if any
	Cluster     Cluster
	Pool        *peers.Pool
	Leaders     *leadersearch.Tracker
	Logger      *slog.Logger
}

// Registrar writes the node registry and the cluster version.
type Registrar struct {
	o           RegistrarOptions
	registering chan struct{} // capacity 1: held while either of them changes
}

// NewRegistrar returns a registrar.
func NewRegistrar(o RegistrarOptions) *Registrar {
	return &Registrar{o: o, registering: make(chan struct{}, 1)}
}

// Join implements peerv1.PeerServer.
func (r *Registrar) Join(ctx context.Context, req *peerv1.JoinRequest) (*peerv1.JoinResponse, error) {
	return r.register(ctx, req, hopsOf(ctx))
}

func hopsOf(ctx context.Context) int {
	md, _ := metadata.FromIncomingContext(ctx)
	values := md.Get(hopsKey)
	if len(values) == 0 {
		return 0
	}
	if hops, err := strconv.Atoi(values[0]); err == nil && hops >= 0 {
		return hops
	}
	return maxHops // garbled: do not pass it on
}

// register puts a node's entry into the registry: here if this node leads the system
// shard, otherwise through its leader.
func (r *Registrar) register(ctx context.Context, req *peerv1.JoinRequest, hops int) (*peerv1.JoinResponse, error) {
	if req.GetFormat() != peerFormat {
		return nil, kverr.New(kverr.Format, "the join request has format %d, but this version supports format %d", req.GetFormat(), peerFormat)
	}
	if id := req.GetClusterId(); id != "" || r.o.Dir.ClusterID() == "" {
		if err := r.o.Dir.CheckCluster(id); err != nil {
			return nil, err
		}
	}
	node, err := wire.NodeFromProto(req.GetNode())
	if err != nil {
		return nil, err
	}
	m := r.o.Maps.Map()
	if m == nil {
		return nil, kverr.New(kverr.Unavailable, "cluster %s is still forming; try again", r.o.Dir.ClusterID())
	}
	if entry, known := m.Node(node.ID); known && isEntryOf(entry, node) {
		return &peerv1.JoinResponse{ClusterId: r.o.Dir.ClusterID(), Map: wire.MapToProto(m)}, nil
	}
	err = r.writeEntry(ctx, node, int(req.GetNewestLevel()))
	if errors.Is(err, kverr.NotLeader) && hops < maxHops {
		return r.forwardJoin(ctx, req, hops+1)
	}
	if err != nil {
		return nil, err
	}
	r.o.Logger.Info("registered a node", "node", node.ID.Short(), "name", node.Name, "address", node.Address)
	return &peerv1.JoinResponse{ClusterId: r.o.Dir.ClusterID(), Map: wire.MapToProto(r.o.Maps.Map())}, nil
}

// writeEntry registers a node that knows levels up to newest.
func (r *Registrar) writeEntry(ctx context.Context, node shardmap.Node, newest int) error {
	system, ok := r.o.Catalog()
	if !ok {
		return kverr.New(kverr.NotLeader, "this node has no replica of the system shard")
	}
	select {
	case r.registering <- struct{}{}: // the level does not rise meanwhile
		defer func() { <-r.registering }()
	case <-ctx.Done():
		return ctx.Err()
	}
	m, err := system.AppliedMap()
	if err != nil {
		return err
	}
	if level := max(m.Level(), shardmap.OldestLevel); newest < level {
		return kverr.New(kverr.Format, "node %s runs an older release that does not support cluster version %d: upgrade it to the release that the other nodes run",
			node.Name, level)
	}
	return system.Change(ctx, registry.NodeKey(node.ID), func(was replica.Value) ([]byte, error) {
		if !was.Found {
			return registry.NodeEntry(node).Value, nil
		}
		known, removed, err := registry.NodeOf(was.Data)
		if removed {
			err = kverr.New(kverr.Conflict, "node %s was removed from the cluster: add it as a new node with an empty data directory, "+
				"and keep the old one if a shard was recovered without it (docs/operate/repair.md)", node.ID.Short())
		}
		node.Draining, node.CordonedUntil = known.Draining, known.CordonedUntil
		return registry.NodeEntry(node).Value, err
	})
}

// forwardJoin sends a join to the system shard's leader, or, while that is not known
// here, to its replicas.
func (r *Registrar) forwardJoin(ctx context.Context, req *peerv1.JoinRequest, hops int) (*peerv1.JoinResponse, error) {
	record, _ := r.o.Maps.Map().Shard(shardmap.SystemShard)
	if system, ok := r.o.Replicas.Group(shardmap.SystemShard); ok { // other followers would only pass it on again
		leader, _ := system.Leader()
		record = shardmap.Record{Shard: shardmap.SystemShard, Replicas: []shardmap.Replica{{Node: leader.Node}}}
	}
	// With the id a node that belongs to another cluster by now refuses.
	passed := &peerv1.JoinRequest{Format: req.GetFormat(), ClusterId: r.o.Dir.ClusterID(), Node: req.GetNode(), NewestLevel: req.GetNewestLevel()}
	ctx = metadata.AppendToOutgoingContext(ctx, hopsKey, strconv.Itoa(hops))
	var resp *peerv1.JoinResponse
	request := leadersearch.Request{Shard: func() shardmap.Record { return record }, Resend: true}
	err := r.o.Leaders.Call(ctx, request, func(ctx context.Context, node shardmap.NodeID) (err error) {
		if node == "" || node == r.o.Self.ID {
			return kverr.New(kverr.Unavailable, "the system shard has no known leader; try again")
		}
		resp, err = r.o.Pool.Peer(node, peers.ChangeTimeout, wire.MaybeSent).Join(ctx, passed)
		return err
	})
	return resp, err
}
