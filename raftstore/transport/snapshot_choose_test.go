package transport

import (
	"testing"
	"time"
)

func TestAFailedSourceIsGivenUpWithinHalfAMinute(t *testing.T) {
	for staged, want := range map[uint64]time.Duration{0: 5 * time.Second, 1 << 30: 16 * time.Second, 64 << 30: 30 * time.Second} {
		if got := sourceTimeout(staged); got != want {
			t.Errorf("with %d bytes staged, the leader waits %v; want %v", staged, got, want)
		}
	}
}
