package control

import (
	"context"

	"github.com/ringfort/ringfort/node/membership"
	"github.com/ringfort/ringfort/node/membership/replicas"
	"github.com/ringfort/ringfort/shardmap"
)

// Shards implements controller.Shards.
type Shards struct {
	replicas.Client
	Agent *membership.Agent
}

// Recover also completes the formation if the surviving replica of the system shard had missed it.
func (s Shards) Recover(ctx context.Context, goal shardmap.Record, term uint64) (shardmap.Record, error) {
	rec, err := s.Client.Recover(ctx, goal, term)
	if err == nil && goal.Shard == shardmap.SystemShard {
		err = s.Agent.RestoreFirstEntries(ctx)
	}
	if err != nil {
		return shardmap.Record{}, err
	}
	return rec, nil
}
