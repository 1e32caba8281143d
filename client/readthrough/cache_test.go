package readthrough_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/kvtest"
	"github.com/ringfort/ringfort/client/readthrough"
)

func TestRT1_OneLoadReleasesAllCallers(t *testing.T) {
	inWorld(t, func(w *world) {
		for range 10 {
			p := w.start()
			for range 100 {
				w.callers.Go(func() { p.want("old", loadTime) })
			}
		}
		w.wantLoads(1)
	})
}

func TestRT1_ALongLoadKeepsItsClaim(t *testing.T) {
	inWorld(t, func(w *world) {
		w.value.Store("slow")
		p := w.start()
		p.expect("slow", 6*time.Second)
		w.start().expect("slow", 6*time.Second)
		time.Sleep(4 * time.Second)
		p.want("slow", 2*time.Second)
		w.wantLoads(1)
	})
}

func TestRT1_AnotherProcessTakesOverFromADeadOne(t *testing.T) {
	inWorld(t, func(w *world) {
		dead := w.start()
		dead.expect("old", time.Minute)
		w.server.Disconnect(dead.client)
		for range 5 {
			w.start().expect("old", 3*time.Second)
		}
		w.wantLoads(2)
	})
}

func TestRT1_AnotherCallerTakesOverFromAHungLoader(t *testing.T) {
	for _, sameProcess := range []bool{true, false} {
		inWorld(t, func(w *world) {
			w.cfg.LoadTimeout = time.Second
			w.value.Store("hang")
			p := w.start()
			p.expect(readthrough.ErrLoadTimeout, time.Second)
			w.value.Store("new")
			if !sameProcess {
				p = w.start()
			}
			p.want("new", time.Second+loadTime)
			w.wantLoads(2)
		})
	}
}

func TestRT1_WaitersPollIfTheyCannotWatch(t *testing.T) {
	inWorld(t, func(w *world) {
		w.server.FailNext(kvtest.Match{Kind: kvtest.Watch, Times: kvtest.Forever}, client.ErrOverloaded)
		w.start().expect("old", loadTime)
		w.start().want("old", 2*loadTime)
		w.wantLoads(1)
	})
}

func TestRT2_AnInvalidatedLoadIsNotStored(t *testing.T) {
	inWorld(t, func(w *world) {
		p, other := w.start(), w.start()
		p.expect("old", loadTime)
		time.Sleep(loadTime / 2)
		other.change("new")
		other.expect("new", loadTime) // its claim must not pass for that of the first load
		time.Sleep(loadTime * 2 / 3)
		p.want("new", loadTime)
		w.wantLoads(2)
	})
}

func TestRT3_ALateCallerDoesNotShareAnInvalidatedLoad(t *testing.T) {
	inWorld(t, func(w *world) {
		p := w.start()
		p.expect("old", loadTime)
		w.start().change("new")
		p.want("new", 2*loadTime)
	})
}

func TestRT3_LeasedHitsEndWithAnInvalidationOrTheTTL(t *testing.T) {
	inWorld(t, func(w *world) {
		p, writer := w.start(), w.start()
		for i := range 50 { // misses must not make the client give up on leases
			writer.change(fmt.Sprint(i))
			before := p.client.Stats().LeaseHits
			for range 5 {
				p.want(fmt.Sprint(i), loadTime)
			}
			if hits := p.client.Stats().LeaseHits - before; hits != 3 {
				w.Fatalf("round %d had %d hits", i, hits)
			}
		}
		w.value.Store("new")
		for range 60 {
			p.want("49", 0)
			time.Sleep(time.Second)
		}
		p.want("new", loadTime)
	})
}

func TestRT4_NobodyStarves(t *testing.T) {
	inWorld(t, func(w *world) {
		w.value.Store("fail")
		for range 20 {
			w.start().expect(errOrigin, 5*loadTime)
		}
		w.wantLoads(20)
		w.value.Store("old")
		for range 20 {
			w.start().expect("old", 5*loadTime)
		}
		writer := w.start()
		for range 30 {
			time.Sleep(loadTime / 2)
			writer.change("old")
		}
	})
}

func TestErrorsAreSharedButNotCached(t *testing.T) {
	for value, want := range map[string]error{"fail": errOrigin, "panic": readthrough.ErrLoadPanic, "absent": readthrough.ErrNotFound} {
		inWorld(t, func(w *world) {
			p := w.start()
			w.value.Store(value)
			p.expect(want, loadTime)
			p.want(want, loadTime)
			w.wantLoads(1)
			w.value.Store("new")
			p.want("new", loadTime)
		})
	}
}

func TestNotFoundCanBeCached(t *testing.T) {
	inWorld(t, func(w *world) {
		w.cfg.NotFoundTTL = 5 * time.Second
		w.value.Store("absent")
		p := w.start()
		p.want(readthrough.ErrNotFound, loadTime)
		w.value.Store("new")
		w.start().want(readthrough.ErrNotFound, 0)
		time.Sleep(w.cfg.NotFoundTTL)
		p.want("new", loadTime)
	})
}

