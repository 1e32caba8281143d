package readthrough_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/internal/codec"
	"github.com/ringfort/ringfort/client/readthrough"
)

func (p process) stored() string {
	item, err := p.client.Get(p.w.Context(), prefix+"k")
	if err != nil {
		p.w.Error(err)
	}
	return string(item.Value)
}

func (p process) put(stored string, ttl client.WriteOption) {
	if _, err := p.client.Put(p.w.Context(), prefix+"k", []byte(stored), ttl); err != nil {
		p.w.Error(err)
	}
}

// keepReading checks that no read has to wait.
func (p process) keepReading(want string, d time.Duration) {
	p.w.Helper()
	for range d / (250 * time.Millisecond) {
		time.Sleep(250 * time.Millisecond)
		p.want(want, 0)
	}
}

func TestAnUnfinishedRefreshIsRetried(t *testing.T) {
	for name, spoil := range map[string]func(process){
		"failed": func(p process) { p.w.value.Store("fail"); p.expect("old", 0) },
		"closed": func(p process) { p.expect("old", 0); p.Close() },
		"killed": func(p process) { p.w.value.Store("hang"); p.expect("old", 0); p.w.server.Disconnect(p.client) },
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				w.cfg.TTL, w.cfg.RefreshBefore = 20*time.Second, 9*time.Second
				p := w.start()
				p.want("old", loadTime)
				time.Sleep(12 * time.Second)
				spoil(w.start())
				w.value.Store("old")
				p.keepReading("old", 10*time.Second)
				w.wantLoads(3)
			})
		})
	}
}

func TestProcessesPauseTogetherBetweenFailedRefreshes(t *testing.T) {
	for _, staleIfError := range []time.Duration{0, time.Hour} {
		inWorld(t, func(w *world) {
			w.cfg.RefreshBefore, w.cfg.StaleIfError = w.cfg.TTL/2, staleIfError
			w.start().want("old", loadTime)
			time.Sleep(w.cfg.TTL / 2)
			w.value.Store("fail")
			for range 5 {
				p := w.start()
				w.callers.Go(func() { p.keepReading("old", 10*time.Second) })
			}
			w.callers.Wait()
			time.Sleep(loadTime)
			if n := w.loads.Load(); n < 5 || n > 10 {
				w.Errorf("%d loads in 10 seconds", n)
			}
		})
	}
}

func TestEachValueHasItsOwnTTL(t *testing.T) {
	inWorld(t, func(w *world) {
		ttls := map[string]time.Duration{"short": 4 * time.Second, "long": time.Hour, "uncached": -1}
		w.cfg.TTLOf = func(_, value string) time.Duration { return ttls[value] }
		w.cfg.RefreshBefore = 10 * time.Second
		p := w.start()
		for value, want := range map[string]time.Duration{"short": 4 * time.Second, "long": time.Hour, "usual": w.cfg.TTL, "uncached": 0} {
			p.change(value)
			p.want(value, loadTime)
			if got, err := p.client.TTL(w.Context(), prefix+"k"); got.Left.Round(time.Second) != want || (err != nil) != (want == 0) {
				w.Error(value, got, err)
			}
			p.keepReading(value, min(want, time.Second))
		}
		w.wantLoads(4)
	})
}

func TestAValueWithAlmostNoTimeLeftIsStored(t *testing.T) {
	inWorld(t, func(w *world) {
		w.cfg.TTLOf = func(string, string) time.Duration { return time.Microsecond }
		p := w.start()
		p.want("old", loadTime)
		if stored := p.stored(); !strings.Contains(stored, "old") {
			t.Errorf("the cluster has %q", stored)
		}
	})
}

func TestALoaderCanFailOneKeyOfABatch(t *testing.T) {
	inWorld(t, func(w *world) {
		bad := errors.New("bad row")
		w.cfg.Load = nil
		w.cfg.LoadMany = func(context.Context, []string) (map[string]string, error) {
			return map[string]string{"good": "v"}, readthrough.KeyErrors{"bad": bad}
		}
		p := w.start()
		if values, err := p.GetMany(w.Context(), []string{"good", "bad", "missing"}); !errors.Is(err, bad) || len(values) != 1 || values["good"] != "v" {
			w.Errorf("got %v, %v", values, err)
		}
		if _, err := p.Get(w.Context(), "missing"); !errors.Is(err, readthrough.ErrNotFound) || !errors.Is(err, client.ErrNotFound) {
			w.Errorf("got %v", err)
		}
	})
}

