package keyindex

import (
	"errors"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
)

func TestAKeyThatWasWrittenRecentlyGetsNoSecondEntry(t *testing.T) {
	n := newNode(t)
	n.Enable()
	n.put("key")
	plain, b := n.db.NewBatch(), n.NewBatch()
	n.must(errors.Join(b.Set(dataKey("key"), nil), plain.Set(dataKey("key"), nil)))
	if b.Len() != plain.Len() {
		t.Errorf("the put takes %d bytes, and %d without an index", b.Len(), plain.Len())
	}
	n.must(errors.Join(b.Close(), plain.Close()))
}

func TestIX1_AKeyThatCeasedToExistGetsANewEntry(t *testing.T) {
	keys := keysIn(low, "k", 2)
	key := dataKey(keys[0])
	remove := func(n *node) { n.apply(func(b *Batch) { n.must(b.Delete(key)) }) }
	for name, lose := range map[string]func(*node){
		"delete":   remove,
		"snapshot": func(n *node) { n.install(low, keys[1]) },
		"removal":  func(n *node) { n.install(low) },
		"removal without disk space": func(n *node) {
			n.paused = true
			n.install(low)
			n.paused = false
		},
		"abandoned batch": func(n *node) {
			remove(n)
			b := n.NewBatch()
			n.must(errors.Join(b.Set(key, nil), b.Close()))
		},
		"delete while the index is discarded": func(n *node) {
			older := n.NewBatch() // holds up the discard
			n.Rebuild(errors.New("injected"))
			n.settle()
			remove(n)
			n.must(older.Close())
		},
	} {
		t.Run(name, func(t *testing.T) {
			onNode(t, func(t *testing.T, n *node) {
				n.Enable()
				n.put(keys[0])
				lose(n)
				n.settle()
				if n.put(keys[0]); n.checkIX1() == 0 {
					t.Error("no key was checked")
				}
			})
		})
	}
}

func TestKnownKeysSurviveGrowth(t *testing.T) {
	const keys = 20_000
	known, hits := newKnownKeys(4<<20), 0
	for i := range 2 * keys {
		if known.add([]byte("user/" + strconv.Itoa(i%keys))) {
			hits++
		}
	}
	if hits < keys*99/100 {
		t.Errorf("only %d of %d keys were known at their second put", hits, keys)
	}
}

func TestKnownKeysAreExactAndBounded(t *testing.T) {
	const limit = 3 * stripes * bucketBytes
	rng := rand.New(rand.NewPCG(1, 2))
	known, exists, hits := newKnownKeys(limit), make(map[string]bool), 0
	for range 20_000 {
		// The keys are prefixes of each other, and some are too long to be kept.
		key := strings.Repeat(strconv.Itoa(rng.IntN(10)), 1+rng.IntN(maxKnownKey+20))
		if rng.IntN(4) == 0 {
			known.forget([]byte(key))
			delete(exists, key)
			continue
		}
		if known.add([]byte(key)) {
			if hits++; !exists[key] {
				t.Fatalf("%q is known, but does not exist", key)
			}
		}
		exists[key] = true
	}
	size := 0
	for i := range known.stripes {
		size += len(known.stripes[i].buckets) * bucketBytes
	}
	if size > limit || hits < 500 {
		t.Errorf("the set takes %d of %d bytes, and knew a key %d times", size, limit, hits)
	}
}
