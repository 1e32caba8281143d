package executor

import (
	"context"
	"slices"
	"time"

	"github.com/ringfort/ringfort/node/data/leadersearch"
)

// reservationTimeout is how long a write waits for renewed reservations. It covers the longest one.
const reservationTimeout = 90 * time.Second

// extendForReservation starts the lane's time again while a long script holds back one of its writes (X7).
// The producers of job queues do not retry, so a late reply is better than a refusal.
func (l *lane) extendForReservation(ctx context.Context) {
	heldBack := func(p leadersearch.Progress) bool { return p.Last.GetError().GetLongReservation() }
	if !slices.ContainsFunc(l.pending[:l.batch], heldBack) || time.Since(l.began) > reservationTimeout {
		return
	}
	l.deadline = deadlineWithin(ctx, Timeout+l.syncAllowance)
	if l.mode.Abandoned != nil && l.mode.Abandoned() { // its client has timed out, and may send the write again
		l.deadline = l.ends
	}
	l.until = l.deadline
	if time.Now().After(l.ends) {
		l.numbers.setAside(l.ids)
	}
}
