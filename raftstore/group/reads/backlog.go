package reads

import (
	"slices"
	"sync"
	"time"

	"github.com/ringfort/ringfort/raftstore/group/admission"
)

// readBacklog is the reads of one group that wait: for the next ReadIndex round,
// in one, for the leader's index, or for something to be applied. Each is in open
// from its admission to its answer, and in at most one of the other places.
type readBacklog struct {
	account *admission.Account // in keys; charged only under mu

	mu struct {
		sync.Mutex
		open     map[*readCall]struct{}
		pending  []*readCall // for the next ReadIndex round
		polling  []*readCall // for the next poll
		asking   []*readCall // for the next request to the leader
		parked   []parkedReads
		versions map[*readCall]*time.Timer // session reads that wait for their version
		closed   error
	}
}

// parkedReads are confirmed and wait for an index.
type parkedReads struct {
	index uint64
	calls []*readCall
}

func newReadBacklog(account *admission.Account) *readBacklog {
	b := &readBacklog{account: account}
	b.mu.open = make(map[*readCall]struct{})
	b.mu.versions = make(map[*readCall]*time.Timer)
	return b
}

// admit takes a read on, or refuses it for a bound.
func (b *readBacklog) admit(c *readCall) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.mu.closed != nil {
		return b.mu.closed
	}
	err := b.account.Take(c.weight(), 0)
	if err != nil {
		return err
	}
	b.mu.open[c] = struct{}{}
	return nil
}

// awaitRound has an admitted read join the next ReadIndex round. From here on it is refused
// when this replica stops leading.
func (b *readBacklog) awaitRound(c *readCall) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if _, open := b.mu.open[c]; open {
		c.led = true
		b.mu.pending = append(b.mu.pending, c)
	}
}

// takePending hands the waiting reads to a round (R3: its readers are fixed now).
func (b *readBacklog) takePending() []*readCall {
	b.mu.Lock()
	defer b.mu.Unlock()
	calls := b.mu.pending
	b.mu.pending = nil
	return calls
}

// requeue returns reads of a round without a majority to the next one.
func (b *readBacklog) requeue(calls []*readCall) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, c := range calls {
		if _, open := b.mu.open[c]; open {
			b.mu.pending = append(b.mu.pending, c)
		}
	}
}

func (b *readBacklog) hasPending() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.mu.pending) > 0
}

// awaitPoll makes an admitted read wait for the next poll. The caller must ask for that poll if the read
// is the first to wait for it.
func (b *readBacklog) awaitPoll(c *readCall) (first bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if _, open := b.mu.open[c]; !open {
		return false
	}
	b.mu.polling = append(b.mu.polling, c)
	return len(b.mu.polling) == 1
}

// takePolling hands the waiting reads to a poll (R3: its readers are fixed now).
func (b *readBacklog) takePolling() []*readCall {
	b.mu.Lock()
	defer b.mu.Unlock()
	calls := b.mu.polling
	b.mu.polling = nil
	return calls
}

// notePolled records that a poll has proven an index for these reads, and what the leader's clock showed.
func (b *readBacklog) notePolled(calls []*readCall, leaderClock uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, c := range calls {
		c.asked = true
		c.leaderClock = leaderClock
	}
}

// limitWait starts the MaxLag of reads at a replica that does not lead, unless it is running already.
func (b *readBacklog) limitWait(now time.Time, calls ...*readCall) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, c := range calls {
		if c.MaxLag > 0 && !c.led && c.giveUpAt.IsZero() {
			c.giveUpAt = now.Add(c.MaxLag)
		}
	}
}

// greatestMaxLag returns the greatest MaxLag among the chosen reads, and whether there are any.
func (b *readBacklog) greatestMaxLag(chosen func(*readCall) bool) (limit time.Duration, found bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for c := range b.mu.open {
		if chosen(c) {
			limit = max(limit, c.MaxLag)
			found = true
		}
	}
	return limit, found
}

// awaitLeader has admitted reads go with the next request to the leader.
func (b *readBacklog) awaitLeader(calls ...*readCall) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, c := range calls {
		if _, open := b.mu.open[c]; open {
			b.mu.asking = append(b.mu.asking, c)
		}
	}
}

// takeAsking hands the waiting reads to a request (R3: its readers are fixed now).
func (b *readBacklog) takeAsking() []*readCall {
	b.mu.Lock()
	defer b.mu.Unlock()
	calls := b.mu.asking
	b.mu.asking = nil
	for _, c := range calls {
		c.asked = true
	}
	return calls
}

