package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc/credentials"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/nodetest"
)

// A user floods the cluster while nodes crash and connections break, so that retries of writes with
// unknown outcomes meet its limit. Every outcome that it is told must be true, and the limit must hold.
func TestUL1_RefusalsAreTruthfulUnderFaults(t *testing.T) {
	eachSeed(t, floodUnderFaults)
}

func floodUnderFaults(t *testing.T, seed uint64) {
	const maxRate, writers, crashes = 10, 40, 3
	c := nodetest.StartSecure(t, nodetest.Options{Seed: seed, Latency: 10 * time.Millisecond},
		&adminv1.AccessRole{Name: "app", Rules: []*adminv1.AccessRule{{Read: true, Write: true}}})
	c.Access.Users[0].Limits = &adminv1.UserLimits{MaxRate: maxRate, MaxConnections: 2}
	c.StoreAccess()

	var outcomes sync.Map // of one increment for each key
	var flood sync.WaitGroup
	app, began := openAs(t, c, "app"), time.Now()
	flooding, stop := context.WithCancel(t.Context())
	for w := range writers {
		flood.Go(func() {
			for i := 0; flooding.Err() == nil; i++ {
				key := fmt.Sprintf("k/%d/%d", w, i)
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				_, err := app.Add(ctx, key, 1)
				cancel()
				outcomes.Store(key, err)
			}
		})
	}
	rng := rand.New(rand.NewPCG(seed, 0))
	for range crashes {
		victim := c.Servers[rng.IntN(len(c.Servers))]
		victim.Crash(0, rng)
		time.Sleep(2 * time.Second)
		if err := victim.Start(); err != nil {
			t.Error(err)
		}
		for range 4 {
			time.Sleep(time.Duration(rng.IntN(1500)) * time.Millisecond)
			c.Network.Reset(rng.IntN(len(c.Servers)))
		}
	}
	stop()
	flood.Wait()
	allowed := maxRate * (len(c.Servers)*(int(time.Since(began).Seconds())+2) + crashes)

	stored := make(map[any]string)
	for item, err := range openAs(t, c, nodetest.Root).Scan(t.Context(), client.Prefix("k/")) {
		if err != nil {
			t.Fatal(err)
		}
		stored[item.Key] = string(item.Value)
	}
	var refused, appliedAndRefused int
	for key, outcome := range outcomes.Range {
		err, _ := outcome.(error)
		value, applied := stored[key]
		if applied && value != "1" || applied != (err == nil) && !errors.Is(err, client.ErrInDoubt) {
			t.Errorf("%s is %q after one increment that returned %v", key, value, err)
		}
		if errors.Is(err, kverr.Overloaded) {
			if refused++; applied {
				appliedAndRefused++
			}
		}
	}
	t.Logf("%d writes were applied of %d allowed; %d ended with a refusal, %d of them after they were applied", len(stored), allowed, refused, appliedAndRefused)
	if len(stored) == 0 || len(stored) > allowed || refused == 0 {
		t.Error("the user was not served at its limit")
	}
	if seed == 1 && appliedAndRefused == 0 { // other seeds may miss this case
		t.Error("no retry of an applied write was refused")
	}
}

func openAs(t *testing.T, c *nodetest.Cluster, user string) *client.Client {
	settings := c.TLS(user, 0)
	settings.ServerName = ""
	cl, err := client.Open(t.Context(), c.Servers[0].Address(), client.WithBlock(),
		client.WithDialer(c.Dial), client.WithClock(clock.NewVirtual()), client.WithTransportCredentials(credentials.NewTLS(settings)))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cl.Close() })
	return cl
}