func TestJitterSpreadsBatchesButKeepsEachTogether(t *testing.T) {
	inWorld(t, func(w *world) {
		w.useBatches()
		w.cfg.Jitter = 0.5
		p := w.start()
		var left []time.Duration
		for batch := range slices.Chunk(numbers(100), 2) {
			p.expectMany(nil, batch...)
			w.callers.Wait()
			first, _ := p.client.TTL(w.Context(), prefix+batch[0])
			second, _ := p.client.TTL(w.Context(), prefix+batch[1])
			if (first.Left - second.Left).Abs() > 10*time.Millisecond {
				w.Errorf("one batch has the TTLs %v and %v", first.Left, second.Left)
			}
			left = append(left, first.Left.Round(time.Second))
		}
		if least, most := slices.Min(left), slices.Max(left); least < w.cfg.TTL/2 || most > w.cfg.TTL || most-least < w.cfg.TTL/3 {
			w.Errorf("the TTLs are from %v to %v", least, most)
		}
	})
}

// startExpired returns a process for which "old" has just expired, and changes the origin.
func (w *world) startExpired(value string) process {
	w.cfg.TTL, w.cfg.StaleIfError = 5*time.Second, time.Minute
	p := w.start()
	p.want("old", loadTime)
	w.value.Store(value)
	time.Sleep(w.cfg.TTL + time.Millisecond)
	return p
}

func TestAHealthyOriginReplacesAnExpiredValue(t *testing.T) {
	for value, want := range map[string]any{"new": "new", "absent": readthrough.ErrNotFound} {
		inWorld(t, func(w *world) {
			w.startExpired(value).expect(want, loadTime)
			w.start().expect(want, loadTime)
			w.wantLoads(2)
		})
	}
}

func TestAStaleValueIsServedUntilTheOriginRecovers(t *testing.T) {
	inWorld(t, func(w *world) {
		p := w.startExpired("fail")
		p.expect("old", loadTime)
		w.start().expect("old", loadTime)
		w.wantLoads(2)
		w.value.Store("new")
		time.Sleep(2 * time.Second)
		p.want("old", 0)
		time.Sleep(2 * loadTime)
		p.want("new", 0)
		if got := p.Stats().Stale; got != 2 || !strings.Contains(w.log.String(), errOrigin.Error()) {
			w.Errorf("%d stale values, and the log is %q", got, &w.log)
		}
	})
}

func TestAStaleValueNeedsTheOptionAndEndsWithIt(t *testing.T) {
	inWorld(t, func(w *world) {
		p := w.startExpired("fail")
		p.want("old", loadTime)
		w.cfg.StaleIfError = 0
		w.start().want(errOrigin, loadTime)
		time.Sleep(time.Minute)
		p.want(errOrigin, loadTime)
	})
}

func TestAStaleValueOutlastsAHungOriginAndADeadProcess(t *testing.T) {
	inWorld(t, func(w *world) {
		dead := w.startExpired("hang")
		ctx, cancel := context.WithTimeout(w.Context(), time.Second)
		defer cancel()
		if got, err := dead.Get(ctx, "k"); got != "old" || ctx.Err() != nil {
			w.Error(got, err)
		}
		w.server.Disconnect(dead.client)
		p := w.start()
		p.want("old", 13*time.Second)
		p.keepReading("old", 30*time.Second)
	})
}

func TestRT6_AnInvalidatedValueIsNeverServedStale(t *testing.T) {
	for _, maxStale := range []time.Duration{0, time.Minute} {
		for _, duringTheLoad := range []bool{true, false} {
			inWorld(t, func(w *world) {
				w.cfg.MaxStale = maxStale
				p := w.startExpired("fail")
				if duringTheLoad {
					p.expect(errOrigin, loadTime)
				} else {
					p.want("old", loadTime)
				}
				w.start().change("fail")
				w.callers.Wait()
				if n, err := p.client.Count(w.Context(), client.Key(prefix+"k")); n != 0 || err != nil {
					w.Error("the value is back", err)
				}
				p.want(errOrigin, loadTime)
			})
		}
	}
}

// Release 0.9.0 fails on any other prefix, and would take what follows "value:" for its own type.
func TestEntriesStayCompatibleWithTheLastRelease(t *testing.T) {
	inWorld(t, func(w *world) {
		p := w.start()
		p.put("loading:ID", client.WithTTL(time.Minute))
		p.expect(readthrough.ErrNotFound, 0)
		p.put("nothing:ID", client.WithTTL(time.Minute))
		w.wantLoads(0)

		p.change("absent")
		p.expect(readthrough.ErrNotFound, loadTime)
		id := strings.TrimPrefix(p.stored(), "loading:")
		w.callers.Wait()
		got := []string{p.stored()}
		for _, w.cfg.StaleIfError = range []time.Duration{0, time.Second} {
			p.change("v")
			w.start().want("v", loadTime)
			got = append(got, p.stored())
		}
		start := fmt.Sprint("nothing: entry:", codec.New[string](nil, nil, "").Shape())
		if want := []string{"nothing:" + id, start + `:0:0:0:4:"v"`, start + `:0:1000000:0000000000000000:4:"v"`}; !slices.Equal(got, want) {
			w.Errorf("got %q, want %q", got, want)
		}
	})
}
