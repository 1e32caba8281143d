package turns

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
)

const (
	// These bound the weight of the requests in a Queue.
	maxLineWeight  = 8192
	maxQueueWeight = 4 * maxLineWeight

	retryAfter = 20 * time.Millisecond
)

// Request is a request for a turn. R is its own type.
type Request[R any] interface {
	// Line names the requests among which it may have rivals.
	Line() string
	// IsRivalOf reports whether it would conflict with another request of its line. It is symmetric.
	IsRivalOf(other R) bool
	// Weight is its share of the queue's capacity. It may be 0 if the caller bounds its requests itself.
	Weight() int
}

// Queue orders rivals by their arrival. A request waits only for earlier ones, so there is no deadlock.
// The zero value is ready for concurrent use.
type Queue[R Request[R]] struct {
	mu     sync.Mutex
	lines  map[string]*line[R]
	weight int
	joined uint64
}

type line[R any] struct {
	turns  []*turn[R] // by number
	weight int
}

type turn[R any] struct {
	request R
	number  uint64
	ended   chan struct{}
}

// Await returns when the turns of the request's earlier rivals have ended. Unless it fails, the caller must
// call end, and may do so more than once.
func (q *Queue[R]) Await(ctx context.Context, r R) (end func(), err error) {
	t := q.join(r)
	if t == nil {
		return nil, &kverr.Error{Kind: kverr.Overloaded, RetryAfter: retryAfter, Message: "too many requests are waiting for their turn; retry"}
	}
	leave := sync.OnceFunc(func() { q.leave(t) })
	// The nearest rival comes first, so that the end of a turn wakes few others.
	for ahead := q.before(t); ahead != nil; ahead = q.before(ahead) {
		if !r.IsRivalOf(ahead.request) {
			continue
		}
		select {
		case <-ahead.ended:
		case <-ctx.Done():
			leave()
			return nil, kverr.New(kverr.Deadline, "the request was canceled while it waited for its turn: %w", ctx.Err())
		}
	}
	return leave, nil
}

// join returns nil if the queue is full.
func (q *Queue[R]) join(r R) *turn[R] {
	q.mu.Lock()
	defer q.mu.Unlock()
	l := cmp.Or(q.lines[r.Line()], new(line[R]))
	if l.weight+r.Weight() > maxLineWeight || q.weight+r.Weight() > maxQueueWeight {
		return nil
	}
	if q.lines == nil {
		q.lines = make(map[string]*line[R])
	}
	q.lines[r.Line()] = l
	q.joined++
	t := &turn[R]{r, q.joined, make(chan struct{})}
	l.turns = append(l.turns, t)
	l.weight += r.Weight()
	q.weight += r.Weight()
	return t
}

// before returns the line's last turn before t, which may have ended itself. The caller has a turn in the line.
func (q *Queue[R]) before(t *turn[R]) *turn[R] {
	q.mu.Lock()
	defer q.mu.Unlock()
	turns := q.lines[t.request.Line()].turns
	i, _ := slices.BinarySearchFunc(turns, t.number, func(other *turn[R], number uint64) int { return cmp.Compare(other.number, number) })
	if i == 0 {
		return nil
	}
	return turns[i-1]
}

func (q *Queue[R]) leave(t *turn[R]) {
	q.mu.Lock()
	defer q.mu.Unlock()
	r := t.request
	l := q.lines[r.Line()]
	l.turns = slices.DeleteFunc(l.turns, func(other *turn[R]) bool { return other == t })
	l.weight -= r.Weight()
	q.weight -= r.Weight()
	if len(l.turns) == 0 {
		delete(q.lines, r.Line())
	}
	close(t.ended)
}
