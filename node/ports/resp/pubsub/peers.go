package pubsub

import (
	"context"
	"sync"
	"time"

	"google.golang.org/grpc"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/node/peers"
	"github.com/ringfort/ringfort/shardmap"
)

// This file keeps one link open to every other node.

// retryInterval is how often a broker looks for new members and calls those that have no link.
const retryInterval = time.Second

// peer is another node, with or without a link.
type peer struct {
	id        shardmap.NodeID
	called    chan struct{} // capacity 1: it has asked for a link
	tried     chan struct{} // closed when a link was established or a call has failed
	markTried func()
	lost      bool   // its link has failed; guarded by the broker's mutex
	confirmed uint64 // the last message that it confirmed on an earlier link; also guarded by it
}

func (b *Broker) followMembers() {
	first, cancel := context.WithTimeout(b.life, peers.SilenceTimeout)
	for _, p := range b.members() {
		select {
		case <-p.tried:
		case <-first.Done():
		}
	}
	cancel()
	close(b.ready)
	for clock.Sleep(b.life, retryInterval) == nil {
		b.members()
		b.sendCheckpoints()
	}
}

// members returns the other nodes of the shard map, and starts connecting to new ones.
func (b *Broker) members() (others []*peer) {
	nodes := b.opts.Map().Nodes()
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, node := range nodes {
		if node.ID != b.opts.Self {
			others = append(others, b.peerLocked(node.ID))
		}
	}
	return others
}

func (b *Broker) peerLocked(id shardmap.NodeID) *peer {
	p := b.peers[id]
	if p == nil {
		p = &peer{id: id, called: make(chan struct{}, 1), tried: make(chan struct{})}
		p.markTried = sync.OnceFunc(func() { close(p.tried) })
		b.peers[id] = p
		b.running.Go(func() { b.keepLinked(p) })
	}
	return p
}

// keepLinked runs until the peer is removed from the cluster.
func (b *Broker) keepLinked(p *peer) {
	for member := true; member; _, member = b.opts.Map().Node(p.id) {
		if b.needsLink(p) {
			if err := b.call(p); err != nil { // also if the node has no Redis port
				b.opts.Logger.Debug("cannot link to a node for pub/sub", "peer", p.id.Short(), "error", err)
				p.markTried()
			}
		}
		select {
		case <-time.After(retryInterval):
		case <-p.called:
		case <-b.life.Done():
			return
		}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.peers, p.id)
}

func (b *Broker) needsLink(p *peer) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.links[p.id] == nil && !b.closed
}

// call greets a peer. If this node has the lower ID, the stream becomes their link. Otherwise the peer
// calls back, so two nodes that call each other still get only one link.
func (b *Broker) call(p *peer) error {
	ctx, cancel := context.WithCancel(b.life)
	defer cancel()
	timeout := time.AfterFunc(peers.SilenceTimeout, cancel)
	defer timeout.Stop()
	conn, release, err := b.opts.Dial(ctx, p.id)
	if err != nil {
		return err
	}
	defer release()
	s, err := peerv1.NewPubSubClient(conn).Link(ctx, grpc.MaxCallRecvMsgSize(2*MaxPayloadBytes))
	if err != nil {
		return err
	}
	_ = s.Send(&peerv1.PubSubFrame{ClusterId: b.opts.Map().ClusterID(), NodeId: string(b.opts.Self)}) // Recv reports a failure
	if _, err = s.Recv(); err == nil && timeout.Stop() && b.opts.Self < p.id {
		b.serve(p, s)
	}
	return err
}

// Link implements peerv1.PubSubServer.
func (b *Broker) Link(s peerv1.PubSub_LinkServer) error {
	greeting, err := s.Recv()
	if err != nil {
		return err
	}
	p, err := b.admit(greeting)
	if err != nil {
		return err
	}
	defer b.running.Done()
	b.Start()
	if err := s.Send(&peerv1.PubSubFrame{}); err != nil {
		return err
	}
	if p.id < b.opts.Self {
		b.serve(p, s)
	} else {
		wake.Up(p.called)
	}
	return nil
}

// admit adds a call to b.running. The caller may be too new to be in this node's shard map.
func (b *Broker) admit(greeting *peerv1.PubSubFrame) (*peer, error) {
	if own := b.opts.Map().ClusterID(); own == "" || greeting.ClusterId != own {
		return nil, kverr.New(kverr.WrongCluster, "node %s belongs to cluster %q, not to %q", b.opts.Self.Short(), own, greeting.ClusterId)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closed {
		return nil, errClosed
	}
	b.running.Add(1)
	return b.peerLocked(shardmap.NodeID(greeting.NodeId)), nil
}
