package damage

import (
	"context"
	"errors"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/tests/consumer"
)

const (
	historyFile  = "history file"
	historyIndex = "history index"
)

// replay watches all writes of the base. The watch may fail, but must not pass a change silently.
func (b *base) replay(cl *client.Client, timeout time.Duration, opts ...client.WatchOption) (failed, lie error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	c := consumer.From(b.first)
	if err := c.Reach(ctx, cl, b.last, opts...); err != nil {
		return err, c.Check(b.written)
	}
	return nil, c.Received.Equal(b.written)
}

// awaitRefetch demands that the victim comes to serve the whole history itself.
func (b *base) awaitRefetch(t testing.TB) error {
	cl := b.open(t, client.WithDialer(func(ctx context.Context, address string) (net.Conn, error) {
		if address != b.cluster.Servers[victim].Address() {
			return nil, errors.New("this client reaches only the damaged node")
		}
		return b.cluster.Dial(ctx, address)
	}))
	defer closeClient(t, cl)
	for start := time.Now(); ; time.Sleep(time.Second) {
		failed, lie := b.replay(cl, compareTime, client.FromFollower())
		if failed == nil || lie != nil {
			return lie
		}
		if time.Since(start) > recoverIn {
			return fmt.Errorf("the damaged node has not fetched its history again: %w", failed)
		}
	}
}
