package nodetest

import (
	"math/rand/v2"
	"sync"
)

// seededRandom is safe for concurrent use, like the crypto/rand reader of a real node.
type seededRandom struct {
	mu     sync.Mutex
	source *rand.ChaCha8
}

func newSeededRandom(seed [32]byte) *seededRandom {
	return &seededRandom{source: rand.NewChaCha8(seed)}
}

func (r *seededRandom) Read(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.source.Read(p)
}
