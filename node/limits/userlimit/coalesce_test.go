package userlimit

import (
	"net"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
)

// arrivals is a connection on which each read waits for a time on the registry's clock.
type arrivals struct {
	net.Conn
	now  *time.Duration
	wait time.Duration
}

func (a arrivals) Read(p []byte) (int, error) {
	*a.now += a.wait
	return len(p), nil
}

func TestOnlyAFloodIsReadInBatches(t *testing.T) {
	for name, c := range map[string]struct {
		batches     int
		wait, pause time.Duration
	}{
		"a few refusals":         {promptRefusals, time.Millisecond, 0},
		"a flood":                {1000, time.Millisecond, coalesceFor},
		"a flood with a backlog": {1000, 0, 0},
		"a flood that has ended": {1000, time.Second, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			user, conn, now := logIn(&adminv1.UserLimits{MaxRate: 1})
			for range c.batches {
				user.AdmitBatch(10, oneRequest)
			}
			conn.Conn = arrivals{conn.Conn, now, c.wait}
			began := time.Now()
			if _, err := conn.Coalescing().Read(make([]byte, 1)); err != nil || time.Since(began) != c.pause {
				t.Errorf("%s: the read paused for %v of virtual time, want %v; error: %v", name, time.Since(began), c.pause, err)
			}
		})
	}
}
