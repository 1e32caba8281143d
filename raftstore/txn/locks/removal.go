package locks

import (
	"time"

	"github.com/ringfort/ringfort/raftstore/state"
)

// maxRemovals bounds the removals that wait in one table. Keys with stuck locks get only half of that.
const maxRemovals = 512

// QueueRemoval gets a turn for the leader's own eviction or sweep of a locked key. remove is called when
// the key is free, must not block, and must call done after its proposal, or instead of one.
//
// remove is never called if the wait is too long, or the key or too many others are queued already. The
// caller finds the key again at its next check, and then continues in the same place.
func (t *Table) QueueRemoval(key string, remove func(done func())) {
	if !t.admitRemoval(key) {
		return
	}
	u := t.NewTurn([]state.Op{{Kind: state.OpEvict, Key: []byte(key)}})
	done := func() {
		t.change(func() { delete(t.removals, key) })
		u.End(nil)
	}
	u.Wait(time.Now().Add(2*maxQueueWait), func(err error) {
		if err != nil {
			done()
			return
		}
		remove(done)
	})
}

func (t *Table) admitRemoval(key string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	limit := maxRemovals
	if t.stuck(key) {
		limit /= 2
	}
	if t.removals[key] || len(t.removals) >= limit {
		return false
	}
	t.removals[key] = true
	return true
}
