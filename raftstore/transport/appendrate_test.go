package transport

import (
	"testing"
	"time"
)

// A rate that stayed low after an outage would limit the writes of a shard on a good link.
func TestTheAppendRateReturnsOnlyWithQuickResponses(t *testing.T) {
	const roundTripLimit = 500 * time.Millisecond
	for took, want := range map[time.Duration]int{250 * time.Millisecond: appendBytes, time.Second: minAppendRate} {
		var rate appendRate
		for range 10 {
			rate.failed()
		}
		for range 20 {
			rate.answered(took, roundTripLimit)
		}
		if got := rate.bytes(); got != want {
			t.Errorf("after responses within %v, the rate is %d, want %d", took, got, want)
		}
	}
}
