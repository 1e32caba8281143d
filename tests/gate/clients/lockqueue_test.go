package clients

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/credentials"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/lock"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/node/nodetest"
)

func lockClients(tb testing.TB, cluster *nodetest.Cluster, n int, opts ...client.Option) (all []*client.Client) {
	for range n {
		c, err := client.Open(tb.Context(), cluster.Servers[0].Address(), append(opts, client.WithDialer(cluster.Dial), client.WithBlock())...)
		if err != nil {
			tb.Fatal(err)
		}
		tb.Cleanup(func() { _ = c.Close() })
		all = append(all, c)
	}
	return all
}

// The user has permissions for nothing but the lock's own key.
func TestLockWaitersKeepTheirOrderThroughCrashes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const key = "locks/a"
		cluster := nodetest.StartSecure(t, nodetest.Options{Shards: 1},
			&adminv1.AccessRole{Name: "app", Rules: []*adminv1.AccessRule{{Prefix: []byte(key), Read: true, Write: true}}})
		settings := cluster.TLS("app", 0)
		settings.ServerName = ""
		clients := lockClients(t, cluster, 7, client.WithClock(clock.NewVirtual()), client.WithTransportCredentials(credentials.NewTLS(settings)))
		restarted := make(chan struct{})
		var turns atomic.Int64
		var all sync.WaitGroup
		for i, c := range clients {
			all.Go(func() {
				if err := lock.Do(t.Context(), c, key, func(context.Context, *lock.Lease) error {
					<-restarted
					if turn := int(turns.Add(1)) - 1; turn != i {
						return fmt.Errorf("client %d got turn %d", i, turn)
					}
					return nil
				}, lock.WithTTL(time.Minute)); err != nil {
					t.Error(err)
				}
			})
			time.Sleep(200 * time.Millisecond)
		}
		for _, s := range cluster.Servers {
			s.Crash(0, rand.New(rand.NewPCG(1, 1)))
		}
		time.Sleep(3 * time.Second)
		for _, s := range cluster.Servers {
			if err := s.Start(); err != nil {
				t.Error(err)
			}
		}
		time.Sleep(8 * time.Second)
		close(restarted)
		all.Wait()
	})
}

// BenchmarkLockBursts starts, all at once, calls of lock.Do that would take half, twice and eight times
// their deadline one after another, on three nodes in this process. Run it with -benchtime 1x.
func BenchmarkLockBursts(b *testing.B) {
	const deadline = 2 * time.Second
	clients := lockClients(b, nodetest.Start(b, nodetest.Options{WrapDisk: nodetest.BenchmarkDisk}), 64)
	for _, work := range []time.Duration{0, 10 * time.Millisecond} {
		call := func(c *client.Client, began time.Time) error {
			ctx, cancel := context.WithDeadline(b.Context(), began.Add(deadline))
			defer cancel()
			return lock.Do(ctx, c, "lock", func(ctx context.Context, _ *lock.Lease) error { time.Sleep(work); return ctx.Err() })
		}
		for _, n := range []int{4, len(clients)} {
			for _, load := range []float64{0.5, 2, 8} {
				b.Run(fmt.Sprintf("work=%v/clients=%d/load=%v", work, n, load), func(b *testing.B) {
					var serial float64 // calls per second
					for began := time.Now(); time.Since(began) < time.Second; serial++ {
						if err := call(clients[0], time.Now()); err != nil {
							b.Fatal(err)
						}
					}
					calls, began := int(load*serial*deadline.Seconds()), time.Now()
					var done, inDoubt atomic.Int64
					var all sync.WaitGroup
					for i := range calls {
						all.Go(func() {
							switch err := call(clients[i%n], began); {
							case err == nil:
								done.Add(1)
							case errors.Is(err, client.ErrInDoubt):
								inDoubt.Add(1)
							case !errors.Is(err, context.DeadlineExceeded):
								b.Error(err)
							}
						})
					}
					all.Wait()
					b.ReportMetric(serial, "serial/s")
					b.ReportMetric(100*float64(done.Load())/min(time.Since(began), deadline).Seconds()/serial, "%-of-serial")
					b.ReportMetric(100*float64(inDoubt.Load())/float64(calls), "%-in-doubt")
				})
			}
		}
	}
}
