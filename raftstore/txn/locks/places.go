package locks

import (
	"encoding/binary"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/ringfort/ringfort/raftstore/state"
)

// This file keeps the place of a request that was told to retry.

const (
	// placeLifetime covers a client's backoff, and a transaction's wait in its home shard.
	placeLifetime = 3 * time.Second
	// maxKeptBytes bounds the kept places of a table, and likewise its reservations.
	maxKeptBytes = 4 << 20
	turnOverhead = 384
)

// keptTurns holds turns whose requests have been answered, so that nobody else accounts for them.
type keptTurns struct {
	byID  map[uint64]*Turn
	bytes int
}

// add reports false if there is no room, or the ID is taken.
func (k *keptTurns) add(id uint64, u *Turn) bool {
	if k.byID[id] != nil || k.bytes+turnOverhead+u.bytes > maxKeptBytes {
		return false
	}
	if k.byID == nil {
		k.byID = make(map[uint64]*Turn)
	}
	k.byID[id] = u
	k.bytes += turnOverhead + u.bytes
	return true
}

func (k *keptTurns) remove(id uint64, u *Turn) {
	delete(k.byID, id)
	k.bytes -= turnOverhead + u.bytes
}

func (u *Turn) keepPlace() {
	if !u.table.places.add(u.identity, u) {
		u.leave()
		return
	}
	u.enter(absent)
	u.after(placeLifetime, u.leave)
}

func (u *Turn) resumePlace() {
	u.identity = identityOf(u.ops)
	if earlier := u.table.places.byID[u.identity]; earlier != nil {
		u.place = earlier.place
		earlier.leave()
	}
}

// identityOf recognizes a retry. A prepare has no request ID, so its home slot stands in for that.
// Requests that look alike can at worst take each other's places.
func identityOf(ops []state.Op) uint64 {
	first := &ops[0]
	b := binary.AppendUvarint([]byte{byte(first.Kind)}, first.Request.Number)
	b = append(b, first.Request.Client[:]...)
	if step := first.Step; step != nil {
		b = binary.AppendUvarint(append(b, byte(step.Kind)), uint64(step.Home))
	}
	sum := xxhash.Sum64(b)
	for i := range ops {
		for key, exclusive := range ops[i].Claims() {
			sum = 31*sum + xxhash.Sum64(key) + uint64(modeOf(exclusive))
		}
	}
	return sum
}
