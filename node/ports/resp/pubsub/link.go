package pubsub

import (
	"context"
	"sync"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/node/peers"
)

const (
	// MaxPayloadBytes is the size of the largest message that a link carries.
	MaxPayloadBytes = 4 << 20

	// frameBytes is the size at which a frame is full.
	frameBytes = 256 << 10
	// eventOverhead estimates the memory of an event or a delivery beside its name and payload.
	eventOverhead = 128
)

func eventSize(e *peerv1.PubSubEvent) int { return eventOverhead + len(e.Name) + len(e.Payload) }

// stream is either end of a Link call.
type stream interface {
	Send(*peerv1.PubSubFrame) error
	Recv() (*peerv1.PubSubFrame, error)
}

// link carries events to and from a peer in order. It never sends one twice (PS2). Its queue is bounded
// because every session waits for its own events; see maxUnacknowledged.
type link struct {
	peer *peer
	ctx  context.Context // ends with the link
	fail context.CancelCauseFunc
	out  *peers.Outbox[*peerv1.PubSubEvent]
	// detached is closed when the link has ended and the index no longer has the peer's subscribers.
	detached chan struct{}

	// Guarded by the broker's mutex.
	established bool   // the peer has said whether messages were missed
	reported    bool   // this node has said so too
	covered     uint64 // the last message that the queued events cover

	mu           sync.Mutex
	pending      []uint64      // the last message that each unacknowledged event covers
	acknowledged uint64        // events
	confirmed    uint64        // the last message that those cover
	progress     chan struct{} // closed and replaced when acknowledged grows
	processed    uint64        // events of the peer
}

func newLink(ctx context.Context, p *peer) *link {
	out := peers.NewOutbox(peers.Batching[*peerv1.PubSubEvent]{Limit: frameBytes, Size: eventSize, Heartbeats: true})
	l := &link{peer: p, out: out, detached: make(chan struct{}), progress: make(chan struct{})}
	l.ctx, l.fail = context.WithCancelCause(ctx)
	return l
}

func (l *link) enqueue(e *peerv1.PubSubEvent) { l.enqueueCovering(e, 0) }

// enqueueCovering returns the number of the event, for await.
func (l *link) enqueueCovering(e *peerv1.PubSubEvent, message uint64) uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.out.Push(e)
	l.pending = append(l.pending, message)
	return l.acknowledged + uint64(len(l.pending))
}

func (l *link) lastConfirmed() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.confirmed
}

// await returns when the peer has processed an event, the link is detached, or ctx has ended.
func (l *link) await(ctx context.Context, event uint64) {
	for ctx.Err() == nil {
		l.mu.Lock()
		done, progress := l.acknowledged >= event, l.progress
		l.mu.Unlock()
		if done {
			return
		}
		select {
		case <-progress:
		case <-l.detached:
			return
		case <-ctx.Done():
		}
	}
}

func (l *link) send(s stream) error {
	return l.out.Drain(l.ctx, func(events []*peerv1.PubSubEvent) error {
		l.mu.Lock()
		processed := l.processed
		l.mu.Unlock()
		return s.Send(&peerv1.PubSubFrame{Events: events, Acknowledged: processed})
	})
}

func (l *link) receive(s stream, apply func(*link, *peerv1.PubSubEvent) error) {
	applyFrame := func(frame *peerv1.PubSubFrame) error {
		for _, e := range frame.Events {
			if err := apply(l, e); err != nil {
				return err
			}
		}
		l.finish(frame)
		return nil
	}
	peers.Receive(s.Recv, applyFrame, l.fail)
}

// finish takes the acknowledgment in a frame, and has the frame's events acknowledged.
func (l *link) finish(frame *peerv1.PubSubFrame) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if frame.Acknowledged > l.acknowledged {
		close(l.progress)
		l.progress = make(chan struct{})
	}
	for l.acknowledged < frame.Acknowledged && len(l.pending) > 0 {
		l.confirmed = max(l.confirmed, l.pending[0])
		l.pending = l.pending[1:]
		l.acknowledged++
	}
	if len(frame.Events) > 0 {
		l.processed += uint64(len(frame.Events))
		l.out.ForceSend()
	}
}
