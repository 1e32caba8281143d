package faultinject

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/testing/faults"
)

func TestClockJumpsAndDrifts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		i, d := wrapped(t)
		began, mono, boot := time.Now(), d.Clock.Mono(), d.Clock.Boot()
		set := func(f faults.Clock) {
			t.Helper()
			if err := i.Put(faults.Set{Clock: f}); err != nil {
				t.Fatal(err)
			}
		}
		ahead := func(want time.Duration) {
			t.Helper()
			if got := time.Until(time.UnixMicro(int64(d.Clock.WallMicros()))); got != want {
				t.Errorf("%s ahead, want %s", got, want)
			}
		}
		ahead(0)
		set(faults.Clock{OffsetMS: -5000})
		ahead(-5 * time.Second)
		set(faults.Clock{OffsetMS: 2000, DriftPPM: 1000})
		ahead(2 * time.Second)
		time.Sleep(100 * time.Second)
		ahead(2*time.Second + 100*time.Millisecond)
		set(faults.Clock{OffsetMS: 2000, DriftPPM: -1000}) // no jump
		ahead(2*time.Second + 100*time.Millisecond)
		time.Sleep(50 * time.Second)
		ahead(2*time.Second + 50*time.Millisecond)
		set(faults.Clock{OffsetMS: 2000}) // what it has drifted stays
		time.Sleep(time.Hour)
		ahead(2*time.Second + 50*time.Millisecond)
		set(faults.Clock{})
		ahead(0)
		if took := time.Since(began); d.Clock.Mono()-mono != took || d.Clock.Boot()-boot != took {
			t.Error("the monotonic clocks are not right")
		}
		if s := i.Report().Struck; s.ClockJumps != 3 {
			t.Errorf("%+v", s)
		}
	})
}

func TestMonotonicClocksRunAtAnotherRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		i, d := wrapped(t)
		mono, boot := d.Clock.Mono(), d.Clock.Boot()
		for _, c := range []struct {
			ppm  int64
			want time.Duration // since the start
		}{{100_000, 1100 * time.Millisecond}, {0, 2100 * time.Millisecond}, {-200_000, 2900 * time.Millisecond}} {
			if err := i.Put(faults.Set{Clock: faults.Clock{RatePPM: c.ppm}}); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
			if mono, boot := d.Clock.Mono()-mono, d.Clock.Boot()-boot; mono != c.want || boot != c.want {
				t.Errorf("after a second at %d ppm, Mono has advanced by %v and Boot by %v, want %v", c.ppm, mono, boot, c.want)
			}
		}
		if got := time.UnixMicro(int64(d.Clock.WallMicros())); !got.Equal(time.Now()) {
			t.Errorf("the wall clock is off by %v", time.Until(got))
		}
		if s := i.Report().Struck; s.ClockRateChanges != 3 || s.ClockJumps != 0 {
			t.Errorf("%+v", s)
		}
	})
}
