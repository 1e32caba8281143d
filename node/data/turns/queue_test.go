package turns

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
)

// exclusive is the rival of every request with the same name.
type exclusive string

func (e exclusive) Line() string           { return string(e) }
func (exclusive) IsRivalOf(exclusive) bool { return true }
func (exclusive) Weight() int              { return 1 }

func mustAwait(t *testing.T, q *Queue[exclusive], name exclusive) (end func()) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	end, err := q.Await(ctx, name)
	if err != nil {
		t.Fatalf("Await(%q): %v", name, err)
	}
	return end
}

func TestACanceledRequestLeavesTheQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var q Queue[exclusive]
		end := mustAwait(t, &q, "a")
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := q.Await(ctx, "a"); !errors.Is(err, kverr.Deadline) {
			t.Errorf("the rival got %v, want a deadline error", err)
		}
		end()
		if len(q.lines) > 0 {
			t.Errorf("the queue still has %d lines", len(q.lines))
		}
		if q.weight != 0 {
			t.Errorf("the queue still has a weight of %d", q.weight)
		}
	})
}

func TestEndingATurnTwiceDoesNoHarm(t *testing.T) {
	var q Queue[exclusive]
	end := mustAwait(t, &q, "a")
	end()
	end()
	if q.weight != 0 {
		t.Errorf("the empty queue has a weight of %d", q.weight)
	}
}

func TestAServedTurnEndsAtItsLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var q Queue[exclusive]
		go func() {
			if err := q.Serve(t.Context(), "a", time.Second, func() error { return nil }); err != nil {
				t.Errorf("Serve: %v", err)
			}
		}()
		synctest.Wait()
		mustAwait(t, &q, "a")()
	})
}
