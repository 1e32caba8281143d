package holds

import (
	"context"
	"slices"
	"time"

	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
)

// This file has the readers of a range hold it together, and then leave it to the writers (RG5). That
// keeps them within the credit of those writers, so they need nothing from the budgets.
//
// Every node gets every hold, so the node that a reader has asked can decide alone. The others do not
// refuse a hold that comes too early, since their clocks for the same rest differ by the network's delay.

// restPerHold leaves five sixths of the time to the writers of a range.
const restPerHold = 5

// AwaitRest makes a reader wait until the overlapping holds of other readers have ended, and their ranges
// have rested. Holds that begin meanwhile do not count, so the readers that wait for a rest start together.
func (t *Table) AwaitRest(ctx context.Context, r *Request) error {
	if r.id != 0 {
		return nil
	}
	t.mu.Lock()
	earlier := slices.Concat(t.resting, t.holds)
	t.mu.Unlock()
	var end time.Time
	for _, h := range earlier {
		if h.id == 0 && h.ranges.Overlaps(r.ranges) && h.endsSoon(ctx) && h.restEnd.After(end) {
			end = h.restEnd
		}
	}
	if err := clock.Sleep(ctx, max(time.Until(end), 0)); err != nil {
		return kverr.New(kverr.Deadline, "the hold was canceled while its ranges were left to their writers: %w", err)
	}
	return nil
}

// endsSoon waits for the end of a hold, unless that is a long one. Its owner may have stalled, and the
// budgets limit such holds.
func (h *Hold) endsSoon(ctx context.Context) bool {
	select {
	case <-h.ended:
	case <-time.After(time.Until(h.began.Add(maxShortHold))):
	case <-ctx.Done():
	}
	select {
	case <-h.ended:
		return true
	default:
		return false
	}
}

// beginRest requires the mutex. A rest is at most a few times as long as its hold, so the limit on the
// weight of holds also bounds those that rest.
func (t *Table) beginRest(h *Hold) {
	rest := restPerHold * min(time.Since(h.began), maxShortHold)
	h.restEnd = time.Now().Add(rest)
	t.resting = append(t.resting, h)
	time.AfterFunc(rest, func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.resting = slices.DeleteFunc(t.resting, func(other *Hold) bool { return other == h })
	})
}
