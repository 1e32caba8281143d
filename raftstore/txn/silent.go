package txn

import (
	"sync/atomic"

	"github.com/ringfort/ringfort/shardmap"
)

// silentSlots marks the slots whose shard has left a decide unanswered, until it answers a parallel
// prepare. Each further decide could keep the keys of a healthy shard locked for the whole outage, so
// their home decides instead. A stale mark only selects the slower protocol.
type silentSlots [shardmap.Slots]atomic.Bool

func (s *silentSlots) has(slot shardmap.Slot) bool { return s[slot].Load() }

func (s *silentSlots) set(arc shardmap.Arc, silent bool) {
	for slot := arc.From; slot < arc.To; slot++ {
		s[slot].Store(silent)
	}
}
