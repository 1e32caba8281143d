package pubsub

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/wake"
)

const (
	// MaxPayloadBytes is the size of the largest message that a link carries.
	MaxPayloadBytes = 4 << 20

	heartbeatInterval = time.Second
	// linkTimeout is how long a peer may be silent, and so how long a paused one can delay clients.
	linkTimeout = 3 * time.Second
	// frameBytes is the size from which a frame takes no further event.
	frameBytes = 256 << 10
	// eventOverhead estimates the memory of an event or a delivery beside its name and payload.
	eventOverhead = 128
)

var errSilent = fmt.Errorf("the peer was silent for %v", linkTimeout)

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
	work chan struct{} // capacity 1: there is something to send

	established bool // the peer has said whether messages were missed; guarded by the broker's mutex

	mu           sync.Mutex
	queue        []*peerv1.PubSubEvent
	enqueued     uint64
	acknowledged uint64        // of those enqueued
	progress     chan struct{} // closed and replaced when acknowledged grows
	processed    uint64        // events of the peer
}

func newLink(ctx context.Context, p *peer) *link {
	l := &link{peer: p, work: make(chan struct{}, 1), progress: make(chan struct{})}
	l.ctx, l.fail = context.WithCancelCause(ctx)
	return l
}

// enqueue returns the number of the event, for await.
func (l *link) enqueue(e *peerv1.PubSubEvent) uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.queue = append(l.queue, e)
	l.enqueued++
	wake.Up(l.work)
	return l.enqueued
}

// await returns when the peer has processed an event, or when the link or ctx has ended.
func (l *link) await(ctx context.Context, event uint64) {
	for ctx.Err() == nil && l.ctx.Err() == nil {
		l.mu.Lock()
		done, progress := l.acknowledged >= event, l.progress
		l.mu.Unlock()
		if done {
			return
		}
		select {
		case <-progress:
		case <-l.ctx.Done():
		case <-ctx.Done():
		}
	}
}

func (l *link) send(s stream) error {
	heartbeat := time.NewTicker(heartbeatInterval)
	defer heartbeat.Stop()
	for {
		select {
		case <-l.work:
		case <-heartbeat.C:
		case <-l.ctx.Done():
			return l.ctx.Err()
		}
		if err := s.Send(l.nextFrame()); err != nil {
			return err
		}
	}
}

// nextFrame takes the events that are waiting. Nothing is delayed to fill a frame.
func (l *link) nextFrame() *peerv1.PubSubFrame {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := 0
	for size := 0; n < len(l.queue) && size < frameBytes; n++ {
		size += eventSize(l.queue[n])
	}
	frame := &peerv1.PubSubFrame{Events: slices.Clone(l.queue[:n]), Acknowledged: l.processed}
	clear(l.queue[:n])
	if l.queue = l.queue[n:]; len(l.queue) > 0 {
		wake.Up(l.work)
	}
	return frame
}

func (l *link) receive(s stream, apply func(*link, *peerv1.PubSubEvent) error) error {
	for silence := time.AfterFunc(linkTimeout, func() { l.fail(errSilent) }); ; silence.Reset(linkTimeout) {
		frame, err := s.Recv()
		silence.Stop()
		if err != nil {
			return err
		}
		for _, e := range frame.Events {
			if err := apply(l, e); err != nil {
				return err
			}
		}
		l.finish(frame)
	}
}

// finish takes the acknowledgment in a frame, and has the frame's events acknowledged.
func (l *link) finish(frame *peerv1.PubSubFrame) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if frame.Acknowledged > l.acknowledged {
		close(l.progress)
		l.acknowledged, l.progress = frame.Acknowledged, make(chan struct{})
	}
	if len(frame.Events) > 0 {
		l.processed += uint64(len(frame.Events))
		wake.Up(l.work)
	}
}
