package admin

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/platform"
)

// Listening is false if all endpoints refuse connections until the timeout or the end of ctx. An
// endpoint that does not respond at all may only be slow, so it counts as listening.
func (c *Cluster) Listening(ctx context.Context, timeout time.Duration) bool {
	deadline := time.Now().Add(timeout)
	refused := false
	for c.allRefuse(ctx) {
		refused = true
		pause := min(retryPause, time.Until(deadline))
		if pause <= 0 || clock.Sleep(ctx, pause) != nil {
			return false
		}
	}
	return !refused || !expired(ctx) // a dial that ctx has cut short does not outweigh the refusals
}

// allRefuse asks all endpoints at the same time.
func (c *Cluster) allRefuse(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, ProbeTimeout)
	defer cancel()
	var wait sync.WaitGroup
	var other atomic.Bool
	for _, address := range c.Target.Endpoints {
		wait.Go(func() {
			conn, err := c.Connect(ctx, address)
			if err == nil {
				conn.Close()
			}
			if !platform.IsRefused(err) {
				other.Store(true)
				cancel() // the others need not be waited for
			}
		})
	}
	wait.Wait()
	return !other.Load()
}

// Connect opens a plain connection, without TLS or gRPC.
func (c *Cluster) Connect(ctx context.Context, address string) (net.Conn, error) {
	if c.Dial != nil {
		return c.Dial(ctx, address)
	}
	return (&net.Dialer{}).DialContext(ctx, "tcp", address)
}
