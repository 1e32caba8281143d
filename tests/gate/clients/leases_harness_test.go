package clients

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

// leaseUser is a client of the library whose streams can lose their frames in either direction.
type leaseUser struct {
	*client.Client
	t          *testing.T
	mute, deaf atomic.Bool
}

func newLeaseUser(t *testing.T, c *nodetest.Cluster, opts ...client.Option) *leaseUser {
	t.Helper()
	u := &leaseUser{t: t}
	var addresses []string
	for _, s := range c.Servers {
		addresses = append(addresses, s.Address())
	}
	intercept := func(ctx context.Context, d *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
		s, err := open(ctx, d, conn, method, opts...)
		return lossyStream{s, u}, err
	}
	opts = append(opts, client.WithDialer(c.Dial), client.WithClock(clock.NewVirtual()), client.WithDialOptions(grpc.WithStreamInterceptor(intercept)))
	var err error
	if u.Client, err = client.Open(t.Context(), "kv://"+strings.Join(addresses, ","), opts...); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = u.Close() })
	return u
}

// newLeaseHolder returns a client with leases under "a/".
func newLeaseHolder(t *testing.T, c *nodetest.Cluster, opts ...client.Option) *leaseUser {
	t.Helper()
	return newLeaseUser(t, c, append(opts, client.WithCache(1<<20), client.WithLeases("a/"))...)
}

type lossyStream struct {
	grpc.ClientStream
	user *leaseUser
}

func (s lossyStream) SendMsg(m any) error {
	if s.user.mute.Load() {
		return nil
	}
	return s.ClientStream.SendMsg(m)
}

func (s lossyStream) RecvMsg(m any) error {
	for {
		if err := s.ClientStream.RecvMsg(m); err != nil || !s.user.deaf.Load() {
			return err
		}
	}
}

// read checks the value of a key, which is empty if the key is absent.
func (u *leaseUser) read(key, want string) client.Served {
	u.t.Helper()
	item, err := u.Get(u.t.Context(), key)
	if err != nil && !errors.Is(err, client.ErrNotFound) || string(item.Value) != want {
		u.t.Fatalf("get %s: %q by %v (%v), want %q", key, item.Value, item.Served.By, err, want)
	}
	return item.Served
}

// hold reads a key until a lease serves it.
func (u *leaseUser) hold(key, want string) {
	u.t.Helper()
	nodetest.Await(u.t, "a lease on "+key, func() bool { return u.read(key, want).By == client.ServedByLease })
}

// hits reports whether a key is served without a node.
func (u *leaseUser) hits(key string) bool {
	ctx, cancel := context.WithTimeout(u.t.Context(), time.Millisecond)
	defer cancel()
	item, _ := u.Get(ctx, key)
	return item.Served.By == client.ServedByLease
}

// write returns how long a put has taken in virtual time.
func (u *leaseUser) write(key, value string) time.Duration {
	u.t.Helper()
	began := time.Now()
	if _, err := u.Put(u.t.Context(), key, []byte(value)); err != nil {
		u.t.Errorf("put %s: %v", key, err)
	}
	return time.Since(began)
}

// leasedKeyIn returns a key under "a/" in the lower or the upper half of the ring.
func leasedKeyIn(upper bool) string {
	for i := 0; ; i++ {
		if key := fmt.Sprint("a/", i); upper == (shardmap.SlotOf([]byte(key)) >= shardmap.Slots/2) {
			return key
		}
	}
}
