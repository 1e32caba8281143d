package scanpool

import (
	"context"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/metadata"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
)

const (
	// maxIdle is the number of scans that a node runs at once.
	maxIdle = 64
	// idleTimeout is well below the node's, so a scan does not get a stream that the node is closing.
	idleTimeout = 5 * time.Second
	// maxLoan is how long a scan may have a stream that is reused. Together with idleTimeout, it is below
	// the 30 s after which a node closes an idle stream.
	maxLoan = 15 * time.Second
	// shortDeadline is above the half second by which a node may delay a refusal (docs/design/users.md).
	shortDeadline = 750 * time.Millisecond
)

// Pool holds the idle streams of a connection. It is safe for concurrent use.
type Pool struct {
	service kvv1.RangesClient

	mu   sync.Mutex
	idle []*Stream // the most recently used is last
}

// New returns an empty pool. Its streams end when the service's connection is closed.
func New(service kvv1.RangesClient) *Pool {
	return &Pool{service: service}
}

// Stream is a stream that one scan has borrowed.
type Stream struct {
	kvv1.Ranges_ScanClient
	pool     *Pool // nil if the stream is not reusable
	cancel   context.CancelFunc
	detach   func() bool // from the context of the scan
	expiry   *time.Timer
	borrowed time.Time
	pacer    *Pacer // of the current scan, if the node waits for grants
	// Unconfirmed says that the last scan was stopped, so the node may have ended the stream instead of keeping it.
	Unconfirmed bool
}

// Get returns an idle stream or opens one. The stream ends with ctx unless it is released first.
func (p *Pool) Get(ctx context.Context) (s *Stream, err error) {
	if needsOwnStream(ctx) {
		life, cancel := context.WithCancel(ctx)
		own, err := p.service.Scan(life)
		return &Stream{Ranges_ScanClient: own, cancel: cancel}, err
	}
	if s = p.pop(); s != nil {
		s.detach, s.borrowed = context.AfterFunc(ctx, s.cancel), time.Now()
		return s, nil
	}
	life, cancel := context.WithCancel(context.Background())
	s = &Stream{pool: p, cancel: cancel, detach: context.AfterFunc(ctx, cancel), borrowed: time.Now()}
	s.Ranges_ScanClient, err = p.service.Scan(life)
	return s, err
}

// needsOwnStream reports whether the node must learn the headers or the deadline of a scan. It could
// otherwise delay a refusal until the scan has timed out for no apparent reason.
func needsOwnStream(ctx context.Context) bool {
	_, hasHeaders := metadata.FromOutgoingContext(ctx)
	deadline, hasDeadline := ctx.Deadline()
	return hasHeaders || hasDeadline && time.Until(deadline) < shortDeadline
}

func (p *Pool) pop() *Stream {
	p.mu.Lock()
	defer p.mu.Unlock()
	for last := len(p.idle) - 1; last >= 0; last-- {
		s := p.idle[last]
		p.idle = slices.Delete(p.idle, last, last+1)
		if s.expiry.Stop() {
			return s
		}
	}
	return nil
}

// Reusable reports whether the scan should ask the node to keep the stream open.
func (s *Stream) Reusable() bool { return s.pool != nil }

// Release returns a stream that the node has kept open, after its last page was received.
func (s *Stream) Release() {
	// The node may have sent the last page of a slow loop long ago, and have closed the stream since.
	if !s.Reusable() || time.Since(s.borrowed) > maxLoan || !s.detach() {
		return
	}
	p := s.pool
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.idle) == maxIdle {
		s.cancel()
		return
	}
	s.detach, s.expiry = nil, time.AfterFunc(idleTimeout, s.expire)
	p.idle = append(p.idle, s)
}

func (s *Stream) expire() {
	s.cancel()
	p := s.pool
	p.mu.Lock()
	defer p.mu.Unlock()
	p.idle = slices.DeleteFunc(p.idle, func(other *Stream) bool { return other == s })
}
