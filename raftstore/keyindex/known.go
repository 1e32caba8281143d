package keyindex

import (
	"bytes"
	"hash/maphash"
	"math"
	"slices"
	"sync"
	"unsafe"
)

const (
	bucketBytes = 512 // the most that the keys of a bucket take, with their lengths
	growStep    = 128 // by how much a bucket's buffer grows
	maxKnownKey = math.MaxUint8
)

// knownKeys is a bounded set of user keys that exist. It may forget a key at any time, which costs
// only a redundant entry. It stores whole keys, because a false positive would break IX1.
//
// It takes memory only as it fills, and is safe for concurrent use.
type knownKeys struct {
	seed    maphash.Seed
	buckets []bucket
}

// bucket holds the keys that hash to it, oldest first. Each follows one byte with its length.
type bucket struct {
	sync.Mutex
	keys []byte
}

// newKnownKeys returns a set that takes at most so many bytes, or one bucket.
func newKnownKeys(limit int64) *knownKeys {
	count := max(1, limit/int64(bucketBytes+unsafe.Sizeof(bucket{})))
	return &knownKeys{seed: maphash.MakeSeed(), buckets: make([]bucket, count)}
}

// add remembers a key, and reports whether it was known before.
func (k *knownKeys) add(key []byte) (known bool) {
	if len(key) > maxKnownKey {
		return false
	}
	b := k.lock(key)
	defer b.Unlock()
	if b.find(key) >= 0 {
		return true
	}
	b.makeRoom(1 + len(key))
	b.keys = append(append(b.keys, byte(len(key))), key...)
	return false
}

func (k *knownKeys) forget(key []byte) {
	b := k.lock(key)
	defer b.Unlock()
	if at := b.find(key); at >= 0 {
		b.keys = slices.Delete(b.keys, at, b.next(at))
	}
}

func (k *knownKeys) forgetAll() {
	for i := range k.buckets {
		b := &k.buckets[i]
		b.Lock()
		b.keys = nil
		b.Unlock()
	}
}

// lock returns a key's bucket, locked.
func (k *knownKeys) lock(key []byte) *bucket {
	b := &k.buckets[maphash.Bytes(k.seed, key)%uint64(len(k.buckets))]
	b.Lock()
	return b
}

// find returns the offset of a key's length, or -1.
func (b *bucket) find(key []byte) int {
	for at := 0; at < len(b.keys); at = b.next(at) {
		if bytes.Equal(b.keys[at+1:b.next(at)], key) {
			return at
		}
	}
	return -1
}

func (b *bucket) next(at int) int { return at + 1 + int(b.keys[at]) }

// makeRoom evicts the oldest keys or grows the buffer, until so many more bytes fit.
func (b *bucket) makeRoom(size int) {
	for len(b.keys)+size > bucketBytes {
		b.keys = slices.Delete(b.keys, 0, b.next(0))
	}
	if need := len(b.keys) + size; need > cap(b.keys) {
		b.keys = append(make([]byte, 0, (need+growStep-1)/growStep*growStep), b.keys...)
	}
}
