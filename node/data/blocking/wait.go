package blocking

import (
	"math"
	"slices"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/node/data/leadersearch"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// answerTimeout is how long a new wait insists on an answer for each key, before it takes a later key or times out.
	answerTimeout = time.Second
	// behindTimeout is how long it insists on a key whose elements are all reserved, perhaps for waits that have
	// just ended. It is short, because two waits can each hold the key that the other prefers.
	behindTimeout = 50 * time.Millisecond
	// recheckTimeout is how long a woken wait insists on a new answer for the keys that it prefers.
	recheckTimeout = 250 * time.Millisecond
)

// Request says what a client waits for.
type Request struct {
	Keys [][]byte // stored keys, by priority; they must never be modified
	Type collection.Type
	// Count is how many elements the client will pop. With 0, it is a reader, which every new entry wakes.
	Count int64
	// Group is the consumer group of a client that pops from streams. It must never be modified.
	Group []byte
	// Deadline is zero for a wait without a timeout.
	Deadline time.Time
	// Wake is called when Next may have a new result. It must not block.
	Wake func()
}

// Action is what the owner of a wait has to do.
type Action uint8

// The actions.
const (
	Sleep       Action = iota // until Step.Until, or until it is woken
	Try                       // pop from Step.Key or read all keys, and then call Close or Requeue
	TimedOut                  // reply that there is nothing
	Unconfirmed               // reply that the time is over, but a key may have something
	WrongType                 // reply that a key has another type
)

// Step is the result of Next.
type Step struct {
	Action Action
	Key    []byte
	Until  time.Time
}

// Wait is one blocking command. One goroutine drives it by calling Next.
type Wait struct {
	client  *Client
	request Request
	began   time.Time
	tickets []*ticket
	trying  []*ticket // of the last step that said Try
}

// ticket is the part of a wait for one key.
type ticket struct {
	wait      *Wait
	key       []byte
	status    status
	noted     time.Time // when the status arrived
	wasEmpty  bool      // at some moment of the wait
	confirmed bool      // its shard has said that the key has nothing for it, and no attempt has failed since
	waited    bool      // the key has had nothing for it since the preferred keys were last checked
	recheckBy time.Time // until when it is being checked again
	offered   uint64    // the version with which it became ready
	seen      uint64    // the version in which a reader has found nothing

	link    *link // nil while it is dropped
	shard   *linkedShard
	id      uint64
	search  leadersearch.Search
	retryAt time.Time
}

// Begin returns a wait, which must be closed.
func (c *Client) Begin(r Request) *Wait {
	w := &Wait{client: c, request: r, began: time.Now()}
	named := make(map[string]bool)
	for _, key := range r.Keys {
		if !named[string(key)] { // a second ticket would compete with the first
			named[string(key)] = true
			w.tickets = append(w.tickets, &ticket{wait: w, key: key, status: dropped})
		}
	}
	return w
}

// Next queues the tickets that are in no queue, and says what to do. A sleep lasts for at most limit.
func (w *Wait) Next(limit time.Duration) Step {
	w.client.mu.Lock()
	defer w.client.mu.Unlock()
	now := time.Now()
	insists := now.Sub(w.began) < answerTimeout
	if deadline := w.request.Deadline; !deadline.IsZero() && !now.Before(deadline) &&
		!(insists && slices.ContainsFunc(w.tickets, func(t *ticket) bool { return !t.wasEmpty })) {
		if slices.ContainsFunc(w.tickets, func(t *ticket) bool { return !t.confirmed }) { // BL7
			return Step{Action: Unconfirmed}
		}
		return Step{Action: TimedOut}
	}
	sleep := Step{Until: now.Add(limit)}
	wakeAt := func(at time.Time) {
		if at.After(now) && at.Before(sleep.Until) {
			sleep.Until = at
		}
	}
	wakeAt(w.request.Deadline)
	wakeAt(w.began.Add(answerTimeout))
	for _, t := range w.tickets {
		if t.status == dropped && !now.Before(t.retryAt) {
			t.findLeaderLocked()
		}
		wakeAt(t.retryAt)
	}
	w.recheckPreferredLocked(now)
	for _, t := range w.tickets {
		rechecking := now.Before(t.recheckBy)
		switch {
		case t.status == ready:
			w.trying = []*ticket{t}
			if w.request.Count == 0 {
				w.trying = slices.DeleteFunc(slices.Clone(w.tickets), func(t *ticket) bool { return t.status != ready })
			}
			return Step{Action: Try, Key: t.key}
		case t.status == unanswered && rechecking:
			wakeAt(t.recheckBy)
			return sleep
		case t.status == behind && (!t.wasEmpty || rechecking) && now.Sub(t.noted) < behindTimeout:
			wakeAt(t.noted.Add(behindTimeout))
			return sleep
		case t.wasEmpty, t.status == behind: // as in Redis, a type that appears during the wait is ignored
		case t.status == wrongType:
			return Step{Action: WrongType}
		case insists:
			return sleep
		}
	}
	return sleep
}

