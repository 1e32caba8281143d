package txnmodel

import "slices"

// This file has shared locks, and the order in which a shard serves those that wait for a lock.

// waiter is a write, an expiry, a begin or a prepare in a queue. One list stands for the queues of all
// shards, since only waiters with a common key are ever compared.
type waiter struct {
	call            uint8 // counted from 1, so that the zero value is an empty place
	keys, exclusive slotSet
}

func (w waiter) conflicts(other waiter) bool {
	return w.exclusive&other.keys|w.keys&other.exclusive != 0
}

func (s *state) place(call int) int {
	return slices.IndexFunc(s.queue[:], func(w waiter) bool { return int(w.call) == call+1 })
}

func (s *state) join(w waiter) {
	if s.place(int(w.call)-1) < 0 {
		s.queue[s.place(noCall)] = w
	}
}

func (s *state) leave(call int) {
	if i := s.place(call); i >= 0 {
		copy(s.queue[i:], s.queue[i+1:])
		s.queue[maxCalls-1] = waiter{}
	}
}

// dismiss removes the waiters whose keys a split has separated. They start again with fewer keys.
func (s *state) dismiss(left, right slotSet) {
	for _, w := range s.queue {
		if w.keys&left != 0 && w.keys&right != 0 {
			s.leave(int(w.call) - 1)
		}
	}
}

// exclusivelyLocked returns the keys whose locks cannot be shared.
func (s *state) exclusivelyLocked() (keys slotSet) {
	for i := range s.calls {
		for _, a := range s.calls[i].attempts {
			keys |= a.locks &^ a.shared
		}
	}
	return keys
}

// sharable returns the keys that the attempt locks in shared mode. A delegated attempt has none,
// because only its locks keep a retry from committing too.
func (t txn) sharable() slotSet {
	if !t.sharing || t.delegated && t.mutant != delegatedLocksShared {
		return 0
	}
	_, then := t.call.then.keys()
	_, otherwise := t.call.otherwise.keys()
	if t.mutant == elseWritesShared {
		otherwise = 0
	}
	return t.call.keys() &^ then &^ otherwise
}

func (t txn) request(keys slotSet) waiter {
	return waiter{call: uint8(t.index + 1), keys: keys, exclusive: keys &^ t.sharable()}
}

// meetsLock reports whether the state machine would refuse to lock the keys.
func (t txn) meetsLock(keys slotSet) bool {
	return t.locks&keys != 0 || t.request(keys).conflicts(waiter{keys: t.locked(), exclusive: t.exclusivelyLocked()})
}

// mustWait reports whether a lock or an earlier waiter is in the way. An attempt that has locks in the
// shard already passes the queue, where others may be waiting for those locks.
func (t txn) mustWait(keys slotSet) bool {
	ahead := t.queue[:]
	if i := t.place(t.index); i >= 0 {
		ahead = ahead[:i]
	}
	holdsLocksHere := t.locks&t.arc(keys.first()) != 0
	if holdsLocksHere && t.mutant != holderQueues || t.mutant == sharersOvertake {
		ahead = nil
	}
	return t.meetsLock(keys) || slices.ContainsFunc(ahead, t.request(keys).conflicts)
}

// offerToQueue lets a begin or an ordered prepare take its place in the queue.
func (m *model) offerToQueue(next txn, keys slotSet) {
	if m.queued {
		m.must("queues for", keys.first(), func() {
			next.start(next.index)
			next.join(next.request(keys))
		})
	}
}

// noteOvertaking records that the attempt locks a key for which a write had been waiting since before
// the transaction started. A stream of such transactions would starve the write.
func (t txn) noteOvertaking(slot int) {
	for i := range t.calls {
		waitedFirst := t.calls[t.index].behind&(1<<i) != 0
		if waitedFirst && t.calls[i].awaits.has(slot) {
			t.overtaken = true
		}
	}
}
