package members

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"github.com/cespare/xxhash/v2"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/ringfort/ringfort/internal/mvcc"
	"github.com/ringfort/ringfort/node/ports/etcd/session"
	"github.com/ringfort/ringfort/shardmap"
)

// Cluster is what a node knows about the others.
type Cluster struct {
	// Addresses returns the etcd ports of the nodes that answer.
	Addresses func(context.Context) map[shardmap.NodeID]string
	// Led reports whether this node reaches a leader of a shard. It does not block.
	Led func(shardmap.Record) bool
	// Leader returns the last known leader of a shard, if any.
	Leader func(shardmap.ShardID) shardmap.LeaderHint
	// DiskFull reports whether this node's disk refuses additions.
	DiskFull func() bool
}

// Server implements pb.ClusterServer and pb.MaintenanceServer.
type Server struct {
	pb.UnimplementedClusterServer
	pb.UnimplementedMaintenanceServer
	cluster Cluster
	shards  func() *shardmap.Map
	scheme  string

	mu        sync.Mutex
	addresses map[shardmap.NodeID]string // for nodes whose entries lack one, as they do until an upgrade is finished
}

// New returns the services of a port with or without TLS.
func New(cluster Cluster, shards func() *shardmap.Map, secure bool) *Server {
	s := &Server{cluster: cluster, shards: shards, scheme: "http://"}
	if secure {
		s.scheme = "https://"
	}
	return s
}

// ID returns the member ID of a node.
func ID(node shardmap.NodeID) uint64 { return xxhash.Sum64String(string(node)) }

// ClusterID returns the ID under which a namespace of a cluster appears.
func ClusterID(cluster, namespace string) uint64 {
	return xxhash.Sum64String(cluster + "/" + namespace)
}

// ShardOf returns the shard that has the namespace of a session.
func ShardOf(m *shardmap.Map, s *session.Session) shardmap.Record {
	record, _ := m.Lookup(shardmap.SlotOf(s.Key()))
	return record
}

// MemberList implements pb.ClusterServer.
func (s *Server) MemberList(ctx context.Context, req *pb.MemberListRequest) (*pb.MemberListResponse, error) {
	caller := session.From(ctx)
	if req.Linearizable { // a node that is cut off may have an old list
		if _, err := caller.Do(ctx, &mvcc.Status{}); err != nil {
			return nil, err
		}
	} else {
		_, _ = LastKnown(ctx) // it only brings the term
	}
	nodes := s.shards().Nodes()
	addresses := s.learn(nodes, s.cluster.Addresses(ctx))
	res := &pb.MemberListResponse{Header: caller.Header(0)}
	for _, node := range nodes {
		member := &pb.Member{ID: ID(node.ID), Name: node.Name, PeerURLs: []string{s.scheme + node.Address}}
		if address := addresses[node.ID]; address != "" {
			member.ClientURLs = []string{s.scheme + address}
		}
		res.Members = append(res.Members, member)
	}
	slices.SortFunc(res.Members, func(a, b *pb.Member) int { return cmp.Compare(a.ID, b.ID) })
	return res, nil
}

// learn returns the last known address of each node.
func (s *Server) learn(nodes []shardmap.Node, reported map[shardmap.NodeID]string) map[shardmap.NodeID]string {
	s.mu.Lock()
	defer s.mu.Unlock()
	known := make(map[shardmap.NodeID]string)
	for _, node := range nodes {
		address, answered := reported[node.ID]
		if !answered {
			address = cmp.Or(node.EtcdAddress, s.addresses[node.ID])
		}
		known[node.ID] = address
	}
	s.addresses = known
	return known
}

func hosts(shard shardmap.Record, member uint64) bool {
	return slices.ContainsFunc(shard.Replicas, func(r shardmap.Replica) bool { return ID(r.Node) == member })
}
