package truncation

import (
	"testing"
	"time"
)

func TestOnlyALargeNodeWithMuchDataFlushesLessOften(t *testing.T) {
	small := Options{FlushBytes: 64 << 20, FlushInterval: 30 * time.Second}
	large := small
	large.MaxFlushBytes, large.MaxFlushInterval = 256<<20, 8*time.Minute
	for _, c := range []struct {
		node     *Options
		data     int64
		interval time.Duration
		bytes    uint64
	}{
		{&small, 1 << 40, 30 * time.Second, 64 << 20},
		{&large, 1 << 20, 30 * time.Second, 64 << 20},
		{&large, 128 << 20, time.Minute, 128 << 20},
		{&large, 1 << 60, 8 * time.Minute, 256 << 20},
	} {
		if interval, bytes := c.node.flushAfter(c.data); interval != c.interval || bytes != c.bytes {
			t.Errorf("%d bytes of data are flushed after %s or %d bytes, want %s or %d", c.data, interval, bytes, c.interval, c.bytes)
		}
	}
}
