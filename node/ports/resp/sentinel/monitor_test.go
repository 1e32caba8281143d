package sentinel

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"
)

func TestSE1_NodesAgreeAndSpreadTheNames(t *testing.T) {
	withNodes(t, func(w *world, a, b, c *node) {
		time.Sleep(time.Minute)
		if a.monitor.Active() {
			w.t.Error("a monitor is active without a client")
		}
		masters := w.settled(a, b, c)
		for _, n := range w.nodes {
			if !strings.Contains(masters, n.address) {
				w.t.Errorf("the masters are %s", masters)
			}
		}
	})
}

// Only the node that is lost has been asked, so the others must have learned the names from it.
func TestSE3_EachCauseMovesOnlyTheNamesOfItsNode(t *testing.T) {
	for name, cause := range map[string]func(a *node){
		"killed":                              (*node).kill,
		"hung":                                func(a *node) { a.do(func() { a.delay = time.Hour }) },
		"cut off":                             func(a *node) { a.do(func() { a.cut = "bc" }) },
		"drained":                             func(a *node) { a.do(func() { a.draining = "a" }) },
		"cordoned":                            func(a *node) { a.do(func() { a.cordoned = "a" }) },
		"stopping":                            func(a *node) { a.monitor.Resign(a.t.Context()) },
		"it reaches its peers, but no leader": func(a *node) { a.do(func() { a.leaderless = true }) },
		"cut off without knowing it":          func(a *node) { a.do(func() { a.cut, a.unaware = "bc", true }) },
		"cut off while it still leads": func(a *node) {
			a.do(func() { a.cut, a.leads = "bc", true })
			time.Sleep(4 * time.Second)
			a.do(func() { a.leads = false })
		},
	} {
		t.Run(name, func(t *testing.T) {
			withNodes(t, func(w *world, a, b, c *node) {
				before := w.settled(a)
				w.settled(a)
				cause(a)
				w.settled(b, c)
				b.wantMoved(before, "a")

				w.do(func() { a.cut, a.delay, a.draining, a.cordoned = "", 0, "", "" })
				w.do(func() { a.leaderless = false })
				if a.monitor == nil {
					a.start()
				}
				w.settled(a, b, c)
				c.wantMoved(before, "a")
			})
		})
	}
}

func TestSE2_NothingElseChangesAMaster(t *testing.T) {
	for name, event := range map[string]func(a, b, c *node){
		"one broken link":     func(a, _, _ *node) { a.do(func() { a.cut = "b" }) },
		"a slow node":         func(a, _, _ *node) { a.do(func() { a.delay = time.Second }) },
		"a quick restart":     func(a, _, _ *node) { a.kill(); a.start() },
		"an outdated map":     func(a, _, _ *node) { a.do(func() { a.cordoned = "b" }) },
		"all nodes are unfit": func(a, _, _ *node) { a.do(func() { a.cordoned, a.draining = "ab", "c" }) },
		"all links fail for a while": func(a, b, _ *node) {
			a.do(func() { a.cut, b.cut = "bc", "c" })
			time.Sleep(time.Minute)
			a.do(func() { b.cut = "" })
			time.Sleep(3 * checkInterval)
			a.do(func() { a.cut = "" })
		},
	} {
		t.Run(name, func(t *testing.T) {
			withNodes(t, func(w *world, a, b, c *node) {
				before := w.settled(a, b, c)
				event(a, b, c)
				w.settled(b, c)
				c.wantMoved(before, "")
			})
		})
	}
}

func TestSE2_AJoiningNodeAdoptsTheMasters(t *testing.T) {
	withNodes(t, func(w *world, a, b, c *node) {
		a.kill()
		before := w.settled(b, c)
		a.start()
		a.wantMoved(before, "")
		w.settled(a, b, c)
		b.wantMoved(before, "")
	})
}

// Dead nodes stay in the map after their replicas have been replaced.
func TestAMinorityWithAllShardsFailsOver(t *testing.T) {
	withNodes(t, func(w *world, a, b, c *node) {
		w.settled(a, b, c)
		w.do(func() { a.leads = true })
		b.kill()
		c.kill()
		if masters := w.settled(a); strings.ContainsAny(masters, "bc") {
			w.t.Errorf("the masters are %s", masters)
		}
	})
}

