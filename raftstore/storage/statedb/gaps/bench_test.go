package gaps

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"
)

// BenchmarkPut measures all that the gaps add to the put of a new key, which sets a record and an entry of
// the key index, and to its deletion.
func BenchmarkPut(b *testing.B) {
	for _, c := range []struct {
		name   string
		gaps   int
		inside bool
	}{{"no gaps", 0, false}, {"beside 10", 10, false}, {"beside 16384", 16384, false}, {"inside and deleted", 10, true}} {
		for _, perBatch := range []int{1, 32} {
			b.Run(fmt.Sprintf("%s/batches of %d", c.name, perBatch), func(b *testing.B) {
				cache, keys := withGaps(c.gaps), putKeys(max(c.gaps, 1), c.inside)
				cache.debt.Store(math.MinInt64) // so that the gaps stay
				commit := func(keys [][]byte, note func(*View, []byte)) {
					view := cache.NewView()
					for _, key := range keys {
						note(&view, key)
					}
					_ = view.Commit(func() error { return nil })
				}
				b.ReportAllocs()
				b.ResetTimer()
				for i := 0; i < b.N; i += perBatch {
					batch := keys[2*i%len(keys):][:2*perBatch]
					commit(batch, (*View).Set)
					if c.inside {
						commit(batch, (*View).Delete)
					}
				}
			})
		}
	}
}

func withGaps(count int) *Cache {
	var found set
	for n := range count {
		found.add(span{fmt.Appendf(nil, "%05d/a", n), fmt.Appendf(nil, "%05d/b", n)})
	}
	cache := NewCache()
	cache.add(&found, cache.journal.end.Load(), 0)
	return cache
}

// putKeys returns two keys for each put, of which the first may lie in a gap.
func putKeys(gaps int, inside bool) (keys [][]byte) {
	random := rand.New(rand.NewPCG(1, 5))
	for i := range 1 << 14 {
		place := 'c'
		if inside && i%2 == 0 {
			place = 'a'
		}
		keys = append(keys, fmt.Appendf(nil, "%05d/%c/%016x", random.IntN(gaps), place, random.Uint64()))
	}
	return keys
}
