package pubsub

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/clientmem"
)

const (
	// maxBacklog bounds the messages that wait for one subscriber. It is Redis's default too.
	maxBacklog = 32 << 20
	// maxUnacknowledged is how many bytes of events a session may queue before it waits for the peers.
	maxUnacknowledged = 256 << 10
)

var errTooSlow = fmt.Errorf("more than %d MiB of messages were waiting for it", maxBacklog>>20)

// Delivery is a message for one subscription. Its bytes are shared and must not be modified.
type Delivery struct {
	Topic            Topic
	Channel, Payload []byte
	FromNode         bool   // no client has published it
	Key              []byte // the stored key that it is about, if any
}

func (d Delivery) size() int { return eventOverhead + len(d.Channel) + len(d.Payload) + len(d.Key) }

// Client is the connection behind a session. Its functions are called from any goroutine, and must neither
// block nor use the broker.
type Client struct {
	// Memory is charged for subscriptions and for messages in both directions.
	Memory *clientmem.Account
	// Wake says that Receive has messages.
	Wake func()
	// Wants reports whether a message about a key should be queued.
	Wants func(Delivery) bool
	// Disconnect is called once if the session is dropped.
	Disconnect func(reason error)
}

// Session publishes and subscribes for one connection. Apart from Drop, it belongs to one goroutine.
type Session struct {
	broker *Broker
	ctx    context.Context
	client Client
	topics [kinds]map[string]struct{}

	unacknowledged      map[*link]uint64 // the latest event on each link
	unacknowledgedBytes int

	mu      sync.Mutex
	inbox   []Delivery
	backlog int // bytes, including those that Receive is handing over
	dropped bool
}

// NewSession returns a session that stops waiting for other nodes when ctx ends.
func (b *Broker) NewSession(ctx context.Context, c Client) *Session {
	return &Session{broker: b, ctx: ctx, client: c, topics: [kinds]map[string]struct{}{{}, {}, {}}, unacknowledged: make(map[*link]uint64)}
}

// Topics returns the names of the session's subscriptions in order.
func (s *Session) Topics(kind Kind) []string { return slices.Sorted(maps.Keys(s.topics[kind])) }

// TopicCount is the length of Topics.
func (s *Session) TopicCount(kind Kind) int { return len(s.topics[kind]) }

// Subscribed reports whether the session has any subscription. It accepts nil.
func (s *Session) Subscribed() bool {
	return s != nil && len(s.topics[Channel])+len(s.topics[Pattern])+len(s.topics[ShardChannel]) > 0
}

// Has reports whether the session has a subscription.
func (s *Session) Has(t Topic) bool {
	_, has := s.topics[t.Kind][t.Name]
	return has
}

// Subscribe adds a subscription unless the session has it.
func (s *Session) Subscribe(t Topic) error {
	if _, has := s.topics[t.Kind][t.Name]; has {
		return nil
	}
	if err := s.client.Memory.Reserve(t.size()); err != nil {
		return err
	}
	if err := s.broker.subscribe(s, t); err != nil {
		s.client.Memory.Adjust(-t.size())
		return err
	}
	s.topics[t.Kind][t.Name] = struct{}{}
	s.throttle(t.size())
	return nil
}

// Unsubscribe removes a subscription if the session has it. Receive may still have messages for it.
func (s *Session) Unsubscribe(t Topic) {
	if _, has := s.topics[t.Kind][t.Name]; has {
		delete(s.topics[t.Kind], t.Name)
		s.broker.unsubscribe(s, t)
		s.client.Memory.Adjust(-t.size())
		s.throttle(t.size())
	}
}

// Publish sends a message and returns the number of subscriptions that it is sent to. It keeps the payload.
func (s *Session) Publish(channel Topic, payload []byte) int {
	receivers := s.broker.publish(s, channel, payload)
	s.throttle(eventOverhead + len(channel.Name) + len(payload))
	return receivers
}

func (s *Session) send(l *link, e *peerv1.PubSubEvent) {
	s.unacknowledged[l] = s.broker.sendLocked(l, e)
}

// throttle charges an event that may have been queued. If there is no room for it, it waits instead.
func (s *Session) throttle(bytes int) {
	switch {
	case len(s.unacknowledged) == 0:
	case s.unacknowledgedBytes+bytes <= maxUnacknowledged && s.client.Memory.Reserve(bytes) == nil:
		s.unacknowledgedBytes += bytes
	default:
		s.Flush()
	}
}

// Flush waits until the session's earlier calls have taken effect on all linked nodes (PS1). It accepts nil.
func (s *Session) Flush() {
	if s == nil || len(s.unacknowledged) == 0 {
		return
	}
	for l, event := range s.unacknowledged {
		l.await(s.ctx, event)
	}
	clear(s.unacknowledged)
	s.client.Memory.Adjust(-s.unacknowledgedBytes)
	s.unacknowledgedBytes = 0
}

// deliver never waits for the subscriber.
func (s *Session) deliver(d Delivery) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.dropped || s.backlog+d.size() > maxBacklog {
		s.dropLocked(errTooSlow)
		return
	}
	if err := s.client.Memory.Reserve(d.size()); err != nil {
		s.dropLocked(err)
		return
	}
	s.backlog += d.size()
	if s.inbox = append(s.inbox, d); len(s.inbox) == 1 {
		s.client.Wake()
	}
}

// Receive passes the waiting messages to write. An error drops the session.
func (s *Session) Receive(write func(Delivery) error) {
	s.mu.Lock()
	batch, dropped := s.inbox, s.dropped
	s.inbox = nil
	s.mu.Unlock()
	for i, d := range batch {
		if !dropped {
			if err := write(d); err != nil {
				s.Drop(err)
			}
		}
		batch[i] = Delivery{}
		s.client.Memory.Adjust(-d.size())
		s.mu.Lock()
		s.backlog, dropped = s.backlog-d.size(), s.dropped
		s.mu.Unlock()
	}
}

// Drop disconnects the client, which receives no further message (PS3).
func (s *Session) Drop(reason error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dropLocked(reason)
}

func (s *Session) dropLocked(reason error) {
	if !s.dropped {
		s.dropped = true
		s.broker.dropped.Add(1)
		s.client.Disconnect(reason)
	}
}

// Close removes all subscriptions and discards the waiting messages. It accepts nil.
func (s *Session) Close() {
	if s == nil {
		return
	}
	for kind, names := range s.topics {
		for name := range names {
			s.Unsubscribe(Topic{Kind(kind), name})
		}
	}
	s.Receive(func(Delivery) error { return nil })
	s.Flush()
}
