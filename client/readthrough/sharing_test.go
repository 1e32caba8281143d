package readthrough_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/kvtest"
	"github.com/ringfort/ringfort/client/readthrough"
)

// spoilBatches makes the key "bad" fail each batch that has it, in some way.
func (w *world) spoilBatches(fail func(context.Context) error) {
	w.useBatches()
	healthy := w.cfg.LoadMany
	w.cfg.LoadMany = func(ctx context.Context, keys []string) (map[string]string, error) {
		values, err := healthy(ctx, keys)
		if slices.Contains(keys, "bad") {
			return nil, fail(ctx)
		}
		return values, err
	}
}

func TestRT13_NoCallerGetsTheErrorOfAnothersKey(t *testing.T) {
	for want, fail := range map[error]func(context.Context) error{
		errOrigin:                  func(context.Context) error { return errOrigin },
		readthrough.ErrLoadPanic:   func(context.Context) error { panic("a bug") },
		readthrough.ErrLoadTimeout: func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() },
	} {
		inWorld(t, func(w *world) {
			w.spoilBatches(fail)
			p := w.start()
			for range 4 { // The later rounds meet the pause after a failure.
				p.expectMany(want, "bad", "k")
				synctest.Wait()
				p.expectMany(nil, "k")
				p.expectMany(nil, "k", "other")
				w.callers.Wait()
				_, err := p.client.Delete(w.Context(), prefix+"k")
				w.must(err)
			}
			for _, key := range numbers(20) {
				p.expectMany(nil, key)
			}
			p.expectMany(want, "bad")
		})
	}
}

func TestRT9_AnotherCallersKeyDoesNotBringBackAnExpiredValue(t *testing.T) {
	inWorld(t, func(w *world) {
		w.spoilBatches(func(context.Context) error { return errOrigin })
		w.cfg.StaleIfError = time.Hour
		p := w.start()
		p.want("k", loadTime)
		time.Sleep(2 * w.cfg.TTL)
		p.expectMany(nil, "first")
		synctest.Wait()
		p.expectMany(errOrigin, "bad")
		p.expectMany(nil, "k")
		w.callers.Wait()
		if n := p.Stats().Stale; n > 0 {
			w.Errorf("%d expired values were served", n)
		}
	})
}

func TestConcurrentGetsShareACallOfLoadMany(t *testing.T) {
	inWorld(t, func(w *world) {
		w.useBatches()
		p := w.start()
		p.want("k", loadTime) // Alone, it waits for nobody.
		w.server.Delay(kvtest.Match{Kind: kvtest.Get, Times: kvtest.Forever}, time.Millisecond)
		for _, key := range numbers(250) {
			w.callers.Go(func() { wantOf(w, p.Cache, key, key, nil) })
		}
		w.wantLoads(1 + 250)
		p.wantCalls(1 + 3)
	})
}

type transactionKey struct{}

func TestRT13_ALoadHasOnlyTheTraceOfItsCaller(t *testing.T) {
	span := trace.NewSpanContext(trace.SpanContextConfig{TraceID: trace.TraceID{1}, SpanID: trace.SpanID{2}})
	for _, want := range []string{"", "copied"} {
		inWorld(t, func(w *world) {
			w.cfg.RefreshBefore = w.cfg.TTL / 2
			w.cfg.Load = func(ctx context.Context, _ string) (string, error) {
				w.loads.Add(1)
				if !trace.SpanContextFromContext(ctx).Equal(span) {
					w.Error("the load is not in its caller's trace")
				}
				value, _ := ctx.Value(transactionKey{}).(string)
				return value, nil
			}
			if want != "" {
				w.cfg.LoadContext = func(load, caller context.Context) context.Context {
					return context.WithValue(load, transactionKey{}, caller.Value(transactionKey{}))
				}
			}
			p := w.start()
			ctx := trace.ContextWithSpanContext(context.WithValue(w.Context(), transactionKey{}, "copied"), span)
			for _, wait := range []time.Duration{w.cfg.TTL * 3 / 4, time.Second, 0} { // a load, a refresh and its result
				if got, err := p.Get(ctx, "k"); got != want || err != nil {
					w.Errorf("got %q, %v", got, err)
				}
				time.Sleep(wait)
			}
			w.wantLoads(2)
		})
	}
}

func TestAKeyThatKeepsFailingIsLoadedRarely(t *testing.T) {
	inWorld(t, func(w *world) {
		w.value.Store("fail")
		p := w.start()
		for range 200 {
			p.want(errOrigin, loadTime)
			time.Sleep(20 * time.Millisecond)
		}
		w.wantLoads(9)
		w.value.Store("new")
		time.Sleep(time.Second)
		p.want("new", loadTime)

		p.change("fail")
		for range 3 {
			p.want(errOrigin, loadTime)
		}
		w.wantLoads(12)
		p.change("newer")
		p.want("newer", loadTime)

		w.cfg.FailurePause = -1
		p = w.start()
		p.change("fail")
		for range 5 {
			p.want(errOrigin, loadTime)
		}
		w.wantLoads(18)
	})
}

func TestShardsThatWorkKeepServingDuringAnOutage(t *testing.T) {
	inWorld(t, func(w *world) {
		w.cfg.LoadIfUnavailable, w.cfg.TTL = true, time.Hour
		cache, err := readthrough.New(w.server.Client(), w.cfg)
		w.must(err)
		defer cache.Close()
		p := process{Cache: cache, w: w}
		p.want("old", loadTime)
		w.value.Store("new")
		w.server.FailNext(kvtest.Match{Key: prefix + "down", Times: kvtest.Forever}, client.ErrUnavailable)
		wantOf(w, cache, "down", "new", nil)
		p.want("new", loadTime) // Nothing has answered for a while, so this read only finds that out.
		for range 20 {
			wantOf(w, cache, "down", "new", nil)
			p.want("old", 0)
		}
	})
}

func TestStatsCountEachKeyOnce(t *testing.T) {
	inWorld(t, func(w *world) {
		p := w.start()
		for range 5 {
			p.want("old", loadTime)
		}
		_, err := p.GetMany(w.Context(), []string{"k", "other"})
		w.must(err)
		got := p.Stats()
		if got.Misses != 2 || got.MemoryHits < 3 || got.ClusterHits == 0 || got.MemoryHits+got.ClusterHits != 5 {
			w.Errorf("the totals are %+v", got)
		}
		w.value.Store("fail")
		if err := p.Warm(w.Context(), []string{"k", "third"}); !errors.Is(err, errOrigin) {
			w.Errorf("Warm returns %v", err)
		}
	})
}

func TestARefusedLeaseIsReportedOnce(t *testing.T) {
	inWorld(t, func(w *world) {
		var prefixes []string
		for _, n := range numbers(16) {
			prefixes = append(prefixes, n+"/")
		}
		other := w.server.Client(client.WithCache(1<<20), client.WithLeases(prefixes...))
		for _, taken := range prefixes {
			_, _ = other.Get(w.Context(), taken+"{"+prefix+"k}") // in the shard of the cache's key
		}
		p := w.start()
		for range 5 {
			p.want("old", loadTime)
		}
		if log := w.log.String(); strings.Count(log, "too_many_prefixes") != 1 {
			w.Errorf("the log is %q", log)
		}
	})
}
