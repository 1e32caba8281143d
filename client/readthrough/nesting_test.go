package readthrough_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/client/readthrough"
)

// startNested starts a process whose loader reads the parent of each key, if any, from a cache, or from
// its own if that is nil.
func (w *world) startNested(parentOf func(string) string, from *process) (p process) {
	if from == nil {
		from = &p
	}
	var working atomic.Int64
	limit := int64(w.cfg.MaxLoads)
	work := func() {
		if n := working.Add(1); limit > 0 && n > limit {
			w.Errorf("%d loaders are working", n)
		}
		time.Sleep(loadTime / 2)
		working.Add(-1)
	}
	w.cfg.Load = nil
	w.cfg.LoadMany = func(ctx context.Context, keys []string) (map[string]string, error) {
		w.loads.Add(int64(len(keys)))
		work()
		var parents []string
		for _, key := range keys {
			if parent := parentOf(key); parent != "" {
				parents = append(parents, parent)
			}
		}
		if _, err := from.GetMany(ctx, parents); err != nil {
			return nil, err
		}
		work()
		return identity(keys), nil
	}
	p = w.start()
	return p
}

// tree has the root 0.
func tree(fanOut int) func(string) string {
	return func(key string) string {
		if n, _ := strconv.Atoi(key); n > 0 {
			return strconv.Itoa((n - 1) / fanOut)
		}
		return ""
	}
}

func ring(size int) func(string) string {
	return func(key string) string {
		n, _ := strconv.Atoi(key)
		return strconv.Itoa((n + 1) % size)
	}
}

func TestRT5_AThousandColdKeysWithNestedLoads(t *testing.T) {
	for _, c := range []struct{ processes, maxBatch, mostLoads int }{{1, 1, 1000}, {3, 1, 1000}, {1, 100, 2000}, {3, 100, 2000}} {
		inWorld(t, func(w *world) {
			processes := c.processes
			w.cfg.MaxLoads, w.cfg.MaxBatch = 256, c.maxBatch
			var all []process
			for range processes {
				all = append(all, w.startNested(tree(4), nil))
			}
			for i, key := range slices.Backward(numbers(1000)) {
				all[i%processes].expectMany(nil, key)
				if i%100 == 0 {
					synctest.Wait() // so that parents queue behind their children
				}
			}
			w.callers.Wait()
			// A batch of several callers can have both a key and its parent, which is then loaded again.
			if n := int(w.loads.Load()); n < 1000 || n > c.mostLoads {
				w.Errorf("%+v: the origin was asked for %d keys", c, n)
			}
		})
	}
}

func TestRT5_FullCachesMayReadEachOther(t *testing.T) {
	inWorld(t, func(w *world) {
		w.cfg.MaxLoads = 1
		var a, b process
		a = w.startNested(tree(1), &b)
		w.cfg.Prefix = "other/"
		b = w.startNested(tree(1), &a)
		a.expectMany(nil, "4")
		b.expectMany(nil, "4")
		w.wantLoads(10)
	})
}

func TestRT5_ACycleIsAnError(t *testing.T) {
	for name, test := range map[string]func(*world){
		"one key": func(w *world) { w.startNested(ring(1), nil).expectMany(readthrough.ErrCycle, "0") },
		"a batch": func(w *world) { w.startNested(ring(3), nil).expectMany(readthrough.ErrCycle, numbers(3)...) },
		"goroutines": func(w *world) {
			p := w.startNested(ring(3), nil)
			for _, key := range numbers(3) {
				p.expectMany(readthrough.ErrCycle, key)
			}
		},
		"caches": func(w *world) {
			var a, b process
			a = w.startNested(ring(1), &b)
			w.cfg.Prefix = "other/"
			b = w.startNested(ring(1), &a)
			if _, err := a.Get(w.Context(), "0"); !strings.Contains(fmt.Sprint(err), `"p/0" -> "other/0" -> "p/0"`) {
				w.Error(err)
			}
			a.expectMany(readthrough.ErrCycle, "0")
			b.expectMany(readthrough.ErrCycle, "0")
		},
		"processes": func(w *world) {
			for _, key := range numbers(3) {
				w.startNested(ring(3), nil).expectMany(readthrough.ErrCycle, key)
			}
		},
		"no end": func(w *world) {
			var p process
			w.cfg.Load = func(ctx context.Context, _ string) (string, error) { return p.Get(ctx, fmt.Sprint(w.loads.Add(1))) }
			p = w.start()
			p.want(readthrough.ErrCycle, 0)
		},
	} {
		t.Run(name, func(t *testing.T) { inWorld(t, test) })
	}
}

func TestRT5_BatchesThatNeedEachOtherAreNoCycle(t *testing.T) {
	for _, processes := range []int{1, 2, 10} {
		inWorld(t, func(w *world) {
			batches, began := make([][]string, processes), time.Now()
			for i, key := range numbers(100) {
				batches[i%processes] = append(batches[i%processes], key)
			}
			for _, batch := range batches {
				w.startNested(tree(3), nil).expectMany(nil, batch...)
			}
			w.callers.Wait()
			w.Logf("%d processes loaded %d keys in %v", processes, w.loads.Load(), time.Since(began))
		})
	}
}

func TestANestedNotFoundIsNotCachedForTheOuterKey(t *testing.T) {
	for _, wrap := range []bool{true, false} {
		inWorld(t, func(w *world) {
			customers := w.start()
			w.cfg.Prefix, w.cfg.NotFoundTTL = "orders/", time.Hour
			w.cfg.Load = func(ctx context.Context, key string) (string, error) {
				value, err := customers.Get(ctx, key)
				if wrap && err == readthrough.ErrNotFound {
					err = fmt.Errorf("its customer: %w", err)
				}
				return value, err
			}
			orders := w.start()
			w.value.Store("absent")
			_, err := orders.Get(w.Context(), "k")
			if !errors.Is(err, readthrough.ErrNotFound) || strings.Contains(fmt.Sprint(err), "its customer") != wrap {
				w.Errorf("wrapped: %v, error: %v", wrap, err)
			}
			w.value.Store("new")
			orders.want("new", loadTime)
		})
	}
}