func TestALoadOutlivesItsCaller(t *testing.T) {
	inWorld(t, func(w *world) {
		p := w.start()
		ctx, cancel := context.WithTimeout(w.Context(), loadTime/3)
		defer cancel()
		if _, err := p.Get(ctx, "k"); !errors.Is(err, context.DeadlineExceeded) {
			w.Error(err)
		}
		time.Sleep(loadTime)
		p.want("old", 0)
	})
}

func TestCloseHandsALoadOver(t *testing.T) {
	inWorld(t, func(w *world) {
		w.value.Store("hang")
		p := w.start()
		p.expect(readthrough.ErrClosed, 0)
		w.value.Store("new")
		w.start().expect("new", loadTime)
		p.Close()
		p.want(readthrough.ErrClosed, 0)
	})
}

func TestOneProcessRefreshesWhileAllKeepReading(t *testing.T) {
	inWorld(t, func(w *world) {
		w.cfg.TTL, w.cfg.RefreshBefore = 10*time.Second, 4*time.Second
		all := []process{w.start(), w.start(), w.start()}
		all[0].want("old", loadTime)
		for range 210 {
			time.Sleep(100 * time.Millisecond)
			for _, p := range all {
				p.want("old", 0)
			}
		}
		w.wantLoads(4)
	})
}

func TestRT2_AnInvalidatedRefreshIsNotStored(t *testing.T) {
	inWorld(t, func(w *world) {
		w.cfg.RefreshBefore = w.cfg.TTL / 2
		p := w.start()
		p.want("old", loadTime)
		time.Sleep(w.cfg.TTL * 3 / 4)
		p.expect("old", 0)
		w.wantLoads(2)
		p.change("new")
		time.Sleep(2 * loadTime)
		p.want("new", loadTime)
	})
}

func TestMaxStaleServesFromMemoryForThatLong(t *testing.T) {
	inWorld(t, func(w *world) {
		w.cfg.MaxStale = 5 * time.Second
		p := w.start()
		p.want("old", loadTime)
		p.want("old", 0)
		w.start().change("new")
		p.want("old", 0)
		time.Sleep(6 * time.Second)
		p.want("new", loadTime)
	})
}

func TestTheApplicationChoosesWhatAnOutageMeans(t *testing.T) {
	inWorld(t, func(w *world) {
		fault := w.refuse(kvtest.AnyKind, client.ErrUnavailable)
		w.start().want(client.ErrTimeout, client.DefaultTimeout)
		w.wantLoads(0)

		w.cfg.LoadIfUnavailable = true
		p := w.start()
		p.want("old", 2*time.Second+loadTime)
		p.want("old", loadTime)
		fault.Lift()
		time.Sleep(time.Second)
		w.value.Store("new")
		p.want("new", loadTime)
		if got, want := p.Stats(), (readthrough.Stats{Misses: 3, Loads: 3, Fallbacks: 2}); got != want {
			w.Errorf("the totals are %+v, want %+v", got, want)
		}
	})
}

func TestAValueThatCannotBeStoredIsReturnedAndLogged(t *testing.T) {
	inWorld(t, func(w *world) {
		large := strings.Repeat("x", kvtest.MaxValueBytes)
		w.value.Store(large)
		w.start().want(large, loadTime)
		w.start().want(large, loadTime)
		if !strings.Contains(w.log.String(), "too large") {
			w.Errorf("the log is %q", &w.log)
		}
	})
}

func TestForeignDataIsNeitherServedNorOverwritten(t *testing.T) {
	inWorld(t, func(w *world) {
		w.cfg.LoadIfUnavailable = true
		p := w.start()
		for _, stored := range []string{"", `"text"`, "nothing: entry:1:0:0:0:9:short"} {
			if _, err := p.client.Put(w.Context(), prefix+"k", []byte(stored)); err != nil {
				w.Fatal(err)
			}
			p.want(readthrough.ErrBadEntry, 0)
		}
		w.wantLoads(0)
	})
}

func TestMaxLoadsBoundsTheCallsOfTheOrigin(t *testing.T) {
	inWorld(t, func(w *world) {
		w.cfg.MaxLoads = 3
		p := w.start()
		for i := range 20 {
			w.callers.Go(func() {
				if _, err := p.Get(w.Context(), fmt.Sprint(i%10)); err != nil {
					w.Error(err)
				}
			})
		}
		time.Sleep(loadTime / 2)
		if got := w.loads.Load(); got != 3 {
			w.Errorf("%d loads are running", got)
		}
		w.wantLoads(10)
	})
}

