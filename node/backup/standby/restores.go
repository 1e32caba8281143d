package standby

import (
	"context"
	"errors"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/data/leadersearch"
	"github.com/ringfort/ringfort/node/peers"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// RestoreShards lets a restore direct the leaders of the data shards in the way that a standby does.
type RestoreShards struct{ shards shards }

// NewRestoreShards returns them for the cluster of a map.
func NewRestoreShards(current func() *shardmap.Map, leaders *leadersearch.Tracker, pool *peers.Pool) RestoreShards {
	return RestoreShards{shards{current, leaders, pool}}
}

// Switch returns when the shards of some slots have applied a switch or a later one.
func (r RestoreShards) Switch(ctx context.Context, slots shardmap.Arc, to state.RestoreSwitch) error {
	return r.shards.directIn(ctx, slots, &peerv1.DirectRequest{RestoreSwitch: to.AppendTo(nil)})
}

// Empty reports whether no shard has a key or a prepared transaction.
func (r RestoreShards) Empty(ctx context.Context) (bool, error) {
	err := r.shards.requireEmpty(ctx)
	if errors.Is(err, kverr.Conflict) {
		return false, nil
	}
	return err == nil, err
}
