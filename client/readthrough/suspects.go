package readthrough

import (
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
)

const (
	// suspectBatches is into how many batches a read divides its suspects. More would isolate a bad key
	// sooner, but would add more calls while the whole origin hangs.
	suspectBatches = 4
	// maxSuspects bounds the set, since a key that is never read again would stay in it.
	maxSuspects = 1 << 12
)

// suspects are the keys whose latest load has timed out or panicked. One bad row can do that to its whole
// batch, so suspects are loaded apart from other keys, in batches that shrink until the row is alone (RT8).
type suspects struct {
	maxBatch int
	batches  int

	mu     sync.Mutex
	keys   map[string]bool
	random *rand.Rand
}

func newSuspects(maxBatch, maxLoads int) *suspects {
	return &suspects{
		maxBatch: maxBatch,
		batches:  min(suspectBatches, maxLoads),
		keys:     make(map[string]bool),
		random:   rand.New(rand.NewPCG(0, 0)),
	}
}

// note records the results of one call of the loader.
func (s *suspects) note(keys []string, results []result) {
	if s.maxBatch == 1 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, key := range keys {
		delete(s.keys, key)
		if err := results[i].err; errors.Is(err, ErrLoadTimeout) || errors.Is(err, ErrLoadPanic) {
			if len(s.keys) >= maxSuspects {
				clear(s.keys)
			}
			s.keys[key] = true
		}
	}
}

func (s *suspects) has(key string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.keys[key]
}

// batchesOf divides the keys that a read has to load among calls of the loader.
func batchesOf[T any](s *suspects, items []T, keyOf func(T) string) [][]T {
	if s.maxBatch == 1 || len(items) <= 1 {
		return slices.Collect(slices.Chunk(items, 1))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	var usual, suspected []T
	for _, item := range items {
		if s.keys[keyOf(item)] {
			suspected = append(suspected, item)
		} else {
			usual = append(usual, item)
		}
	}
	// In a fixed order, several bad rows could keep the same healthy ones in their batches forever.
	s.random.Shuffle(len(suspected), func(i, j int) { suspected[i], suspected[j] = suspected[j], suspected[i] })
	size := min(max(1, (len(suspected)+s.batches-1)/s.batches), s.maxBatch)
	batches := slices.Collect(slices.Chunk(usual, s.maxBatch))
	return slices.AppendSeq(batches, slices.Chunk(suspected, size))
}
