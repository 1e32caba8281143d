package storetest

import (
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

func (c *Cluster) lost(a, b shardmap.NodeID, m *peerv1.Message) bool {
	c.Mu.Lock()
	defer c.Mu.Unlock()
	if c.drop != nil && c.drop(a, b, m) {
		return true
	}
	isRead := m.GetConfirm() != nil || m.GetConfirmResult() != nil
	return isRead && c.Mute || c.cut[a] || c.cut[b] || !isRead && (c.deaf[a] || c.deaf[b])
}

// DropAllButRounds isolates a node except for ReadIndex rounds.
func (c *Cluster) DropAllButRounds(id shardmap.NodeID) {
	c.Mu.Lock()
	defer c.Mu.Unlock()
	c.deaf[id] = true
}

// SlowDown makes every message take some time: in a bubble what is on its way is
// otherwise never there to be disturbed.
func (c *Cluster) SlowDown(by time.Duration) {
	c.Mu.Lock()
	defer c.Mu.Unlock()
	c.slow = by
}

func (c *Cluster) slowness() time.Duration {
	c.Mu.Lock()
	defer c.Mu.Unlock()
	return c.slow
}

// Lose sets which messages are lost, beside those of nodes that are cut off.
func (c *Cluster) Lose(drop func(from, to shardmap.NodeID, m *peerv1.Message) bool) {
	c.Mu.Lock()
	defer c.Mu.Unlock()
	c.drop = drop
}

// Isolate disconnects a node from the others, or reconnects it.
func (c *Cluster) Isolate(id shardmap.NodeID, cut bool) {
	c.Mu.Lock()
	defer c.Mu.Unlock()
	c.cut[id] = cut
}

type peerService struct {
	peerv1.UnimplementedPeerServer
	network *transport.Network
	node    *Node
}

func (p peerService) Exchange(s peerv1.Peer_ExchangeServer) error { return p.network.Serve(s) }

func (p peerService) SendSnapshot(s peerv1.Peer_SendSnapshotServer) error {
	return p.network.ServeSnapshot(cutStream{s, p.node})
}

// cutStream breaks when its receiving node is cut off.
type cutStream struct {
	peerv1.Peer_SendSnapshotServer
	node *Node
}

func (s cutStream) Recv() (*peerv1.SnapshotChunk, error) {
	m, err := s.Peer_SendSnapshotServer.Recv()
	if err == nil && s.node.isCut() {
		return nil, status.Error(codes.Unavailable, "cut off")
	}
	return m, err
}

func (s cutStream) Send(m *peerv1.SnapshotAnswer) error {
	c := s.node.Cluster
	c.Mu.Lock()
	gag := c.Gag
	c.Mu.Unlock()
	if s.node.isCut() || gag != nil && gag(s.node.ID, m) {
		return status.Error(codes.Unavailable, "cut off")
	}
	return s.Peer_SendSnapshotServer.Send(m)
}

func (n *Node) isCut() bool {
	n.Cluster.Mu.Lock()
	defer n.Cluster.Mu.Unlock()
	return n.Cluster.cut[n.ID]
}
