package state

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/cespare/xxhash/v2"
)

// This file detects an identifier that is reused for another write (docs/design/exactly-once.md).

// Fingerprint supplies what a request's number leaves out:
//
//   - A number that a client chose says nothing about the write, so the fingerprint is a hash of its
//     keys. Reuse shows as a known number with another fingerprint.
//   - The number of an idempotency key is a hash of that key and the whole write, so the fingerprint is
//     a hash of that key and, from cluster version 6, of the write's keys. Reuse shows as a known
//     fingerprint with another number.
//
// Retries are found by their number alone, so one attempt may have a fingerprint and another none.
// Fingerprints are in the log only from cluster version 5 on.
type Fingerprint uint64

// NoFingerprint conflicts with no other.
const NoFingerprint Fingerprint = 0

func (f Fingerprint) conflicts(other Fingerprint) bool {
	return f != other && f != NoFingerprint && other != NoFingerprint
}

// KeysFingerprint hashes the keys of a whole write, and the kind of operation on each. It ignores their
// order, values, conditions and TTLs, which a restarted process may not reproduce. It must never change,
// because it is stored.
func (o *Op) KeysFingerprint() Fingerprint {
	if o.Txn == nil {
		return Fingerprint(max(hashOfUse(o.Kind, o.Key), 1))
	}
	const compared OpKind = 0
	sum := hashOfUse(OpTxn, nil)
	for i := range o.Txn.Compares {
		sum += hashOfUse(compared, o.Txn.Compares[i].Key)
	}
	for leaf := range o.Leaves() {
		sum += hashOfUse(leaf.Kind, leaf.Key)
	}
	return Fingerprint(max(sum, 1))
}

// ForKeysOf limits the fingerprint of an idempotency key to writes with the same set of keys. It must
// never change, because it is stored.
func (f Fingerprint) ForKeysOf(o *Op) Fingerprint {
	if f == NoFingerprint {
		return f
	}
	sum := uint64(f)
	keys := slices.SortedFunc(o.Keys(), bytes.Compare)
	for _, key := range slices.CompactFunc(keys, bytes.Equal) {
		sum += xxhash.Sum64(key)
	}
	return Fingerprint(max(sum, 1))
}

func hashOfUse(kind OpKind, key []byte) uint64 {
	d := xxhash.NewWithSeed(uint64(kind))
	_, _ = d.Write(key) // it cannot fail
	return d.Sum64()
}

// An encoded fingerprint is fingerprintMark and a u64 BE. It precedes the head of an operation in the
// log, and the verdict of an answer in the request table. NoFingerprint takes no bytes.
const (
	fingerprintMark  = 0xf0 // a head without a kind, and no verdict
	fingerprintBytes = 1 + 8
)

func (f Fingerprint) appendTo(dst []byte) []byte {
	if f == NoFingerprint {
		return dst
	}
	return binary.BigEndian.AppendUint64(append(dst, fingerprintMark), uint64(f))
}

// fingerprint reads one if it is next.
func (c *cursor) fingerprint() (f Fingerprint) {
	if len(c.b) == 0 || c.b[0] != fingerprintMark {
		return NoFingerprint
	}
	if b := c.bytes(fingerprintBytes); c.ok() {
		f = Fingerprint(binary.BigEndian.Uint64(b[1:]))
	}
	if f == NoFingerprint {
		c.invalidate()
	}
	return f
}

// splitDetail returns the fingerprint of an answer in the request table, and what Result.keep wrote.
// A malformed fingerprint stays in the latter, where kept refuses it.
func splitDetail(detail string) (f Fingerprint, result string) {
	result = detail[len(placeIn(detail)):]
	if len(result) >= fingerprintBytes && result[0] == fingerprintMark {
		f = Fingerprint(binary.BigEndian.Uint64([]byte(result[1:fingerprintBytes])))
	}
	if f == NoFingerprint {
		return f, result
	}
	return f, result[fingerprintBytes:]
}

func fingerprintIn(detail string) Fingerprint {
	f, _ := splitDetail(detail)
	return f
}

// usedKeys counts the open answers of each idempotency key. A key has several only after a merge.
type usedKeys map[usedKey]int

type usedKey struct {
	owner       Owner
	fingerprint Fingerprint
}

func (u usedKeys) has(r *RequestID) bool {
	return r.Client.ForIdempotency() && u[usedKey{r.Owner, r.Fingerprint}] > 0
}

// count notes that a client has gained or lost an answer.
func (u *usedKeys) count(c *client, detail string, delta int) {
	key := usedKey{c.owner, fingerprintIn(detail)}
	if key.fingerprint == NoFingerprint || !c.id.ForIdempotency() {
		return
	}
	if *u == nil {
		*u = make(usedKeys)
	}
	(*u)[key] += delta
	if (*u)[key] == 0 {
		delete(*u, key)
	}
	if len(*u) == 0 {
		*u = nil // a map never shrinks
	}
}
