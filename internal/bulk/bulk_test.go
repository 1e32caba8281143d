package bulk

import (
	"context"
	"math"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
)

func TestActivityIsTheTimeWithOpenRequests(t *testing.T) {
	var a Activity
	began := time.Unix(1e9, 0)
	a.Record(began, 400*time.Millisecond)
	a.Record(began.Add(100*time.Millisecond), 400*time.Millisecond)
	for after, want := range map[time.Duration]float64{time.Second: 0.5, 1250 * time.Millisecond: 0.25, 2 * time.Second: 0} {
		if got := a.Busy(began.Add(after)); math.Abs(got-want) > 0.03 {
			t.Errorf("after %s: %.2f, want %.2f", after, got, want)
		}
	}
}

// work runs writers for a minute. The cluster takes one write of 32 keys at a time.
func work(t *testing.T, p *Pacer, writers int, each time.Duration) (share float64, slowest time.Duration) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var all sync.WaitGroup
	var worked atomic.Int64
	cluster := make(chan struct{}, 1)
	for range writers {
		all.Go(func() {
			for done, err := p.Admit(ctx, 32); err == nil; done, err = p.Admit(ctx, 32) {
				began := time.Now()
				cluster <- struct{}{}
				time.Sleep(each)
				slowest = max(slowest, time.Since(began))
				<-cluster
				worked.Add(int64(each))
				done()
			}
		})
	}
	all.Wait()
	return float64(worked.Load()) / float64(time.Minute), slowest
}

func TestAllWritersTogetherTakeTheirShare(t *testing.T) {
	for busy, want := range map[float64]float64{0: 1, 0.1: 1, 0.45: 0.575, 1: 0.15} {
		synctest.Test(t, func(t *testing.T) {
			share := func() float64 { return shareAt(ramp(busy, idleBelow, busyAbove), restoreShare) }
			if got, _ := work(t, NewPacer(4096, share), 12, 10*time.Millisecond); math.Abs(got-want) > 0.02 {
				t.Errorf("busy %v: a share of %.3f, want %v", busy, got, want)
			}
		})
	}
}

func TestTheWindowFollowsTheLatency(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := NewPacer(4096, nil)
		if _, slowest := work(t, p, 128, 100*time.Millisecond); slowest > 2*slowWrite {
			t.Errorf("a write took %s", slowest)
		}
		if work(t, p, 128, 5*time.Millisecond); p.Window() != 4096 {
			t.Errorf("quick writes have a window of %d", p.Window())
		}
	})
}

func TestAStuckWriteDoesNotStopTheOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := NewPacer(4096, func() float64 { return restoreShare })
		if _, err := p.Admit(t.Context(), 1); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		if share, _ := work(t, p, 1, time.Millisecond); share == 0 {
			t.Error("no write was admitted")
		}
	})
}

func TestRunningWorkDividesTheBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var clients Activity
		b := NewBudget(&clients, 2)
		serve := func() { clients.Record(time.Now().Add(-time.Second), time.Second) }
		want := func(w Work, share float64) {
			if t.Helper(); math.Abs(b.Share(w)-share) > 0.001 {
				t.Errorf("work %d has a share of %.3f, want %.3f", w, b.Share(w), share)
			}
		}
		want(Delete, 1)
		b.Report(Delete, 0.5)
		want(Delete, 0.55)
		serve()
		want(Delete, 0.1)
		want(Verify, 0.25/2)
		want(Restore, 0.15/3)
		time.Sleep(remembered)
		serve()
		want(Restore, 0.15)
	})
}

func TestWritesAreAPressureExceptForWorkThatWrites(t *testing.T) {
	for w, want := range map[Work]float64{Restore: 1, Delete: 1, Verify: 0.25, Backup: 0.25} {
		b := NewBudget(new(Activity), 2)
		b.SetStorage(Storage{Applied: busyWrites})
		if got := b.Share(w); got != want {
			t.Errorf("work %d has a share of %.3f, want %.3f", w, got, want)
		}
	}
}

func TestANodeIsIdleDespiteTheClustersOwnTraffic(t *testing.T) {
	b := NewBudget(new(Activity), 2)
	b.SetStorage(Storage{Applied: 4 << 10})
	if got := b.Pressure(); got != 0 {
		t.Errorf("the pressure is %.2f", got)
	}
}

func TestASpeedupFallsToTheFloor(t *testing.T) {
	for pressure, want := range map[float64]float64{0: 64, 0.5: 8, 1: 1} {
		if got := CatchUp.Speedup(pressure); got != want {
			t.Errorf("at a pressure of %v, the speedup is %v, want %v", pressure, got, want)
		}
	}
}

func TestASingleWorkerRestsForItsShare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, began := NewPacer(1, func() float64 { return 0.25 }), time.Now()
		for range 1000 {
			time.Sleep(time.Millisecond)
			p.Rest(t.Context(), time.Millisecond)
		}
		if share := float64(time.Second) / float64(time.Since(began)); math.Abs(share-0.25) > 0.02 {
			t.Errorf("a share of %.3f", share)
		}
	})
}
