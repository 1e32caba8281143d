package main

import (
	"context"
	"errors"
	"runtime"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/clock"
)

func TestATurnCountsOnlyWhatFinishesAfterTheWarmUp(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("a turn reads /proc")
	}
	synctest.Test(t, func(t *testing.T) {
		o := options{Warmup: 505 * time.Millisecond, Duration: time.Second}
		began := time.Now()
		slowAtFirst := func(ctx context.Context, _ caller) error {
			if time.Since(began) < 500*time.Millisecond {
				return clock.Sleep(ctx, 100*time.Millisecond)
			}
			return clock.Sleep(ctx, 10*time.Millisecond)
		}
		r, err := o.measureTurn(t.Context(), fake{}, []caller{{operation: slowAtFirst}, {operation: slowAtFirst}})
		if err != nil || r.PerSecond != 200 {
			t.Errorf("got %v per second and %v, want 200", r.PerSecond, err)
		}
	})
}

func TestTheBusiestNodeIsThatOfTheTurn(t *testing.T) {
	before := reading{servers: []time.Duration{time.Hour, 0}}
	after := reading{at: before.at.Add(time.Second), operations: 10, servers: []time.Duration{time.Hour + time.Millisecond, 3 * time.Millisecond}}
	if r, err := after.since(before); err != nil || r.Figures[busiestCPU] != 300 || r.ServerCPU != 400 {
		t.Errorf("got %+v and %v, want 300 µs of 400", r, err)
	}
}

func TestRatiosCompareTheTurnsOfOneRound(t *testing.T) {
	rows := []row{
		{Rounds: []result{{PerSecond: 5}, {PerSecond: 40}, {PerSecond: 30}}},
		{Rounds: []result{{PerSecond: 10}, {PerSecond: 20}, {PerSecond: 90}}},
	}
	got := scaleTable{bases: []int{0, 1}}.ratios(rows, 1, perSecond)
	if want := []string{"2.000 (0.50 to 3.00)", "-"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestARequestThatFailsAfterTheCommandIsCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broken := errors.New("broken")
		callers := []caller{{operation: func(ctx context.Context, _ caller) error {
			return errors.Join(clock.Sleep(ctx, 2*time.Second), broken)
		}}}
		var seen outcomes
		err := underLoad(t.Context(), callers, func(ctx context.Context) error { return clock.Sleep(ctx, 3*time.Second) }, seen.add)
		if err != nil || seen.failed != 2 || !errors.Is(seen.err(), broken) {
			t.Errorf("got %d failures, %v and %v, want 2", seen.failed, seen.err(), err)
		}
	})
}
