package cleanup

import (
	"slices"
	"sync"
	"time"

	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// This file has the rank indexes of older collections built (docs/design/collections.md). The progress is in their heads, so
// a key may be forgotten at any time: the next command or audit brings it back, on any leader.

// maxQueuedKeys bounds a keyQueue.
const maxQueuedKeys = 256

// keyQueue holds distinct keys. It is safe for concurrent use.
type keyQueue struct {
	mu   sync.Mutex
	keys []string
}

// add drops the key if the queue is full.
func (q *keyQueue) add(key []byte) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.keys) < maxQueuedKeys && !slices.Contains(q.keys, string(key)) {
		q.keys = append(q.keys, string(key))
	}
}

func (q *keyQueue) len() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.keys)
}

// take removes and returns the first key, or nil.
func (q *keyQueue) take() []byte {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.keys) == 0 {
		return nil
	}
	key := q.keys[0]
	q.keys = slices.Delete(q.keys, 0, 1)
	return []byte(key)
}

// AwaitRanks notes that commands are waiting for the rank indexes of some keys. It does not block.
func (r *Replica) AwaitRanks(keys ...[]byte) {
	for _, key := range keys {
		r.awaitedRanks.add(key)
	}
}

// buildRanks proposes one step. Keys take turns, and those that commands wait for come first.
func (r *Replica) buildRanks() (pause time.Duration, more bool) {
	for _, queue := range [...]*keyQueue{&r.awaitedRanks, &r.garbage.unranked} {
		key := queue.take()
		if key == nil {
			continue
		}
		if !r.needsRanks(key) {
			return 0, true
		}
		began := time.Now()
		progressed := r.proposeInTurn(key)
		if progressed {
			queue.add(key)
		}
		return batchPause - time.Since(began), true
	}
	return 0, false
}

func (r *Replica) needsRanks(key []byte) bool {
	slot := shardmap.SlotOf(key)
	if !r.env.Shard().Slots.Contains(slot) {
		return false
	}
	head, err := (&state.Garbage{Key: key}).Head(r.garbage.store, slot)
	if err != nil {
		r.env.ReadFailed("could not check the rank index of a collection", err)
	}
	return head.NeedsIndex()
}

// proposeInTurn reports whether a step was applied. It joins the queue of the key's locks, so that a stream
// of transactions cannot starve it (TX9).
func (r *Replica) proposeInTurn(key []byte) bool {
	ops := []state.Op{{Kind: state.OpBuildRanks, Key: key}}
	turn, ready := r.env.Locks.NewTurn(ops), make(chan error, 1)
	defer turn.End(nil)
	turn.Wait(time.Now().Add(proposalTimeout), func(err error) { ready <- err })
	select {
	case err := <-ready:
		return err == nil && r.propose(ops)
	case <-r.env.Stop:
		return false
	}
}
