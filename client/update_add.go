package client

import (
	"math"
	"strconv"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
)

// Add adds delta to an integer when the transaction commits, like [Client.Add]. It does not read the
// key, so transactions that only add to it do not conflict. If the run later gets or scans the key,
// that is a read. Update returns [ErrNotANumber] or [ErrOverflow] if the addition fails.
// [WithResult] reports the sum.
func (tx *Tx) Add(key string, delta int64) {
	tx.checkRunning()
	at, again := tx.written[key]
	if !again || tx.err != nil {
		tx.write(OpAdd(key, delta))
		return
	}
	earlier := &tx.writes[at]
	if earlier.verb == verbAdd {
		earlier.delta, tx.err = sum(key, earlier.delta, delta)
		return
	}
	earlier.value, tx.err = addTo(key, earlier.value, earlier.verb == verbPut, delta)
	earlier.verb, earlier.isSum = verbPut, true
}

// resolveAdd turns an addition to a key that has since been read into a put.
func (tx *Tx) resolveAdd(op *Op) error {
	stored := tx.reads[op.key]
	value, err := addTo(op.key, stored.Value, stored.Version != 0, op.delta)
	*op = OpPut(op.key, value, KeepTTL())
	op.isSum = true
	return err
}

// adds returns the run's addition to a key, or nil.
func (tx *Tx) adds(key string) *Op {
	if at, written := tx.written[key]; written && tx.writes[at].verb == verbAdd {
		return &tx.writes[at]
	}
	return nil
}

// expiryAfter returns what a write does to the TTL of its key.
func expiryAfter(op *Op) (kvv1.Expiry, uint64) {
	if op.verb == verbAdd {
		return kvv1.Expiry_EXPIRY_KEEP, 0
	}
	return op.expiry, op.ttl
}

// addTo follows the rules of the shards, which accept only the canonical form of a number.
func addTo(key string, value []byte, exists bool, delta int64) ([]byte, error) {
	n, err := strconv.ParseInt(string(value), 10, 64)
	if exists && (err != nil || strconv.FormatInt(n, 10) != string(value)) {
		return nil, &Error{Op: verbUpdate.String(), Key: key, Kind: ErrNotANumber}
	}
	n, err = sum(key, n, delta)
	return strconv.AppendInt(nil, n, 10), err
}

func sum(key string, a, b int64) (int64, error) {
	if b > 0 && a > math.MaxInt64-b || b < 0 && a < math.MinInt64-b {
		return 0, &Error{Op: verbUpdate.String(), Key: key, Kind: ErrOverflow}
	}
	return a + b, nil
}
