package traffic

import (
	"hash/maphash"
	"math"
	"math/rand/v2"
	"sync"
	"sync/atomic"

	"github.com/ringfort/ringfort/node/data/kvserver"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// samplesPerPeriod is the size of the sample that a period aims at.
	samplesPerPeriod = 1024
	// nameBytesPerPeriod bounds the key names in one sample. Half of it is reserved for keys that occur
	// more than once, so that long cold keys cannot crowd out the name of a hot one.
	nameBytesPerPeriod = 256 << 10
)

// load counts keys, or estimates their number.
type load struct{ reads, writes float64 }

func (l load) total() float64 { return l.reads + l.writes }

func (l *load) add(other load) {
	l.reads += other.reads
	l.writes += other.writes
}

// estimate is the load that some samples stand for.
type estimate struct {
	load
	variance float64 // the sum of the squares of the samples' weights
}

func (e *estimate) add(other estimate) {
	e.load.add(other.load)
	e.variance += other.variance
}

// samples is how many samples of equal weight would give an estimate of the same precision.
func (e estimate) samples() float64 { return e.total() * e.total() / e.variance }

// sampledKey is a key that occurs in a sample.
type sampledKey struct {
	estimate
	slot shardmap.Slot
	name string // empty if there was no room for it
}

// sample holds the sampled keys by their hashes.
type sample map[uint64]sampledKey

// sampler picks each key independently with a probability of 1/stride. The gaps between the picks are
// random, because a fixed gap would keep hitting the same key of a client that cycles through its keys.
type sampler struct {
	skip atomic.Int64 // keys to let pass before the next pick
	seed maphash.Seed

	mu        sync.Mutex
	random    *rand.Rand
	stride    float64
	left      int // picks until the stride doubles
	nameBytes int
	keys      sample
	requests  reservoir
}

func newSampler(random rand.Source) *sampler {
	s := &sampler{seed: maphash.MakeSeed(), random: rand.New(random)}
	s.restart(0)
	return s
}

// offer samples the keys [from, to) of a batch. Unless one is picked, it costs one atomic addition.
func (s *sampler) offer(keys kvserver.Keys, from, to int, write bool) {
	next := int64(to) + s.skip.Add(int64(from-to))
	if next >= int64(to) {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if next < int64(from) { // A concurrent batch got that pick. Gaps are memoryless, so a new one is as good.
		next = int64(from) + s.gap()
	}
	for ; next < int64(to); next += 1 + s.gap() {
		s.requests.offer(s.random, keys, int(next), write, s.stride)
		s.pick(keys.Key(int(next)), write)
	}
	s.skip.Store(next - int64(to))
}

// gap draws from the geometric distribution whose mean is stride-1.
func (s *sampler) gap() int64 {
	if s.stride == 1 {
		return 0
	}
	return int64(s.random.ExpFloat64() / -math.Log1p(-1/s.stride))
}

func (s *sampler) pick(key []byte, write bool) {
	hash := maphash.Bytes(s.seed, key)
	k, repeated := s.keys[hash]
	room := nameBytesPerPeriod
	if !repeated {
		k.slot, room = shardmap.SlotOf(key), room/2
	}
	if k.name == "" && s.nameBytes < room {
		k.name = string(key)
		s.nameBytes += len(key)
	}
	if write {
		k.writes += s.stride
	} else {
		k.reads += s.stride
	}
	k.variance += s.stride * s.stride
	s.keys[hash] = k

	if s.left--; s.left == 0 { // The load has risen since the last period.
		s.stride, s.left = 2*s.stride, samplesPerPeriod/4
	}
}

// restart returns the samples, and begins new ones for a period with the expected number of keys.
func (s *sampler) restart(expected float64) (sample, []request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	taken := s.keys
	s.keys, s.nameBytes = make(sample, len(taken)), 0
	s.stride, s.left = max(1, expected/samplesPerPeriod), samplesPerPeriod*5/4
	s.skip.Store(s.gap())
	return taken, s.requests.take()
}
