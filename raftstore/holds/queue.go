package holds

import (
	"context"
	"slices"
	"sync"

	"github.com/ringfort/ringfort/internal/keyrange"
	"github.com/ringfort/ringfort/internal/kverr"
)

// maxQueued bounds the requests of one user in a Queue.
const maxQueued = 1024

// Queue orders each user's requests for holds on overlapping ranges, because two transactions that
// hold a range together would still conflict. The zero value is ready for concurrent use.
type Queue struct {
	mu     sync.Mutex
	byUser map[string][]*request
}

type request struct {
	keys   keyrange.Range
	writes bool
	done   chan struct{}
}

// InTurn calls run after the earlier requests that conflict with this one. Readers do not conflict.
func (q *Queue) InTurn(ctx context.Context, user string, keys keyrange.Range, writes bool, run func() error) error {
	r := &request{keys, writes, make(chan struct{})}
	if !q.join(user, r) {
		return &kverr.Error{Kind: kverr.Overloaded, RetryAfter: retryAfter, Message: "too many of the user's holds are waiting; retry"}
	}
	defer q.leave(user, r)
	for ahead := q.conflict(user, r); ahead != nil; ahead = q.conflict(user, r) {
		select {
		case <-ahead.done:
		case <-ctx.Done():
			return kverr.New(kverr.Deadline, "the hold was canceled while it waited: %w", ctx.Err())
		}
	}
	return run()
}

func (q *Queue) join(user string, r *request) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.byUser[user]) >= maxQueued {
		return false
	}
	if q.byUser == nil {
		q.byUser = make(map[string][]*request)
	}
	q.byUser[user] = append(q.byUser[user], r)
	return true
}

// conflict returns the nearest request that r has to wait for, so that each wakes few others.
func (q *Queue) conflict(user string, r *request) *request {
	q.mu.Lock()
	defer q.mu.Unlock()
	all := q.byUser[user]
	for _, ahead := range slices.Backward(all[:slices.Index(all, r)]) {
		if (ahead.writes || r.writes) && ahead.keys.Overlaps(r.keys) {
			return ahead
		}
	}
	return nil
}

func (q *Queue) leave(user string, r *request) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.byUser[user] = slices.DeleteFunc(q.byUser[user], func(other *request) bool { return other == r })
	if len(q.byUser[user]) == 0 {
		delete(q.byUser, user)
	}
	close(r.done)
}
