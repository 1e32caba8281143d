package readthrough_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/readthrough"
)

// burst has callers miss keys at intervals, and returns the share of the origin's capacity that has
// reached them, and the share of the loads that has not.
func (w *world) burst(calls, keys int, interval, deadline time.Duration) (used, wasted float64) {
	random, took := rand.New(rand.NewPCG(1, 2)), make(map[string]time.Duration)
	for _, key := range numbers(keys) {
		took[key] = loadTime/2 + time.Duration(random.Int64N(int64(loadTime)))
	}
	w.cfg.Load = func(_ context.Context, key string) (string, error) {
		w.loads.Add(1)
		time.Sleep(took[key])
		return key, nil
	}
	var mu sync.Mutex
	p, began, served := w.start(), time.Now(), make(map[string]bool)
	for i := range calls {
		w.callers.Go(func() {
			ctx, cancel := context.WithTimeout(w.Context(), deadline)
			defer cancel()
			key, err := p.Get(ctx, strconv.Itoa(i%keys))
			mu.Lock()
			defer mu.Unlock()
			if err == nil {
				served[key] = true
			} else if keys == 1 || !errors.Is(err, readthrough.ErrTooManyLoads) && !errors.Is(err, context.DeadlineExceeded) {
				w.Error(err)
			}
		})
		time.Sleep(interval)
		synctest.Wait()
	}
	w.callers.Wait()
	elapsed := time.Since(began)
	if len(served) < keys { // Refusing early must not count as a high rate.
		elapsed = time.Duration(calls)*interval + deadline
	}
	time.Sleep(11 * time.Second)
	for key := range served {
		used += took[key].Seconds() / elapsed.Seconds() / float64(min(w.cfg.MaxLoads, keys))
	}
	return used, 1 - float64(len(served))/float64(w.loads.Load())
}

func TestRT7_OverloadDoesNotCollapse(t *testing.T) {
	const maxLoads, rounds = 8, 12
	const fit = maxLoads * rounds // within one deadline
	for _, c := range []struct {
		name        string
		calls, keys int
		interval    time.Duration
	}{
		{"half the deadline", fit / 2, fit / 2, 0},
		{"twice the deadline", 2 * fit, 2 * fit, 0},
		{"eight times the deadline", 8 * fit, 8 * fit, 0},
		{"one key", 8 * fit, 1, 0},
		{"twice the capacity for long", 8 * fit, 8 * fit, loadTime / maxLoads / 2},
	} {
		inWorld(t, func(w *world) {
			w.cfg.MaxLoads = maxLoads
			used, wasted := w.burst(c.calls, c.keys, c.interval, rounds*loadTime)
			w.Logf("%s: %.0f %% of the capacity, %.1f %% of the loads wasted", c.name, 100*used, 100*wasted)
			if used < 0.7 || wasted >= 0.02 {
				w.Fail()
			}
		})
	}
}

// slowLink sends 25 kB per second, which stands for a cluster that is slower than the origin.
type slowLink struct{ net.Conn }

func (l slowLink) Write(b []byte) (sent int, err error) {
	for part := range slices.Chunk(b, 1024) {
		time.Sleep(time.Duration(len(part)) * 40 * time.Microsecond)
		n, err := l.Conn.Write(part)
		if sent += n; err != nil {
			return sent, err
		}
	}
	return sent, nil
}

func TestRT7_ClaimsDoNotCrowdOutStores(t *testing.T) {
	rate := func(calls int) (perSecond float64) {
		inWorld(t, func(w *world) {
			w.cfg.MaxLoads = 64
			w.cfg.Load = func(_ context.Context, key string) (string, error) { return key, nil }
			p := w.start(client.WithDialer(func(ctx context.Context, address string) (net.Conn, error) {
				conn, err := w.server.Dial(ctx, address)
				return slowLink{conn}, err
			}))
			ctx, cancel := context.WithTimeout(w.Context(), 5*time.Second)
			defer cancel()
			var served atomic.Int64
			began := time.Now()
			for _, key := range numbers(calls) {
				w.callers.Go(func() {
					if _, err := p.Get(ctx, key); err == nil {
						served.Add(1)
					}
				})
			}
			w.callers.Wait()
			perSecond = float64(served.Load()) / time.Since(began).Seconds()
			time.Sleep(time.Minute)
		})
		return perSecond
	}
	half, twice := rate(200), rate(800)
	t.Logf("%.0f misses per second at half the deadline, and %.0f at twice", half, twice)
	if twice < 0.7*half {
		t.Fail()
	}
}