func TestMistakesInTheConfigurationAreNamed(t *testing.T) {
	type config = readthrough.Config[string]
	for field, spoil := range map[string]func(*config){
		"Prefix":        func(c *config) { c.Prefix = "" },
		"Load":          func(c *config) { c.Load = nil },
		"TTL":           func(c *config) { c.TTL = 30 },
		"NotFoundTTL":   func(c *config) { c.NotFoundTTL = 30 },
		"RefreshBefore": func(c *config) { c.RefreshBefore = c.TTL },
		"MaxLoads":      func(c *config) { c.MaxLoads = -1 },
		"MaxBatch":      func(c *config) { c.MaxBatch = -1 },
		"Jitter":        func(c *config) { c.Jitter = 10 },
		"StaleIfError":  func(c *config) { c.StaleIfError = 30 },
		"InDoubtTTL":    func(c *config) { c.InDoubtTTL = 30 },
		"Decode":        func(c *config) { c.Encode = func(string) ([]byte, error) { return nil, nil } },
	} {
		cfg := config{Prefix: prefix, TTL: time.Minute, Load: new(world).load}
		spoil(&cfg)
		if _, err := readthrough.New(nil, cfg); !errors.Is(err, client.ErrInvalid) || !strings.Contains(err.Error(), field) {
			t.Errorf("%s: %v", field, err)
		}
	}
}

func TestRT1_NotFoundReleasesAllProcessesWithoutBeingCached(t *testing.T) {
	inWorld(t, func(w *world) {
		w.value.Store("absent")
		for range 6 {
			w.start().expect(readthrough.ErrNotFound, loadTime)
		}
		w.wantLoads(1)
		w.value.Store("new")
		w.start().want("new", loadTime)
	})
}

func TestRT3_ALateCallerDoesNotShareAnInvalidatedError(t *testing.T) {
	inWorld(t, func(w *world) {
		w.value.Store("fail")
		p := w.start()
		p.expect(errOrigin, loadTime)
		p.change("new")
		p.want("new", 2*loadTime)
	})
}

func TestASlowClusterStillCaches(t *testing.T) {
	inWorld(t, func(w *world) {
		w.server.Delay(kvtest.Match{Kind: kvtest.Txn, Times: kvtest.Forever}, 3*time.Second)
		p := w.start()
		for range 10 {
			p.want("old", 10*time.Second)
		}
		w.wantLoads(2)
		if got := p.Stats().Discarded; got != 1 {
			w.Errorf("%d results were discarded", got)
		}
	})
}

func TestRefreshesOfRareKeysDoNotEndLeases(t *testing.T) {
	inWorld(t, func(w *world) {
		w.cfg.TTL, w.cfg.RefreshBefore = time.Hour, time.Hour/2
		p := w.start()
		for range 2 {
			time.Sleep(40 * time.Minute)
			for i := range 50 {
				if _, err := p.Get(w.Context(), fmt.Sprint(i)); err != nil {
					w.Fatal(err)
				}
				time.Sleep(time.Millisecond)
			}
		}
		time.Sleep(2 * loadTime)
		w.wantLoads(100)
		if n := p.client.Stats().LeaseResults[client.LeaseNotWorthwhile]; n > 0 {
			w.Errorf("%d reads asked for no lease", n)
		}
	})
}

func TestFailingClaimsLeaveRoomForOtherKeys(t *testing.T) {
	inWorld(t, func(w *world) {
		w.cfg.MaxLoads = 4
		w.server.FailNext(kvtest.Match{Kind: kvtest.Put, Prefix: prefix + "bad", Times: kvtest.Forever}, client.ErrOverloaded)
		p := w.start()
		for i := range 20 {
			w.callers.Go(func() {
				if _, err := p.Get(w.Context(), fmt.Sprint("bad", i)); err == nil {
					w.Error("a failing key was loaded")
				}
			})
		}
		time.Sleep(time.Millisecond)
		p.want("old", time.Second)
	})
}

func TestAbandonedLoadersCountTowardMaxLoads(t *testing.T) {
	inWorld(t, func(w *world) {
		w.cfg.MaxLoads, w.cfg.LoadTimeout = 1, time.Second
		w.value.Store("slow")
		p := w.start()
		p.want(readthrough.ErrLoadTimeout, time.Second)
		p.want(readthrough.ErrTooManyLoads, time.Second)
		w.value.Store("new")
		time.Sleep(5 * time.Second)
		p.want("new", loadTime)
	})
}

func TestShortDeadlinesFallBackUntilTheOutageEnds(t *testing.T) {
	inWorld(t, func(w *world) {
		w.cfg.LoadIfUnavailable = true
		p := w.start()
		p.want("old", loadTime)
		fault := w.server.FailNext(kvtest.Match{Times: kvtest.Forever}, client.ErrUnavailable)
		for i := range 100 {
			ctx, cancel := context.WithTimeout(w.Context(), time.Second)
			if _, err := p.Get(ctx, "other"); err != nil && i > 3 {
				w.Errorf("call %d: %v", i, err)
			}
			cancel()
		}
		fault.Lift()
		w.server.Delay(kvtest.Match{Times: kvtest.Forever}, time.Second/2)
		w.value.Store("new")
		time.Sleep(3 * time.Second)
		p.want("old", time.Second) // from the slow cluster
	})
}
