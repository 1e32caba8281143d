package command

import (
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
)

// Used returns the keys that the view's commands have read or written. A stale view has not come far enough
// to tell, and returns all.
func (v *View) Used() (keys [][]byte) {
	for _, e := range v.entries {
		if v.stale || e.read || e.written || e.elements != nil {
			keys = append(keys, e.key)
		}
	}
	return keys
}

// Reserving returns a transaction that changes nothing, and keeps at least one key reserved for some time. Its
// first two comparisons contradict each other, so its writes only say which keys it needs exclusively.
func Reserving(keys [][]byte, exclusive func(key []byte) bool, length time.Duration) *kvv1.Operation {
	txn := &kvv1.Txn{Compares: []*kvv1.Compare{Unchanged(keys[0], 0), Unchanged(keys[0], 1)}, ReserveUs: uint64(length.Microseconds())}
	for _, key := range keys {
		if exclusive(key) {
			txn.Then = append(txn.Then, &kvv1.Leaf{Kind: kindDelete, Key: key}) // a full disk still admits deletes
		} else {
			txn.Compares = append(txn.Compares, Unchanged(key, 0))
		}
	}
	return transaction(txn)
}

// Releasing returns a transaction that changes nothing, and ends a reservation in the shard of a key.
func Releasing(key []byte, reservation uint64) *kvv1.Operation {
	return transaction(&kvv1.Txn{Compares: []*kvv1.Compare{Unchanged(key, 0)}, Reservation: reservation})
}

// Renewing returns a read that renews a reservation in the shard of a key.
func Renewing(key []byte, reservation uint64) *kvv1.Operation {
	op := Probe(key)
	op.RenewsReservation = reservation
	return op
}
