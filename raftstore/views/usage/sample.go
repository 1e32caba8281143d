package usage

import (
	"maps"
	"math"

	"github.com/ringfort/ringfort/shardmap"
)

const (
	// A sample that exceeds maxKeys is thinned by the factor levelStep, which leaves about targetKeys. The
	// standard error of its estimate is then at most 1 %.
	targetKeys = 10_000
	levelStep  = 1.25
	maxKeys    = targetKeys * levelStep

	hashBits = 50
)

// thresholds has, for each level, the size from which every key is in the sample.
var thresholds = func() (t [180]uint64) {
	for level := range t {
		t[level] = uint64(math.Pow(levelStep, float64(level)))
	}
	return t
}()

// keyID is the slot of a key, followed by hashBits of its hash.
type keyID uint64

func (id keyID) slot() shardmap.Slot { return shardmap.Slot(id >> hashBits) }

// leastSize returns the size above which the key is in a sample of some level.
func (id keyID) leastSize(level uint8) float64 {
	return float64(id&(1<<hashBits-1)) / (1 << hashBits) * float64(thresholds[level])
}

// entry is a key in a sample: its size, the level at which it was drawn, and the flag doubted.
type entry uint64

const (
	sizeBits = 55
	// doubted marks a key whose changes were missed. It is removed unless a count finds it again.
	doubted entry = 1 << 63
)

func newEntry(size uint64, level uint8) entry { return entry(size) | entry(level)<<sizeBits }

func (e entry) size() uint64 { return uint64(e) & (1<<sizeBits - 1) }
func (e entry) level() uint8 { return uint8(e >> sizeBits) }

// weight is the size divided by the probability of being drawn, so that the expected sum is the true one.
func (e entry) weight() uint64 { return max(e.size(), thresholds[e.level()]) }

// owners maps each slot to the number of the feed that follows it, or to 0.
type owners [shardmap.Slots]uint16

// sample estimates the usage of one quota.
type sample struct {
	keys   map[keyID]entry
	level  uint8 // of the keys that are drawn from now on
	owners *owners
	sums   []uint64 // of the weights, by owner
	stale  bool     // a changed collection was not measured
	queue  *queue   // nil unless the quota evicts
}

func newSample(o *owners) *sample { return &sample{keys: make(map[keyID]entry), owners: o} }

// observe takes the current size of a key, which is 0 if it does not exist.
func (s *sample) observe(id keyID, size uint64) {
	sum := &s.sums[s.owners[id.slot()]]
	old, had := s.keys[id]
	if had {
		*sum -= old.weight()
	}
	if float64(size) <= id.leastSize(s.level) {
		if had {
			delete(s.keys, id)
		}
		return
	}
	e := newEntry(size, s.level)
	s.keys[id] = e
	*sum += e.weight()
	for len(s.keys) > maxKeys && int(s.level) < len(thresholds)-1 {
		s.thin()
	}
}

// thin raises the level, and keeps the keys that would have been drawn at the new one.
func (s *sample) thin() {
	s.level++
	for id, e := range s.keys {
		switch {
		case e.level() >= s.level:
		case float64(e.size()) <= id.leastSize(s.level):
			delete(s.keys, id)
		default:
			s.keys[id] = newEntry(e.size(), s.level) | e&doubted
		}
	}
	s.addUp(len(s.sums))
}

// refine lowers the level if the data has shrunk so much that the estimate is coarse, and reports that.
// The estimate remains unbiased, and becomes precise again as a count draws the keys again.
func (s *sample) refine() bool {
	var total uint64
	for _, sum := range s.sums {
		total += sum
	}
	wanted := max(total/targetKeys, 1)
	if thresholds[s.level] <= 2*wanted {
		return false
	}
	for thresholds[s.level] > wanted {
		s.level--
	}
	return true
}

// addUp computes the sums for so many owners.
func (s *sample) addUp(owners int) {
	s.sums = make([]uint64, owners)
	for id, e := range s.keys {
		s.sums[s.owners[id.slot()]] += e.weight()
	}
}

func (s *sample) doubt(slots shardmap.Arc) {
	for id := range s.keys {
		if slots.Contains(id.slot()) {
			s.keys[id] |= doubted
		}
	}
}

func (s *sample) removeIf(gone func(keyID, entry) bool) {
	maps.DeleteFunc(s.keys, gone)
	s.addUp(len(s.sums))
}
