package backoff

import (
	"math"
	"testing"
	"time"
)

func TestPausesDoubleUpToTheLongest(t *testing.T) {
	p := Policy{First: time.Second, Longest: 5 * time.Second}
	for failures, want := range map[int]time.Duration{0: 0, 1: 1, 2: 2, 3: 4, 4: 5, 35: 5, 65: 5, math.MaxInt: 5} {
		if got := p.Pause(failures); got != want*time.Second {
			t.Errorf("the pause after %d failures is %v, want %d s", failures, got, want)
		}
	}
}

func TestNoPauseIsShorterThanTheFirst(t *testing.T) {
	p := Policy{First: time.Minute, Longest: time.Second}
	if got := p.Pause(2); got != time.Minute {
		t.Errorf("the second pause is %v, want %v", got, time.Minute)
	}
}

func TestJitterOnlyShortensAPauseByUpToHalf(t *testing.T) {
	p := Policy{First: time.Second, Longest: time.Minute}
	if got := p.Jittered(3, func(uint64) uint64 { return 0 }); got != 2*time.Second {
		t.Errorf("the lowest draw gives %v, want 2s", got)
	}
	if got := p.Jittered(3, func(n uint64) uint64 { return n - 1 }); got != 4*time.Second {
		t.Errorf("the highest draw gives %v, want 4s", got)
	}
}
