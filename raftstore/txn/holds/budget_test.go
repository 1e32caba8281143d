package holds

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
)

// busyNode has a write waiting for every hold from its start.
type busyNode struct {
	table Table
	usage Usage

	mu      sync.Mutex
	holding int
	since   time.Time
	delayed time.Duration // in which any write has waited
}

// hold places a hold as a node does, keeps it for some time, and returns how long it was refused.
func (n *busyNode) hold(key string, id uint64, length time.Duration) (refused time.Duration) {
	r := NewRequest("", id, only(key+"/key"))
	for {
		r.Usual = n.usage.Of(r)
		wait := n.try(r, length)
		if wait == 0 {
			n.usage.Note(r, length)
			return refused
		}
		time.Sleep(wait)
		refused += wait
	}
}

func (n *busyNode) try(r *Request, length time.Duration) (wait time.Duration) {
	h, err := n.table.Place(r)
	if refusal, ok := errors.AsType[*kverr.Error](err); ok {
		return refusal.RetryAfter
	}
	n.table.TryEnter(new(Write), puts(r.all[0].From))
	n.count(1)
	time.Sleep(length)
	n.count(-1)
	h.Release()
	return 0
}

func (n *busyNode) count(holds int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.holding > 0 {
		n.delayed += time.Since(n.since)
	}
	n.holding += holds
	n.since = time.Now()
}

// inLoops runs some callers until a time has passed, and returns when the last has ended.
func inLoops(callers int, total time.Duration, step func(caller int)) (took time.Duration) {
	began := time.Now()
	var running sync.WaitGroup
	for caller := range callers {
		running.Go(func() {
			for time.Since(began) < total {
				step(caller)
			}
		})
	}
	running.Wait()
	return time.Since(began)
}

// A writer may meet every hold, so this counts all the time in which any write waits.
func TestRG4_NoChoiceOfLanesExceedsAQuarterOfTheTime(t *testing.T) {
	for seed := range uint64(6) {
		synctest.Test(t, func(t *testing.T) {
			var n busyNode
			rngs := make([]*rand.Rand, 1+3*seed)
			for i := range rngs {
				rngs[i] = rand.New(rand.NewPCG(seed, uint64(i)))
			}
			took := inLoops(len(rngs), 2*time.Minute, func(caller int) {
				rng := rngs[caller]
				r := NewRequest("", 1, only(fmt.Sprint(rng.Int())))
				r.Usual = Usual{Length: MaxHold >> rng.IntN(8), Rested: rng.IntN(2) == 0}
				time.Sleep(min(n.try(r, MaxHold>>rng.IntN(8)), 100*time.Millisecond))
			})
			if n.delayed < took/5 || n.delayed > took/4+6*MaxHold {
				t.Errorf("seed %d: writes have waited for %v of %v", seed, n.delayed, took)
			}
		})
	}
}

func TestRG4_AHoldWaitsInProportionToItsOwnLength(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var n busyNode
		lengths := []time.Duration{900 * time.Millisecond, 150 * time.Millisecond, 20 * time.Millisecond}
		inLoops(len(lengths), time.Minute, func(i int) {
			// Its lane gets at least four thirteenths of the repayment.
			limit := (laneRules[shortLane].allowedDebt + 4*lengths[i]) * 13 / 4
			if refused := n.hold(fmt.Sprint(i), 1, lengths[i]); refused > limit {
				t.Errorf("a hold of %v was refused for %v", lengths[i], refused)
			}
		})
	})
}

func TestRG4_ABusyRangeDoesNotDelayRangesThatHaveRested(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var n busyNode
		inLoops(2, 5*time.Minute, func(caller int) {
			if caller == 0 {
				n.hold("busy", 1, 700*time.Millisecond)
				return
			}
			time.Sleep(19 * time.Second)
			if refused := n.hold("other", 1, 700*time.Millisecond); refused > 0 {
				t.Errorf("the hold was refused for %v", refused)
			}
		})
	})
}

func TestRG4_BusyRangesShareTheirDelays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const length, total = 300 * time.Millisecond, time.Minute
		var n busyNode
		counts := make([]int, 64)
		inLoops(len(counts), total, func(i int) {
			time.Sleep(time.Duration(i) * 10 * time.Millisecond)
			n.hold(fmt.Sprint(i), 1, length)
			counts[i]++
		})
		if alone := int(total / (4 * length)); slices.Min(counts) < alone*3/4 {
			t.Errorf("one range alone gets %d holds, but these got %v", alone, counts)
		}
	})
}

func TestRG4_ShortReadsTakeAnEighthOfTheTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const length = 5 * time.Millisecond
		var table Table
		var waited time.Duration
		r := NewRequest("", 0, only("a"))
		r.Usual.Length = length
		took := inLoops(1, 20*time.Second, func(int) {
			if h, err := table.Place(r); err == nil {
				time.AfterFunc(length, h.Release)
			}
			wait := writeFor(&table, 0, "a", 0) // it takes no time, and so regains no credit
			waited += wait
			time.Sleep(length - wait)
		})
		if waited < took/9 || waited > took/7 {
			t.Errorf("writes have waited for %v of %v", waited, took)
		}
	})
}

func TestRG4_UsageKeepsTheLongestRecentHoldInBoundedMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var u Usage
		scans := only("a")
		scans[0].To = "b"
		scans = append(scans, scans[0])
		scans[1].To = "c"
		r := NewRequest("", 1, append(only("x"), scans...))
		u.Note(r, time.Second)
		u.Note(r, time.Millisecond)
		reordered := NewRequest("", 2, append(only("y"), scans[1], scans[0]))
		if got := u.Of(reordered); got != (Usual{Length: time.Second}) {
			t.Errorf("with other gets and another order: %+v", got)
		}
		elsewhere := append(only("{tenant}x"), scans...)
		for _, other := range []*Request{NewRequest("", 0, r.all), NewRequest("other", 1, r.all), NewRequest("", 1, r.all[:2]), NewRequest("", 1, elsewhere)} {
			if got := u.Of(other); got != (Usual{Rested: true}) {
				t.Errorf("another request: %+v", got)
			}
		}
		time.Sleep(time.Minute)
		if u.Note(r, time.Millisecond); u.Of(r).Length != time.Millisecond {
			t.Errorf("a minute later: %+v", u.Of(r))
		}
		for i := range 3 * generationSize {
			u.Note(NewRequest("", 1, only(fmt.Sprint(i, "/key"))), time.Second)
		}
		if entries := len(u.recent) + len(u.older); entries > 2*generationSize {
			t.Errorf("there are %d entries", entries)
		}
	})
}
