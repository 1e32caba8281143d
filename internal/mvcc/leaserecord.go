package mvcc

import "encoding/binary"

// LeaseOfRecord returns the lease in a record, and false for a record of another kind. Without a value, the
// lease has only its ID.
func LeaseOfRecord(key, value []byte) (Lease, bool) {
	if len(key) != 1+8 || key[0] != spaceLease {
		return Lease{}, false
	}
	l := Lease{ID: int64(binary.BigEndian.Uint64(key[1:]))}
	ok := len(value) == 0 || decode(value, &l)
	return l, ok
}
