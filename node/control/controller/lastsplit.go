package controller

import (
	"context"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/node/control/catalog"
)

// This file remembers the latest automatic split. The status shows it, and it keeps a load that comes
// and goes from making the layout swing (LC4).

const (
	// firstMergeDelay is how long a reason to undo a split for load must last. Each time that the load
	// returns after the merges and causes another split, the delay grows by mergeDelayGrowth.
	firstMergeDelay  = 15 * time.Minute
	mergeDelayGrowth = 4
	// longestMergeDelay outlasts a weekend.
	longestMergeDelay = 64 * time.Hour
	// forgetSplitAfter is the time without a split for load after which the delay starts again.
	forgetSplitAfter = 14 * 24 * time.Hour
)

// LastSplit returns the latest automatic split, or nil. Only the leader of the system shard has it.
func (c *Controller) LastSplit() *adminv1.LastSplit {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.lastSplit
}

func (c *Controller) readLastSplit(ctx context.Context, system catalog.Catalog) error {
	split, err := system.LastSplit(ctx)
	if err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lastSplit = split
	return nil
}

func (c *Controller) recordSplit(ctx context.Context, system catalog.Catalog, ch change) {
	now := uint64(c.cfg.Clock.WallMicros())
	err := system.RecordSplit(ctx, func(previous *adminv1.LastSplit) *adminv1.LastSplit { return afterSplit(previous, ch, now) })
	if err != nil {
		c.log.Warn("could not record the reason for a split", "shard", ch.left.Shard, "error", err)
	}
}

func afterSplit(previous *adminv1.LastSplit, ch change, nowUs uint64) *adminv1.LastSplit {
	next := &adminv1.LastSplit{UnixUs: nowUs, Shard: uint64(ch.left.Shard), Reason: ch.why}
	if nowUs < previous.GetForLoadUnixUs()+uint64(forgetSplitAfter.Microseconds()) {
		next.ForLoadUnixUs, next.MergeDelayUs = previous.GetForLoadUnixUs(), previous.GetMergeDelayUs()
	}
	if ch.forLoad {
		delay := mergeDelayOf(next)
		if ch.repeats {
			delay *= mergeDelayGrowth
		}
		next.ForLoadUnixUs = nowUs
		next.MergeDelayUs = uint64(min(max(delay, firstMergeDelay), longestMergeDelay).Microseconds())
	}
	return next
}

// justSplitForLoad reports whether such a split has just ended. It helps only once other nodes lead its parts.
func (c *Controller) justSplitForLoad() bool {
	at := c.LastSplit().GetForLoadUnixUs()
	return at > 0 && c.locks.count(kindSplit) == 0 && uint64(c.cfg.Clock.WallMicros()) < at+uint64(evenFor.Microseconds())
}

func mergeDelayOf(split *adminv1.LastSplit) time.Duration {
	return time.Duration(split.GetMergeDelayUs()) * time.Microsecond
}

// mergeWait measures how long merges that undo a split for load have been due.
type mergeWait struct {
	splitUs uint64 // the split that it is about
	delay   time.Duration
	due     time.Time // since when, or zero
	over    bool      // It stays over, because each merge leaves the load unknown for some minutes.
}

// after returns the wait, which starts again if there has been another split for load.
func (w *mergeWait) after(last *adminv1.LastSplit) *mergeWait {
	if w.splitUs != last.GetForLoadUnixUs() {
		*w = mergeWait{splitUs: last.GetForLoadUnixUs(), delay: mergeDelayOf(last)}
	}
	return w
}

// allows is called after each sample of the load, and reports whether a due merge may start.
func (w *mergeWait) allows(due bool) bool {
	waited := since(&w.due, due)
	w.over = w.over || due && waited >= w.delay
	return w.over
}
