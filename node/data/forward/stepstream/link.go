package stepstream

import (
	"context"
	"sync"
	"time"

	"google.golang.org/grpc"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/data/leadersearch"
	"github.com/ringfort/ringfort/node/peers"
)

const (
	// maxResponseBytes exceeds the largest vote, which has the answers of both branches.
	maxResponseBytes = 64 << 20
	// batchBytes is the size at which a message is full.
	batchBytes = 256 << 10
	// itemOverhead stands for the small fields of a step or response.
	itemOverhead = 128
)

// newOutbox returns the outbox of either end. It yields because a log entry wakes many goroutines at once.
func newOutbox[T comparable](size func(T) int) *peers.Outbox[T] {
	return peers.NewOutbox(peers.Batching[T]{Limit: batchBytes, Size: size, Yield: true})
}

// link is the client's end of one stream.
type link struct {
	out *peers.Outbox[*call]

	mu     sync.Mutex
	calls  map[uint64]*call // unanswered, whether they have been sent or not
	lastID uint64
	err    error // why the stream has ended
}

type call struct {
	request  *peerv1.StepRequest
	deadline time.Time
	response chan *peerv1.StepResponse // closed if the stream ends first
}

func newLink() *link {
	return &link{out: newOutbox(func(c *call) int { return itemOverhead + len(c.request.Step) }), calls: make(map[uint64]*call)}
}

func (l *link) call(ctx context.Context, request *peerv1.StepRequest) (*peerv1.StepResponse, error) {
	c := &call{request: request, response: make(chan *peerv1.StepResponse, 1)}
	c.deadline, _ = ctx.Deadline()
	if err := l.enqueue(c); err != nil {
		return nil, kverr.New(kverr.Unavailable, "%v", err)
	}
	var cause error
	select {
	case response, answered := <-c.response:
		if answered {
			return response, nil
		}
		cause = l.err // it was set before the channel was closed
	case <-ctx.Done():
		cause = ctx.Err()
		l.remove(c.request.Id)
	}
	if neverSent := l.out.Withdraw(c); neverSent {
		return nil, kverr.New(kverr.Unavailable, "%v", cause)
	}
	return nil, leadersearch.Classify(cause)
}

func (l *link) enqueue(c *call) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.err == nil {
		l.lastID++
		c.request.Id, l.calls[l.lastID] = l.lastID, c
		l.out.Push(c)
	}
	return l.err
}

// remove returns nil if the call has already ended.
func (l *link) remove(id uint64) *call {
	l.mu.Lock()
	defer l.mu.Unlock()
	c := l.calls[id]
	delete(l.calls, id)
	return c
}

// run opens the stream and uses it until it fails. Nothing is sent after run has returned.
func (l *link) run(ctx context.Context, peer peerv1.PeerClient, clusterID string) error {
	var sender sync.WaitGroup
	defer sender.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := peer.ApplySteps(ctx, grpc.MaxCallRecvMsgSize(maxResponseBytes))
	if err != nil {
		return err
	}
	sender.Go(func() {
		// A failed Send ends the stream, and Recv reports the reason.
		_ = l.out.Drain(ctx, func(calls []*call) error { return stream.Send(pack(clusterID, calls)) })
	})
	for {
		message, err := stream.Recv()
		if err != nil {
			return err
		}
		for _, response := range message.Responses {
			if c := l.remove(response.Id); c != nil {
				c.response <- response
			}
		}
	}
}

func pack(clusterID string, calls []*call) *peerv1.ApplyStepsRequest {
	message := &peerv1.ApplyStepsRequest{ClusterId: clusterID, Requests: make([]*peerv1.StepRequest, len(calls))}
	now := time.Now()
	for i, c := range calls {
		c.request.TimeLeftUs = uint64(max(c.deadline.Sub(now), 0).Microseconds())
		message.Requests[i] = c.request
	}
	return message
}

// fail ends all calls, and refuses later ones.
func (l *link) fail(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.err = wire.ErrorFromStatus(err, wire.MaybeSent)
	for id, c := range l.calls {
		close(c.response)
		delete(l.calls, id)
	}
}
