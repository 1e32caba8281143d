package executor

import (
	"context"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/raftstore/state/kvop"
)

const (
	// largeParts is the size beyond which a transaction can outlast its time on busy nodes. The commits that
	// commands of several clients share are no larger.
	largeParts = 4096
	// largeWriteTimeout is for how long after the start of a call such a transaction is retried while in doubt.
	largeWriteTimeout = 2 * time.Minute
)

func isLarge(op *kvv1.Operation) bool {
	parts, _ := kvop.MeasureTxn(op.Txn)
	return parts > largeParts
}

// extendForLargeWrites gives the batch time for another attempt while a large transaction is in doubt (X8).
// The shards may still be applying it, and the retry then gets its result.
func (l *lane) extendForLargeWrites(ctx context.Context) {
	if time.Since(l.began) > largeWriteTimeout {
		return
	}
	for i, p := range l.pending[:l.batch] {
		if !p.InDoubt || !isLarge(l.ops[i]) {
			continue
		}
		if l.mode.Abandoned != nil && l.mode.Abandoned() { // a late attempt could overwrite newer writes
			return
		}
		l.until = deadlineWithin(ctx, Timeout+l.syncAllowance)
		if time.Now().After(l.deadline) {
			l.numbers.setAside(l.ids)
		}
		return
	}
}
