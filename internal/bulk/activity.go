package bulk

import (
	"sync/atomic"
	"time"
)

// Header marks a gRPC call as bulk work, whatever its value. Bulk work does not yield to itself.
const Header = "ringfort-bulk"

// An Activity remembers about one second.
const (
	tick  = 4 * time.Millisecond
	ticks = 256
)

// Activity records when a node was serving clients. It measures time instead of requests, so a client
// that bulk work has slowed down still counts fully. The zero value is ready for concurrent use.
type Activity struct {
	// Reads and Writes show a repair how much it delays the clients (docs/design/control-plane.md).
	Reads, Writes Tally

	served [ticks]atomic.Uint64 // a ring with the numbers of the ticks in which a request was open
}

func tickOf(t time.Time) uint64 { return uint64(t.UnixNano() / int64(tick)) }

// Record notes a request that has just been answered.
func (a *Activity) Record(arrived time.Time, took time.Duration) {
	last := tickOf(arrived.Add(took))
	for n := max(tickOf(arrived), last-ticks+1); n <= last; n++ {
		if entry := &a.served[n%ticks]; entry.Load() != n { // most requests then write no shared memory
			entry.Store(n)
		}
	}
}

// Busy returns the fraction of the last second in which requests were served.
func (a *Activity) Busy(now time.Time) float64 {
	busy, current := 0, tickOf(now)
	for i := range a.served {
		if current-a.served[i].Load() < ticks {
			busy++
		}
	}
	return float64(busy) / ticks
}