// recheckPreferredLocked asks again for the empty keys before the first one that has become ready. They
// may have received an element earlier, because the notices for different keys can overtake each other.
func (w *Wait) recheckPreferredLocked(now time.Time) {
	first := slices.IndexFunc(w.tickets, func(t *ticket) bool { return t.status == ready })
	if first < 0 || !w.tickets[first].waited || w.request.Count == 0 {
		return
	}
	w.tickets[first].waited = false
	for _, t := range w.tickets[:first] {
		if t.status == empty {
			t.recheckBy = now.Add(recheckTimeout)
			t.sendLocked()
		}
	}
}

// Requeue returns the tried keys to their places. The attempt has either found nothing or failed.
func (w *Wait) Requeue(foundNothing bool) {
	w.client.mu.Lock()
	defer w.client.mu.Unlock()
	for _, t := range w.trying {
		t.confirmed = foundNothing
		if foundNothing {
			t.wasEmpty, t.seen = true, t.offered
		}
		if t.link != nil {
			t.sendLocked()
		}
	}
}

// Close withdraws the tickets, which passes their reservations on.
func (w *Wait) Close() {
	w.client.mu.Lock()
	defer w.client.mu.Unlock()
	for _, t := range w.tickets {
		if t.link != nil {
			t.link.out.Push(&peerv1.WaitTicket{Id: t.id})
			t.link.removeLocked(t)
		}
	}
}

func (t *ticket) findLeaderLocked() {
	c := t.wait.client
	record, _ := c.opts.Local.opts.Map().Lookup(shardmap.SlotOf(t.key))
	t.search.Tracker = c.opts.Leaders
	node := t.search.Next(c.opts.Leaders.Leader(record.Shard).Node, func() []shardmap.Replica { return record.Replicas })
	if node == "" {
		t.noteLocked(dropped, 0)
		return
	}
	c.linkLocked(node).addLocked(t, record.Shard)
	t.sendLocked()
}

func (t *ticket) sendLocked() {
	r := &t.wait.request
	t.status = unanswered
	t.link.out.Push(&peerv1.WaitTicket{
		Id: t.id, Key: t.key, Type: uint32(r.Type), Count: uint32(min(r.Count, math.MaxUint32)),
		Group: r.Group, SeenVersion: t.seen, AgeUs: time.Since(t.wait.began).Microseconds(),
	})
}

func (t *ticket) noteLocked(s status, version uint64) {
	defer t.wait.request.Wake()
	t.status, t.noted, t.offered, t.wasEmpty = s, time.Now(), version, t.wasEmpty || s == empty
	t.waited = t.waited || s == empty || s == behind
	t.confirmed = t.confirmed || s == empty || s == behind
	if s != dropped {
		t.search = leadersearch.Search{}
		return
	}
	if t.link != nil {
		t.link.removeLocked(t)
	}
	t.retryAt = t.noted.Add(t.search.Pause())
}