func TestOnlyALastingPartitionDisconnectsClients(t *testing.T) {
	withNodes(t, func(w *world, a, _, _ *node) {
		a.masters()
		time.Sleep(checkInterval / 2)
		for i, step := range []struct {
			cut            string
			checks         time.Duration
			named          bool
			disconnections int
		}{
			{"bc", dismissAt - 1, false, 0},
			{"", 1, true, 0},
			{"bc", dismissAt + 1, false, 1},
			{"bc", dismissEvery, false, 2},
			{"", 1, true, 2},
		} {
			w.do(func() { a.cut = step.cut })
			time.Sleep(step.checks * checkInterval)
			if named := a.masters() != ""; named != step.named || a.seen().abandoned != step.disconnections {
				w.t.Fatalf("step %d: a master is named: %t; %d disconnections", i, named, a.seen().abandoned)
			}
		}
	})
}

// The verdict of a node that still leads one shard finds no problem.
func TestSE1_OnlyALastingMinorityGivesUpItsClients(t *testing.T) {
	withNodes(t, func(w *world, a, _, _ *node) {
		a.masters()
		time.Sleep(checkInterval / 2)
		for i, step := range []struct {
			cut            string
			checks         time.Duration
			named          bool
			disconnections int
		}{
			{"bc", minorityChecks - 1, true, 0},
			{"", 1, true, 0},
			{"bc", minorityChecks - 1, true, 0},
			{"bc", dismissAt + 1, false, 1},
			{"", 1, true, 1},
		} {
			w.do(func() { a.cut, a.unaware = step.cut, true })
			time.Sleep(step.checks * checkInterval)
			if named := a.masters() != ""; named != step.named {
				w.t.Fatalf("step %d: a master is named: %t", i, named)
			}
			if got := a.seen().abandoned; got != step.disconnections {
				w.t.Fatalf("step %d: %d disconnections, want %d", i, got, step.disconnections)
			}
		}
	})
}

func TestSE3_NamesAreBounded(t *testing.T) {
	withNodes(t, func(w *world, a, b, c *node) {
		for _, name := range []string{"", "mymaster a 1 elsewhere 1", "a\tb", "\xff", strings.Repeat("x", maxNameBytes+1)} {
			if a.masterOf(name) == "" || len(a.monitor.Exchange(nil).Names) > 0 {
				w.t.Errorf("the name %q has no master, or would be announced", name)
			}
		}
		for i := range 10 * maxNames {
			w.nodes[i%3].masterOf(fmt.Sprint(i))
		}
		w.settled(a, b, c)
		if n := len(a.monitor.Exchange(nil).Names); n != maxNames || a.seen().resubscribed != 0 {
			w.t.Errorf("%d names are kept; %d disconnections", n, a.seen().resubscribed)
		}
		a.masterOf("late")
		b.monitor.FailOver(w.t.Context(), "late")
		if w.settled(a, b, c); a.seen().resubscribed != 1 {
			w.t.Errorf("%d disconnections after a change that was not announced", a.seen().resubscribed)
		}
	})
}

func TestSE3_SubscribersAskAgainForTheFirstMaster(t *testing.T) {
	withNodes(t, func(w *world, a, b, c *node) {
		w.do(func() { a.cut = "bc" })
		early := a.masters()
		w.do(func() { a.cut = "" })
		if w.settled(a, b, c); early != "" || a.seen().resubscribed != 1 {
			w.t.Errorf("the node named %q; %d disconnections", early, a.seen().resubscribed)
		}
	})
}

func TestSE1_NodesConvergeAfterRandomFaults(t *testing.T) {
	for seed := range uint64(10) {
		withNodes(t, func(w *world, a, b, c *node) {
			w.t.Log("seed", seed)
			rng := rand.New(rand.NewPCG(seed, 0))
			for range 20 {
				n := w.nodes[rng.IntN(3)]
				if rng.IntN(4) == 0 {
					n.kill()
					n.start()
				}
				n.masters()
				w.do(func() { n.cut, n.leads = strings.ReplaceAll("abc", n.address, "")[rng.IntN(3):], rng.IntN(2) == 0 })
				time.Sleep(time.Duration(rng.Int64N(int64(8 * time.Second))))
			}
			w.do(func() { a.cut, b.cut, c.cut = "", "", "" })
			if first, second := w.settled(a, b, c), w.settled(a, b, c); first != second {
				w.t.Errorf("the masters went from %s to %s without a fault", first, second)
			}
		})
	}
}

func TestALoopbackAddressIsTheLastChoice(t *testing.T) {
	withNodes(t, func(w *world, a, b, c *node) {
		want := func(got, address string) {
			w.t.Helper()
			if got != strings.Repeat(address, 40) {
				w.t.Errorf("the masters are %s, want only %s", got, address)
			}
		}
		w.do(func() { a.loopback, b.loopback = true, true })
		want(w.settled(a, b, c), "c")
		c.kill()
		want(w.settled(a, b), loopbackAddress)
		c.start()
		want(w.settled(a, b, c), "c")
	})
}
