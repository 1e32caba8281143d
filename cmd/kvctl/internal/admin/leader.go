package admin

import (
	"context"
	"errors"
	"time"

	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// retryPause is the time between two searches for a leader or a listening endpoint.
const retryPause = 100 * time.Millisecond

// HasSystemLeader reports whether a status names the leader of the system shard.
func HasSystemLeader(status *health.Report) bool {
	system := status.Shard(uint64(shardmap.SystemShard))
	return system != nil && system.Leader != nil
}

// OnSystemLeader runs an action on the leader of the system shard, and again on its successor if it
// changes, so the action must be safe to repeat. To explain an error, it also returns the shard as
// last seen, or nil.
func (c *Cluster) OnSystemLeader(ctx context.Context, do Action) (*health.Shard, error) {
	var system *health.Shard
	for {
		status, err := c.StatusUnless(ctx, HasSystemLeader)
		if err != nil {
			return system, err
		}
		system = status.Shard(uint64(shardmap.SystemShard))
		if HasSystemLeader(status) {
			err = c.Node(system.Leader.Address, wire.MaybeSent)(ctx, do)
			mayHaveMoved := kverr.KindOf(err) == kverr.NotLeader || kverr.KindOf(err) == kverr.OutcomeUnknown
			if !mayHaveMoved {
				return system, err
			}
		}
		if clock.Sleep(ctx, retryPause) != nil {
			return system, errors.Join(err, context.Cause(ctx))
		}
	}
}
