package restore

import (
	"context"
	"errors"
	"fmt"

	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/clusterops"
	"github.com/ringfort/ringfort/internal/restoring"
	"github.com/ringfort/ringfort/shardmap"
)

// LostShard is the restore of kvctl shard recreate --from. It includes partial transactions, because the
// other shards keep their parts of them, and does not yield to clients, because some of them wait for it.
type LostShard struct {
	*Source
	flags Flags
}

// OpenLostShard opens a backup and reads the part with some slots, before anything is given up for it. If the
// shard has been recreated already, its restore must be unfinished.
func OpenLostShard(ctx context.Context, env *cmdenv.Env, named SourceFlags, slots shardmap.Arc, recreated bool) (*LostShard, error) {
	state, err := currentRestore(ctx, env)
	if err != nil {
		return nil, err
	}
	if mark := state.GetMark(); recreated && (restoring.IsFull(mark) || restoring.Slots(mark) != slots) {
		return nil, &exit.Error{Code: exit.Conflict, Err: errors.New("the shard has been recreated and has no unfinished restore of its own; nothing was restored"),
			Hint: fmt.Sprintf("kvctl backup restore --slots %d-%d --if-absent restores the keys that it lacks, including any that were deleted since", slots.From, slots.To-1)}
	}
	f := Flags{SourceFlags: named, lostShard: true, rate: "0", noAccess: true, noSettings: true}
	source, err := f.open(ctx, env)
	if err != nil {
		return nil, err
	}
	status, err := clusterops.FormedStatus(ctx, env.Cluster)
	if err != nil {
		return nil, err
	}
	if source.Past.ClusterID != status.ClusterID && named.ID == "" {
		return nil, &exit.Error{Code: exit.Conflict, Hint: "to use it anyway, add --id " + source.Past.ID,
			Err: fmt.Errorf("backup %s belongs to cluster %s, but this is cluster %s", source.Past.ID, source.Past.ClusterID, status.ClusterID)}
	}
	if err := source.checkSound(); err != nil {
		return nil, err
	}
	only := restores.Selection{Slots: slots}
	if err := source.Verify(ctx, only, true); err != nil {
		return nil, err
	}
	return &LostShard{source, f}, requireLimits(ctx, env, source, only)
}

// Mark returns the restore mark with which to recreate the shard. It is empty for nil.
func (l *LostShard) Mark() string {
	if l == nil {
		return ""
	}
	return l.mark()
}

// Restore writes the keys into the recreated shard, which then begins to serve.
func (l *LostShard) Restore(ctx context.Context, env *cmdenv.Env) (restores.Restored, error) {
	_, done, err := restoreInSteps(ctx, env, l.flags, func() (*Source, error) { return l.Source, nil })
	return done.Restored, err
}
