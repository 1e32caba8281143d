package blocking

import (
	"context"
	"sync"
	"time"

	"google.golang.org/grpc"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/node/data/leadersearch"
	"github.com/ringfort/ringfort/node/peers"
	"github.com/ringfort/ringfort/shardmap"
)

// ClientOptions configure a Client. All are required.
type ClientOptions struct {
	Local   *Server
	Dial    func(context.Context, shardmap.NodeID) (*grpc.ClientConn, error)
	Leaders *leadersearch.Tracker
}

// Client carries the tickets of a node's waits, over one link for each node that they go to.
type Client struct {
	opts    ClientOptions
	life    context.Context
	stop    context.CancelFunc
	running sync.WaitGroup

	mu     sync.Mutex // also guards all links and tickets
	links  map[shardmap.NodeID]*link
	lastID uint64
}

// NewClient returns a client, which connects to nothing until it is used.
func NewClient(opts ClientOptions) *Client {
	c := &Client{opts: opts, links: make(map[shardmap.NodeID]*link)}
	c.life, c.stop = context.WithCancel(context.Background())
	return c
}

// Close ends the links. All waits must have ended.
func (c *Client) Close() {
	c.stop()
	c.running.Wait()
}

// maxBatch keeps a message with the longest keys within the limit of the transport.
const maxBatch = 128

// newOutbox returns the outbox of either end of a link. It is bounded by time, because a link that
// carries nothing ends after peers.SilenceTimeout.
func newOutbox[T comparable]() *peers.Outbox[T] {
	return peers.NewOutbox(peers.Batching[T]{Limit: maxBatch, Size: func(T) int { return 1 }, Heartbeats: true})
}

// link is the client's end of a stream. It is not used again after a failure.
type link struct {
	*Client
	node    shardmap.NodeID
	out     *peers.Outbox[*peerv1.WaitTicket]
	tickets map[uint64]*ticket
	shards  map[shardmap.ShardID]*linkedShard
}

// linkedShard watches whether the node of a link still leads the shard of some tickets.
type linkedShard struct {
	id      shardmap.ShardID
	tickets int
	stop    func()
}

func (l *link) addLocked(t *ticket, shard shardmap.ShardID) {
	s := l.shards[shard]
	if s == nil {
		s = &linkedShard{id: shard}
		s.stop = l.opts.Leaders.Watch(leadersearch.Target{Node: l.node, Shard: shard, Repeatable: true, Blocking: true}, func() { l.leave(s) })
		l.shards[shard] = s
	}
	s.tickets++
	l.lastID++
	t.link, t.shard, t.id = l, s, l.lastID
	l.tickets[t.id] = t
}

func (l *link) removeLocked(t *ticket) {
	delete(l.tickets, t.id)
	t.link = nil
	if t.shard.tickets--; t.shard.tickets == 0 {
		t.shard.stop()
		delete(l.shards, t.shard.id)
	}
}

// leave withdraws the tickets of a shard that has another leader, since a silent one cannot drop them.
func (l *link) leave(s *linkedShard) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, t := range l.tickets {
		if t.shard == s {
			l.out.Push(&peerv1.WaitTicket{Id: t.id})
			t.noteLocked(dropped, 0)
		}
	}
}

func (c *Client) linkLocked(node shardmap.NodeID) *link {
	l := c.links[node]
	if l == nil {
		l = &link{Client: c, node: node, out: newOutbox[*peerv1.WaitTicket](), tickets: make(map[uint64]*ticket)}
		l.shards = make(map[shardmap.ShardID]*linkedShard)
		if c.links[node] = l; node == c.opts.Local.opts.Self {
			c.running.Go(l.runLocal)
		} else {
			c.running.Go(l.runRemote)
		}
	}
	return l
}

// runLocal cannot fail, and ends with the client.
func (l *link) runLocal() {
	s := l.opts.Local.newSession()
	defer s.close()
	l.running.Go(func() { _ = s.out.Drain(l.life, l.apply) })
	_ = l.out.Drain(l.life, s.apply)
}

// runRemote treats all failures alike, because the tickets have to look for their leader in any case.
func (l *link) runRemote() {
	defer l.dropTickets()
	ctx, end := context.WithCancelCause(l.life)
	defer end(nil)
	timeout := time.AfterFunc(peers.SilenceTimeout, func() { end(nil) })
	stream, err := l.open(ctx)
	timeout.Stop()
	if err != nil {
		return
	}
	apply := func(r *peerv1.WaitResponse) error { return l.apply(r.Notices) }
	l.running.Go(func() { peers.Receive(stream.Recv, apply, end) })
	cluster := l.opts.Local.opts.Map().ClusterID()
	_ = l.out.Drain(ctx, func(batch []*peerv1.WaitTicket) error {
		return stream.Send(&peerv1.WaitRequest{ClusterId: cluster, Tickets: batch})
	})
}

func (l *link) open(ctx context.Context) (peerv1.Blocking_WaitClient, error) {
	conn, err := l.opts.Dial(ctx, l.node)
	if err != nil {
		return nil, err
	}
	return peerv1.NewBlockingClient(conn).Wait(ctx)
}

func (l *link) apply(notices []*peerv1.WaitNotice) error {
	for _, n := range notices { // a node without a replica has no other way to learn of an election
		if n.Status != dropped && n.Term > 0 {
			l.opts.Leaders.Learn(shardmap.LeaderHint{Shard: shardmap.ShardID(n.Shard), Term: n.Term, Node: l.node})
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, n := range notices {
		if t := l.tickets[n.Id]; t != nil {
			t.noteLocked(n.Status, n.Version)
		}
	}
	return nil
}

func (l *link) dropTickets() {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.links, l.node)
	for _, t := range l.tickets {
		t.noteLocked(dropped, 0)
	}
}
