package holds

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"github.com/ringfort/ringfort/internal/kverr"
)

// These bound the weight of the requests in a Queue.
const (
	maxUserQueued = 2048 * minWeight
	maxNodeQueued = 4 * maxUserQueued
)

// Queue orders each user's rivals: holders of which one writes what the other reads. If they held their
// ranges together, they would still conflict. A request waits only for earlier ones, so there is no
// deadlock. The zero value is ready for concurrent use.
type Queue struct {
	mu     sync.Mutex
	byUser map[string]*userQueue
	weight int
	joined uint64
}

type userQueue struct {
	turns  []*turn // by number
	weight int
}

type turn struct {
	*Request
	number uint64
	done   chan struct{}
}

// AwaitTurn returns when the turns of the request's earlier rivals have ended. Unless it fails, the caller
// must call end once. The request must have a range.
func (q *Queue) AwaitTurn(ctx context.Context, r *Request) (end func(), err error) {
	t := q.join(r)
	if t == nil {
		return nil, &kverr.Error{Kind: kverr.Overloaded, RetryAfter: retryAfter, Message: "too many holds are waiting for their turn; retry"}
	}
	// The nearest rival comes first, so that the end of a turn wakes few others.
	for ahead := q.before(t); ahead != nil; ahead = q.before(ahead) {
		if !r.disturbs(ahead.Request) && !ahead.disturbs(r) {
			continue
		}
		select {
		case <-ahead.done:
		case <-ctx.Done():
			q.leave(t)
			return nil, kverr.New(kverr.Deadline, "the hold was canceled while it waited: %w", ctx.Err())
		}
	}
	return func() { q.leave(t) }, nil
}

// join returns nil if the queue is full.
func (q *Queue) join(r *Request) *turn {
	q.mu.Lock()
	defer q.mu.Unlock()
	u := cmp.Or(q.byUser[r.user], new(userQueue))
	if u.weight+r.weight > maxUserQueued || q.weight+r.weight > maxNodeQueued {
		return nil
	}
	if q.byUser == nil {
		q.byUser = make(map[string]*userQueue)
	}
	q.byUser[r.user] = u
	q.joined++
	t := &turn{r, q.joined, make(chan struct{})}
	u.turns = append(u.turns, t)
	u.weight += r.weight
	q.weight += r.weight
	return t
}

// before returns the user's last turn before t, which may have ended itself. The caller has a turn in the queue.
func (q *Queue) before(t *turn) *turn {
	q.mu.Lock()
	defer q.mu.Unlock()
	turns := q.byUser[t.user].turns
	i, _ := slices.BinarySearchFunc(turns, t.number, func(other *turn, number uint64) int { return cmp.Compare(other.number, number) })
	if i == 0 {
		return nil
	}
	return turns[i-1]
}

func (q *Queue) leave(t *turn) {
	q.mu.Lock()
	defer q.mu.Unlock()
	u := q.byUser[t.user]
	u.turns = slices.DeleteFunc(u.turns, func(other *turn) bool { return other == t })
	u.weight -= t.weight
	q.weight -= t.weight
	if len(u.turns) == 0 {
		delete(q.byUser, t.user)
	}
	close(t.done)
}
