package controller

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/fanout"
	"github.com/ringfort/ringfort/node/control/placement"
	"github.com/ringfort/ringfort/shardmap"
)

// This file keeps the old replica of a move until the others have its change history (docs/design/watches.md).

// historyStall is how long a move waits for a fetch that makes no progress.
const historyStall = time.Minute

// historyWait is the progress that one move has seen.
type historyWait struct {
	best      map[shardmap.ReplicaID]fetchProgress
	advanced  time.Time
	lacking   []string // the names of the nodes that were incomplete at the last check
	dataBytes uint64   // what the move had sent before
}

// fetchProgress keeps the best figures so far, so that a transfer that keeps failing does not advance.
type fetchProgress struct{ missingUpTo, bytes uint64 }

func (w *historyWait) note(id shardmap.ReplicaID, answer *peerv1.AwaitHistoryResponse) {
	now := fetchProgress{answer.GetMissingUpTo(), answer.GetFetchedBytes()}
	before, known := w.best[id]
	if known {
		now = fetchProgress{min(before.missingUpTo, now.missingUpTo), max(before.bytes, now.bytes)}
	}
	// A replica that keeps losing its newest history would fetch forever, so its bytes do not count.
	if now != before && now.missingUpTo == answer.GetMissingUpTo() {
		w.best[id], w.advanced = now, time.Now()
	}
}

// needsOldReplica reports whether the removal of a move's old replica must wait. It blocks for about a
// second if so. A degraded shard never waits, because its repair needs the shard's lock.
func (c *Controller) needsOldReplica(ctx context.Context, rec shardmap.Record, move placement.Step, silent []uint64, w *historyWait) bool {
	degraded := move.Reason == placement.Lost || len(silent) > 0 || len(c.cluster.Suspects(rec.Shard)) > 0
	if degraded || rec.Shard == shardmap.SystemShard {
		return false
	}
	if w.best == nil {
		w.best, w.advanced = make(map[shardmap.ReplicaID]fetchProgress), time.Now()
	}
	old, _ := rec.On(move.From)
	staying := slices.DeleteFunc(slices.Clone(rec.Replicas), func(r shardmap.Replica) bool { return r.ID == old.ID })
	answers, errs := fanout.Try(fanout.AtOnce, staying, func(r shardmap.Replica) (*peerv1.AwaitHistoryResponse, error) {
		return c.shards.AwaitHistory(ctx, r.Node, rec.Shard, old.ID)
	})
	w.lacking = nil
	for i, r := range staying {
		if errs[i] != nil {
			c.log.Debug("could not ask a replica about its history", "shard", rec.Shard, "node", r.Node.Short(), "error", errs[i])
			w.lacking = append(w.lacking, c.NameOf(r.Node))
		} else if answers[i].GetMissingUpTo() > 0 {
			w.note(r.ID, answers[i])
			w.lacking = append(w.lacking, c.NameOf(r.Node))
		}
	}
	c.showHistoryWait(move, w)
	return len(w.lacking) > 0 && time.Since(w.advanced) < historyStall
}

func (c *Controller) showHistoryWait(move placement.Step, w *historyWait) {
	var bytes uint64
	for _, p := range w.best {
		bytes += p.bytes
	}
	var waits string
	if len(w.lacking) > 0 {
		waits = fmt.Sprintf("shard %d keeps its replica on %s until its change history is copied to %s (%s so far)",
			move.Shard, c.NameOf(move.From), strings.Join(w.lacking, " and "), humanize.IBytes(bytes))
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if r, tracked := c.running[move.Shard]; tracked {
		r.waits, r.sentBytes = waits, w.dataBytes+bytes
		c.running[move.Shard] = r
	}
}
