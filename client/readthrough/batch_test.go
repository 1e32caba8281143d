package readthrough_test

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/kvtest"
	"github.com/ringfort/ringfort/client/readthrough"
)

func numbers(n int) (keys []string) {
	for i := range n {
		keys = append(keys, strconv.Itoa(i))
	}
	return keys
}

func identity(keys []string) map[string]string {
	values := make(map[string]string)
	for _, key := range keys {
		values[key] = key
	}
	return values
}

// useBatches makes each key but "absent" its own value, and counts keys as loads.
func (w *world) useBatches() {
	w.cfg.Load = nil
	w.cfg.LoadMany = func(_ context.Context, keys []string) (map[string]string, error) {
		w.loads.Add(int64(len(keys)))
		time.Sleep(loadTime)
		values := identity(keys)
		delete(values, "absent")
		return values, nil
	}
}

// expectMany checks in the background that keys are their own values, or fail with an error.
func (p process) expectMany(want error, keys ...string) {
	p.w.callers.Go(func() {
		got, err := p.GetMany(p.w.Context(), keys)
		if !errors.Is(err, want) || err == nil && slices.ContainsFunc(keys, func(key string) bool { return got[key] != key }) {
			p.w.Errorf("got %d of %d values and %v, want %v", len(got), len(keys), err, want)
		}
	})
}

func (p process) wantCalls(want uint64) {
	p.w.Helper()
	p.w.callers.Wait()
	if got := p.Stats().Loads; got != want {
		p.w.Errorf("the loader was called %d times, want %d", got, want)
	}
}

func TestRT1_TenProcessesLoadEachKeyOfABatchOnce(t *testing.T) {
	inWorld(t, func(w *world) {
		w.useBatches()
		w.server.Delay(kvtest.Match{Kind: kvtest.Put, Times: kvtest.Forever}, time.Millisecond) // so that all race for the claims
		began, keys := time.Now(), numbers(100)
		for i := range 10 {
			w.start().expectMany(nil, slices.Concat(keys[10*i:], keys[:10*i])...)
		}
		w.wantLoads(100)
		if took := time.Since(began); took >= 2*loadTime {
			w.Errorf("it took %v", took)
		}
	})
}

func TestGetManyLoadsOnlyWhatIsMissing(t *testing.T) {
	inWorld(t, func(w *world) {
		w.useBatches()
		w.cfg.MaxBatch, w.cfg.NotFoundTTL = 4, time.Minute
		p := w.start()
		p.want("k", loadTime)
		if _, err := p.client.Put(w.Context(), prefix+"foreign", nil); err != nil {
			w.Fatal(err)
		}
		for range 2 {
			got, err := p.GetMany(w.Context(), append(numbers(7), "k", "0", "absent", "foreign"))
			if len(got) != 8 || !errors.Is(err, readthrough.ErrBadEntry) {
				w.Error(got, err)
			}
		}
		w.wantLoads(9)
		p.wantCalls(3)
	})
}

func TestALargeGetManyDoesNotTimeOutInTheQueue(t *testing.T) {
	inWorld(t, func(w *world) {
		w.cfg.MaxLoads, w.cfg.LoadTimeout = 2, time.Second
		if got, err := w.start().GetMany(w.Context(), numbers(20)); len(got) != 20 || err != nil {
			w.Error(got, err)
		}
	})
}

func TestRT2_AnInvalidationAffectsOneKeyOfABatch(t *testing.T) {
	inWorld(t, func(w *world) {
		w.useBatches()
		p := w.start()
		p.expectMany(nil, "a", "k")
		synctest.Wait()
		p.change("new")
		p.expectMany(nil, "a", "k")
		w.wantLoads(3)
	})
}

func TestAFailingShardDoesNotHoldUpTheRestOfABatch(t *testing.T) {
	inWorld(t, func(w *world) {
		w.useBatches()
		w.server.FailNext(kvtest.Match{Kind: kvtest.Put, Key: prefix + "bad", Times: kvtest.Forever}, client.ErrUnavailable)
		w.start().expectMany(client.ErrTimeout, "bad", "k")
		synctest.Wait()
		w.start().want("k", 2*loadTime)
		w.wantLoads(1)
	})
}

func TestRefreshesAndFallbacksAreBatched(t *testing.T) {
	inWorld(t, func(w *world) {
		w.useBatches()
		w.cfg.RefreshBefore, w.cfg.LoadIfUnavailable = w.cfg.TTL/2, true
		p := w.start()
		for range 2 {
			p.expectMany(nil, numbers(10)...)
			time.Sleep(w.cfg.TTL * 3 / 4)
		}
		w.server.FailNext(kvtest.Match{Times: kvtest.Forever}, client.ErrUnavailable)
		p.expectMany(nil, "a", "b")
		w.wantLoads(22)
		p.wantCalls(3)
	})
}
