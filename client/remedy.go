package client

import (
	"context"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
)

// This file is the one policy for contention: what Update and View do after a conflict (docs/design/snapshots.md).

// remedy is what precedes the next run of a function.
type remedy uint8

const (
	// remedyPause waits for a random time, or for the call's turn within its client.
	remedyPause remedy = iota
	// remedyAtomicRead also pauses, and then reads the last run's keys at one moment.
	remedyAtomicRead
	// remedyReservation has the leaders keep other writers from the keys. The failing commit asks for it.
	remedyReservation
	// remedyHold has all nodes delay the writers of the keys and ranges.
	remedyHold
	// remedySnapshots lets the next run read from kept snapshots.
	remedySnapshots
)

const (
	// Reservations lower the rate of a busy key, so a call first tries without for a quarter of its time.
	conflictsBeforeReserving = 3
	maxTimeBeforeReserving   = time.Second
	// slowRunsBeforeGivingUp is more than one, because a run may have met an election.
	slowRunsBeforeGivingUp = 2
)

// runFacts describe a run that has had a conflict, or is about to risk one.
type runFacts struct {
	conflicts int // of the call, including this one
	cutShort  int // runs in a row, up to this one, that a conflict has ended before their commit
	slowRuns  int // in a row, up to this one, that took longer than a hold
	scanned   bool
	long      bool // it has had too many reads to start over often
	manyScans bool // its scans alone are that many
	large     bool // its keys or values exceed the size of a transaction

	view      bool
	snapshots bool // the call can have them now
	starved   bool // the call, or one ahead of it in its client's queue, has long tried without a reservation
	reserved  bool // the run has had a reservation, so other writers get their turn first
}

// chooseRemedy returns the cheapest remedy that is likely to let the next run succeed.
func chooseRemedy(run runFacts) remedy {
	tooSlow := run.slowRuns >= slowRunsBeforeGivingUp // writers would wait in vain
	// The other remedies protect only keys that a run has named. One that they have not helped may need hundreds more.
	// An Update that has scanned cannot commit from snapshots. That run pays off only if it finds many scans,
	// which the next one can fetch at once.
	worthARun := run.view || !run.scanned || run.manyScans
	keepsEndingEarly := run.cutShort > 2 || run.cutShort > 1 && !run.scanned || run.cutShort > 0 && run.long && worthARun
	switch {
	case run.snapshots && (keepsEndingEarly || run.view && (run.scanned || run.large)):
		return remedySnapshots
	case run.scanned && run.conflicts >= failuresBeforeHold && !tooSlow:
		return remedyHold
	case run.scanned, run.large:
		return remedyPause
	case run.cutShort > 0:
		return remedyAtomicRead
	case run.starved && !run.reserved && !tooSlow:
		return remedyReservation
	}
	return remedyPause
}

// holding is the hold of a call that may need one for each of its tries.
type holding struct {
	*rangeHold      // nil if none is requested
	granted    bool // the current try began under it
}

// await requests a hold unless an earlier request still has its place, and waits for it. try is how long
// the next try will probably take.
func (h *holding) await(ctx context.Context, c *Client, v verb, try time.Duration, request func() *kvv1.HoldRequest) {
	if h.rangeHold == nil {
		h.rangeHold = c.requestHold(ctx, v, request())
	}
	deadline, _ := ctx.Deadline() // a try without the hold would mostly disturb those whose turn it is
	limit := min(max(time.Until(deadline)/2, maxHoldWait), 5*maxHoldWait)
	if try > maxHold/2 { // a hold that begins during such a try can end before the next try does
		limit = max(limit, min(time.Until(deadline)-2*try, 10*maxHoldWait))
	}
	h.granted = c.awaitHold(ctx, h.rangeHold, limit)
}

// releaseIfGranted follows a try. A request that is still waiting keeps its place.
func (h *holding) releaseIfGranted() {
	if h.granted {
		h.release()
	}
}

func (h *holding) release() {
	h.rangeHold.release()
	*h = holding{}
}
