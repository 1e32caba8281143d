package watchdog

import (
	"testing"
	"time"
)

func TestBackoff(t *testing.T) {
	start := time.Unix(1000, 0)
	b := &repeats{}
	at := start
	for i, every := range []time.Duration{1, 2, 4, 8, 16, 32, 60, 60} {
		if !b.allows(at) {
			t.Errorf("repetition %d is refused at %v", i, at.Sub(start))
		}
		b.spend(at)
		every *= time.Minute
		if b.allows(at.Add(every - time.Second)) {
			t.Errorf("repetition %d is allowed before %v", i+1, every)
		}
		at = at.Add(every)
	}
	at = at.Add(5 * time.Hour)
	b.spend(at)
	if !b.allows(at.Add(time.Minute)) {
		t.Error("a remedy that was not needed for hours is still held back")
	}
}
