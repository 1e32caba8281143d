package executor

import (
	"context"
	"slices"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/node/data/kvserver"
)

// serveLocally gives the current batch to this node. With Mode.Spread, a follower here may serve the first
// attempt at plain gets, which saves the round trip of forwarding them (docs/design/reads.md).
func (l *lane) serveLocally(ctx context.Context, until time.Time) []*kvv1.Answer {
	batch := l.ops[:l.batch]
	needsLeader := func(op *kvv1.Operation) bool { return !kvserver.MaySpread(op) }
	if l.mode.Spread && l.pending[0].Last == nil && !slices.ContainsFunc(batch, needsLeader) {
		setSpread(batch, true)
		defer setSpread(batch, false)
	}
	return l.opts.Local.ServeBatch(ctx, batch, until)
}

func setSpread(ops []*kvv1.Operation, spread bool) {
	for _, op := range ops {
		op.Spread = spread
	}
}