func (b *readBacklog) hasAsking() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.mu.asking) > 0
}

func (b *readBacklog) awaitApplied(index uint64, calls []*readCall) {
	if len(calls) == 0 {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.mu.parked = append(b.mu.parked, parkedReads{index, calls})
}

// awaitVersion keeps an admitted session read until its version is applied; late is
// called when that takes longer than limit.
func (b *readBacklog) awaitVersion(c *readCall, limit time.Duration, late func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if _, open := b.mu.open[c]; open {
		b.mu.versions[c] = time.AfterFunc(limit, late)
	}
}

// stopAwaitingVersion reports whether the read still waited for its version. Then it is the
// caller's to bring on.
func (b *readBacklog) stopAwaitingVersion(c *readCall) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	_, waited := b.mu.versions[c]
	b.stopTimerLocked(c)
	return waited
}

func (b *readBacklog) stopTimerLocked(c *readCall) {
	if timer, waits := b.mu.versions[c]; waits {
		timer.Stop()
		delete(b.mu.versions, c)
	}
}

// reached takes out the reads that the applied index or version lets run.
func (b *readBacklog) reached(applied, version uint64) []*readCall {
	b.mu.Lock()
	defer b.mu.Unlock()
	var calls []*readCall
	for c := range b.mu.versions {
		if c.MinVersion <= version {
			b.stopTimerLocked(c)
			calls = append(calls, c)
		}
	}
	if len(b.mu.parked) == 0 {
		return calls
	}
	rest := b.mu.parked[:0]
	for _, p := range b.mu.parked {
		if p.index <= applied {
			calls = append(calls, p.calls...)
		} else {
			rest = append(rest, p)
		}
	}
	clear(b.mu.parked[len(rest):])
	b.mu.parked = rest
	return calls
}

// remove drops answered reads from the account.
func (b *readBacklog) remove(calls ...*readCall) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, c := range calls {
		b.removeLocked(c)
	}
}

func (b *readBacklog) removeLocked(c *readCall) {
	if _, open := b.mu.open[c]; open {
		delete(b.mu.open, c)
		b.stopTimerLocked(c)
		b.account.Release(c.weight(), 0)
	}
}

// deposed refuses the reads that this replica took on as the leader and that are
// not being executed.
func (b *readBacklog) deposed(err error) {
	b.refuse(err, func(c *readCall) bool { return c.led })
}

// expire refuses the reads past their deadline; late says why.
func (b *readBacklog) expire(now time.Time, late func(*readCall) error) {
	b.mu.Lock()
	b.pruneLocked()
	b.mu.Unlock()
	for _, c := range b.takeWaiting(func(c *readCall) bool { return now.After(c.Deadline) }) {
		c.refuse(phaseBusy, late(c))
	}
}

func (b *readBacklog) refuse(err error, which func(*readCall) bool) {
	for _, c := range b.takeWaiting(which) {
		c.refuse(phaseBusy, err)
	}
}

// takeWaiting removes the chosen reads unless they are being executed. The caller must answer them.
func (b *readBacklog) takeWaiting(which func(*readCall) bool) (gone []*readCall) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for c := range b.mu.open {
		if which(c) && c.move(phaseWaiting, phaseBusy) {
			gone = append(gone, c)
			b.removeLocked(c)
		}
	}
	return gone
}

// pruneLocked drops what is parked and has its answer: a replica that does not get
// on keeps what it parks, and reads go on coming to it.
func (b *readBacklog) pruneLocked() {
	rest := b.mu.parked[:0]
	for _, p := range b.mu.parked {
		p.calls = slices.DeleteFunc(p.calls, func(c *readCall) bool {
			_, open := b.mu.open[c]
			return !open
		})
		if len(p.calls) > 0 {
			rest = append(rest, p)
		}
	}
	clear(b.mu.parked[len(rest):])
	b.mu.parked = rest
}

// close refuses every read that is not being executed, and all that come.
func (b *readBacklog) close(err error) {
	b.mu.Lock()
	b.mu.closed = err
	b.mu.Unlock()
	b.refuse(err, func(*readCall) bool { return true })
}

// closedBy is what close was called with; nil before.
func (b *readBacklog) closedBy() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.mu.closed
}
