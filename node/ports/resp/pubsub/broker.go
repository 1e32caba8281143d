package pubsub

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"google.golang.org/grpc"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// topicShare limits the topics of the cluster, which every node stores, to a quarter of client memory.
	topicShare = 4
	// maxSiblings bounds the patterns with one literal prefix, because a message is tested against each.
	maxSiblings = 1024
)

var errClosed = kverr.New(kverr.Closed, "the node is stopping")

// Options configure a Broker.
type Options struct {
	Self shardmap.NodeID
	Map  func() *shardmap.Map
	// Dial is peers.Pool.Fresh.
	Dial   func(context.Context, shardmap.NodeID) (conn *grpc.ClientConn, release func(), err error)
	Memory *clientmem.Pool
	Logger *slog.Logger
}

// Broker routes the messages of one node. It is safe for concurrent use.
type Broker struct {
	peerv1.UnimplementedPubSubServer

	opts    Options
	life    context.Context
	end     context.CancelFunc
	running sync.WaitGroup
	ready   chan struct{} // closed when each peer has been linked or found unreachable
	dropped atomic.Uint64 // sessions

	mu              sync.Mutex
	started, closed bool
	history         history
	subscriptions   int // of local sessions
	index           index
	localBytes      int // of the topics with local subscribers
	peers           map[shardmap.NodeID]*peer
	links           map[shardmap.NodeID]*link
}

// New returns an idle broker.
func New(opts Options) *Broker {
	b := &Broker{
		opts: opts, ready: make(chan struct{}), index: newIndex(),
		peers: make(map[shardmap.NodeID]*peer), links: make(map[shardmap.NodeID]*link),
	}
	b.life, b.end = context.WithCancel(context.Background())
	return b
}

// Start connects to the other nodes if that has not begun yet. The channel is closed within a few seconds,
// once their subscriptions are known. Callers wait for it before they subscribe, publish or count.
func (b *Broker) Start() <-chan struct{} {
	select {
	case <-b.ready:
	default:
		b.mu.Lock()
		defer b.mu.Unlock()
		if !b.started && !b.closed {
			b.started = true
			b.running.Go(b.followMembers)
		}
	}
	return b.ready
}

// Close must follow that of all sessions. Unless ctx has ended, it tells the other nodes that no message was
// lost, so that they keep their subscribers.
func (b *Broker) Close(ctx context.Context) {
	b.mu.Lock()
	b.closed = true
	links := slices.Collect(maps.Values(b.links))
	b.mu.Unlock()
	if ctx.Err() == nil {
		for _, l := range links {
			l.enqueue(&peerv1.PubSubEvent{Type: peerv1.PubSubEvent_TYPE_LEAVING})
		}
	}
	for _, l := range links {
		select {
		case <-l.ctx.Done():
		case <-ctx.Done():
		}
	}
	b.end()
	b.running.Wait()
}

// Stats describe one node, for its metrics.
type Stats struct {
	Subscriptions, LostPeers int
	Published, Dropped       uint64
}

// Stats returns the current values.
func (b *Broker) Stats() Stats {
	b.mu.Lock()
	defer b.mu.Unlock()
	return Stats{Subscriptions: b.subscriptions, LostPeers: b.lostPeersLocked(), Published: b.history.published, Dropped: b.dropped.Load()}
}

// Subscribers counts the subscriptions to exactly this topic.
func (b *Broker) Subscribers(t Topic) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.index.find(t).count()
}

// Receivers counts the subscriptions that a message to a channel would reach.
func (b *Broker) Receivers(channel Topic) (n int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for a := range b.index.matching(channel) {
		n += a.count()
	}
	return n
}

// Topics returns the names of the topics that have subscribers.
func (b *Broker) Topics(kind Kind) []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Collect(maps.Keys(b.index.byName[kind]))
}

// TopicCount is the length of Topics.
func (b *Broker) TopicCount(kind Kind) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.index.byName[kind])
}

func (b *Broker) subscribe(s *Session, t Topic) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	a := b.index.find(t)
	if a == nil && t.Kind == Pattern && len(b.index.siblings(t)) >= maxSiblings {
		return kverr.New(kverr.Invalid, "%d patterns already have the same text before their first wildcard; use a longer prefix", maxSiblings)
	}
	if a == nil || len(a.local) == 0 {
		if limit := b.opts.Memory.Limit() / topicShare / int64(len(b.peers)+1); int64(b.localBytes+t.size()) > limit {
			return kverr.New(kverr.Overloaded, "the subscriptions on this node have reached their limit of %d bytes; use another node, or raise --max-client-memory", limit)
		}
		b.localBytes += t.size()
	}
	a = b.index.findOrAdd(t)
	a.local[s] = struct{}{}
	b.subscriptions++
	b.announceLocked(s, a)
	return nil
}

func (b *Broker) unsubscribe(s *Session, t Topic) {
	b.mu.Lock()
	defer b.mu.Unlock()
	a := b.index.find(t)
	b.subscriptions--
	if delete(a.local, s); len(a.local) == 0 {
		b.localBytes -= t.size()
	}
	b.announceLocked(s, a)
	b.index.removeIfEmpty(a)
}

func (b *Broker) announceLocked(s *Session, a *audience) {
	event := interestIn(a)
	for _, l := range b.links {
		s.send(l, event)
	}
}

func interestIn(a *audience) *peerv1.PubSubEvent {
	return &peerv1.PubSubEvent{Type: peerv1.PubSubEvent_TYPE_INTEREST, Kind: uint32(a.topic.Kind), Name: []byte(a.topic.Name), Subscribers: uint32(len(a.local))}
}

func (b *Broker) publish(s *Session, channel Topic, payload []byte) (receivers int) {
	event := &peerv1.PubSubEvent{Type: peerv1.PubSubEvent_TYPE_MESSAGE, Kind: uint32(channel.Kind), Name: []byte(channel.Name), Payload: payload}
	sent := make(map[*link]bool)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.history.add(channel)
	for a := range b.index.matching(channel) {
		receivers += a.count()
		a.deliver(event)
		for l := range a.remote {
			if !sent[l] { // PS2: the peer finds all its audiences from one copy
				sent[l] = true
				s.send(l, event)
			}
		}
	}
	return receivers
}

func (a *audience) deliver(message *peerv1.PubSubEvent) {
	for s := range a.local {
		s.deliver(Delivery{Topic: a.topic, Channel: message.Name, Payload: message.Payload})
	}
}
