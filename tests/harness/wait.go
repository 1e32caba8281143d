package harness

import (
	"context"
	"testing"
	"time"

	"github.com/ringfort/ringfort/internal/clock"
)

// lookEvery is how often Eventually looks.
const lookEvery = 50 * time.Millisecond

// Eventually waits for what another process does, and ends the test when that takes
// too long.
func Eventually(t testing.TB, what string, within time.Duration, is func() bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), within)
	defer cancel()
	for !is() {
		if !Pause(ctx, lookEvery) {
			t.Fatalf("not within %v: %s", within, what)
		}
	}
}

// Pause lets time pass for other processes, and reports whether the context allows to
// go on.
func Pause(ctx context.Context, d time.Duration) bool {
	return clock.Sleep(ctx, d) == nil
}

// Check ends the test if there is an error.
func Check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
