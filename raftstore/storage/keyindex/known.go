package keyindex

import (
	"bytes"
	"hash/maphash"
	"math"
	"sync"
)

const (
	stripes     = 128
	bucketBytes = 512
	maxKnownKey = math.MaxUint8
)

// knownKeys is a bounded set of user keys that exist. It may forget a key at any time, which costs
// only a redundant entry. It stores whole keys, because a false positive would break IX1.
//
// The time of a lookup is that of its cache misses, so the keys lie directly in hash tables that
// grow only as they fill. It is safe for concurrent use.
type knownKeys struct {
	seed       maphash.Seed
	maxBuckets int // of each stripe
	stripes    [stripes]stripe
}

// stripe is one hash table. There are many, so that growing one is a short pause for few keys.
type stripe struct {
	sync.Mutex
	buckets []bucket
}

// newKnownKeys returns a set whose buckets take at most so many bytes, or one for each stripe.
func newKnownKeys(limit int64) *knownKeys {
	return &knownKeys{seed: maphash.MakeSeed(), maxBuckets: int(limit / stripes / bucketBytes)}
}

// add remembers a key, and reports whether it was known before.
func (k *knownKeys) add(key []byte) (known bool) {
	if len(key) > maxKnownKey {
		return false
	}
	s, hash := k.lock(key)
	defer s.Unlock()
	if s.bucket(hash).find(key) >= 0 {
		return true
	}
	if !s.bucket(hash).hasRoom(key) && len(s.buckets) < k.maxBuckets {
		k.grow(s)
	}
	s.bucket(hash).insert(key)
	return false
}

func (k *knownKeys) forget(key []byte) {
	s, hash := k.lock(key)
	defer s.Unlock()
	b := s.bucket(hash)
	if at := b.find(key); at >= 0 {
		b.remove(at)
	}
}

func (k *knownKeys) forgetAll() {
	for i := range k.stripes {
		s := &k.stripes[i]
		s.Lock()
		s.buckets = nil
		s.Unlock()
	}
}

// lock returns a key's stripe, locked and with at least one bucket.
func (k *knownKeys) lock(key []byte) (s *stripe, hash uint64) {
	hash = maphash.Bytes(k.seed, key)
	s = &k.stripes[hash%stripes]
	s.Lock()
	if s.buckets == nil {
		s.buckets = make([]bucket, 1)
	}
	return s, hash
}

func (k *knownKeys) grow(s *stripe) {
	old := s.buckets
	s.buckets = make([]bucket, min(2*len(old), k.maxBuckets))
	for i := range old {
		for b, at := &old[i], 0; at < int(b.used); at = b.next(at) {
			s.bucket(maphash.Bytes(k.seed, b.key(at))).insert(b.key(at))
		}
	}
}

func (s *stripe) bucket(hash uint64) *bucket { return &s.buckets[hash/stripes%uint64(len(s.buckets))] }

// bucket holds the keys that hash to it, oldest first. Each follows one byte with its length, and is
// identified by the offset of that byte.
type bucket struct {
	used uint16
	data [bucketBytes - 2]byte
}

func (b *bucket) next(at int) int { return at + 1 + int(b.data[at]) }

func (b *bucket) key(at int) []byte { return b.data[at+1 : b.next(at)] }

// find returns the offset of a key, or -1.
func (b *bucket) find(key []byte) int {
	for at := 0; at < int(b.used); at = b.next(at) {
		if bytes.Equal(b.key(at), key) {
			return at
		}
	}
	return -1
}

func (b *bucket) hasRoom(key []byte) bool { return int(b.used)+1+len(key) <= len(b.data) }

// insert appends a key, and evicts the oldest ones if it has to.
func (b *bucket) insert(key []byte) {
	for !b.hasRoom(key) {
		b.remove(0)
	}
	b.data[b.used] = byte(len(key))
	b.used += 1 + uint16(copy(b.data[b.used+1:], key))
}

func (b *bucket) remove(at int) { b.used = uint16(at + copy(b.data[at:], b.data[b.next(at):b.used])) }
