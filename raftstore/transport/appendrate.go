package transport

import (
	"cmp"
	"sync/atomic"
	"time"
)

// minAppendRate keeps the deadline of a large entry within about half a minute.
const minAppendRate = 32 << 10

// appendRate is how many bytes per second the link to a follower is assumed to carry. An append takes
// one second's worth of entries. Raft repeats an append that has timed out, so with a fixed size, a
// follower behind a narrow link would never catch up. The zero value is appendBytes per second.
type appendRate struct{ lowered atomic.Int64 }

func (r *appendRate) bytes() int { return int(cmp.Or(r.lowered.Load(), appendBytes)) }

// transferTime is what an append of that size may take in addition to a round trip.
func (r *appendRate) transferTime(bytes int) time.Duration {
	return time.Duration(bytes) * time.Second / time.Duration(r.bytes())
}

// failed notes that entries got no response.
func (r *appendRate) failed() { r.lowered.Store(int64(max(r.bytes()/4, minAppendRate))) }

// answered raises the rate after an append that has needed less than half of a full one's time.
func (r *appendRate) answered(took, roundTripLimit time.Duration) {
	if rate := r.bytes(); rate < appendBytes && took < (roundTripLimit+time.Second)/2 {
		r.lowered.Store(int64(min(rate+rate/4, appendBytes)))
	}
}
