package holds

import (
	"time"

	"github.com/ringfort/ringfort/raftstore/state"
)

// Write is the entry of some operations among a table's writes in flight. The table borrows them until Leave.
type Write struct {
	// Optimistic marks a transaction of Owner that has read ranges. It would probably conflict with a
	// holder that writes, so waiting for the same user's turn costs that user no budget.
	Optimistic bool
	Owner      state.Owner

	ops        []state.Op // nil outside the table
	prev, next *Write
	awaitedBy  []*Hold
	repays     *waitAccount // nil if that was empty, so that most writes need not read the clock
	entered    time.Time
}

// Covers reports whether the operations would have to wait now.
func (t *Table) Covers(ops []state.Op) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.holdOn(ops) != nil
}

// TryEnter enters a write unless it has to wait.
func (t *Table) TryEnter(w *Write, ops []state.Op) bool {
	h, _ := t.enterOrDelay(w, ops, 0)
	return h == nil
}

// Await enters a write when no hold covers it, but at the latest after limit or MaxHold.
func (t *Table) Await(w *Write, ops []state.Op, limit time.Duration) (waited time.Duration) {
	h, credit := t.enterOrDelay(w, ops, 0)
	if h == nil {
		return 0
	}
	began, late := time.Now(), time.After(min(limit, MaxHold))
	for h != nil {
		var outOfCredit <-chan time.Time
		if credit > 0 {
			outOfCredit = time.After(credit)
		}
		since := time.Now()
		select {
		case <-h.ended:
		case <-outOfCredit:
		case <-late:
			t.enterLate(w, ops, min(time.Since(since), credit))
			h = nil
			continue
		}
		h, credit = t.enterOrDelay(w, ops, min(time.Since(since), credit))
	}
	waited = time.Since(began)
	t.delay.Add(int64(len(ops)) * int64(waited))
	return waited
}

// enterOrDelay enters a write, or returns a hold to wait for. That is charged for the wait from now on,
// unless the write has credit left. spent is how much of its credit it has used since the last call.
func (t *Table) enterOrDelay(w *Write, ops []state.Op, spent time.Duration) (h *Hold, credit time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	account := t.waits.of(w, ops)
	account.spend(spent)
	h = t.holdOn(ops)
	switch {
	case h == nil:
		t.link(w, ops)
	case h.id == 0 && account.credit() > 0:
		return h, account.credit()
	case h.id != 0 && w.Optimistic && h.owner == w.Owner: // they take turns
	default:
		h.charge()
	}
	return h, 0
}

func (t *Table) holdOn(ops []state.Op) *Hold {
	for _, h := range t.holds {
		if h.covers(ops) {
			return h
		}
	}
	return nil
}

// Enter enters a write regardless of any hold. Those that still wait for earlier writes wait for it too.
func (t *Table) Enter(w *Write, ops []state.Op) { t.enterLate(w, ops, 0) }

func (t *Table) enterLate(w *Write, ops []state.Op, spent time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.waits.of(w, ops).spend(spent)
	for _, h := range t.holds {
		if h.earlier > 0 && h.covers(ops) {
			w.awaitedBy = append(w.awaitedBy, h)
			h.earlier++
		}
	}
	t.link(w, ops)
}

func (t *Table) link(w *Write, ops []state.Op) {
	w.ops, w.next = ops, t.writes
	if w.next != nil {
		w.next.prev = w
	}
	t.writes = w
	if account := t.waits.of(w, ops); account.waited > 0 {
		w.repays, w.entered = account, time.Now()
	}
}

// Leave ends a write. It does nothing for one that has not entered.
func (t *Table) Leave(w *Write) { t.Finish(t.Detach(w)) }

// Detach is the first half of Leave. Until Finish, parts of the write can enter again in its place.
func (t *Table) Detach(w *Write) (awaitedBy []*Hold) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if w.ops == nil {
		return nil
	}
	if w.prev == nil {
		t.writes = w.next
	} else {
		w.prev.next = w.next
	}
	if w.next != nil {
		w.next.prev = w.prev
	}
	if w.repays != nil {
		w.repays.repay(time.Since(w.entered))
	}
	awaitedBy = w.awaitedBy
	*w = Write{}
	return awaitedBy
}

// Finish takes the result of Detach.
func (t *Table) Finish(awaitedBy []*Hold) {
	if len(awaitedBy) == 0 {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, h := range awaitedBy {
		h.earlier--
		if h.earlier == 0 {
			close(h.drained)
		}
	}
}

// MarkInFlight sets those of the requests to true that another write than own is attempting.
func (t *Table) MarkInFlight(requests map[state.RequestKey]bool, own *Write) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for w := t.writes; w != nil; w = w.next {
		if w != own {
			state.MarkRequests(requests, w.ops)
		}
	}
}
