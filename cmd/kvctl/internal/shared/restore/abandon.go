package restore

import (
	"context"
	"errors"
	"fmt"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/keyspace"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/seedmark"
)

// Abandon ends an unfinished restore, and optionally deletes all keys.
func Abandon(ctx context.Context, env *cmdenv.Env, deleteKeys bool) error {
	mark, err := unfinishedRestore(ctx, env)
	if err != nil {
		return err
	}
	if mark == "" {
		return &exit.Error{Code: exit.Conflict, Err: errors.New("the cluster has no unfinished restore; nothing was changed")}
	}
	if seedmark.Is(mark) { // SD4
		return &exit.Error{Code: exit.Conflict, Err: errors.New("the cluster is being formed from a backup, so some shards may not exist; nothing was changed"),
			Hint: "repeat kvctl cluster init --from, or " + seedmark.StartOver}
	}
	var deleted uint64
	if deleteKeys { // before the mark goes, so that an interruption leaves the cluster marked
		err := env.WithDatabase(ctx, database.All, func(c *client.Client) (err error) {
			deleted, err = keyspace.DeleteRange(ctx, env.Out, c, client.All())
			return err
		})
		if err != nil {
			return err
		}
	}
	if err := markRestore(ctx, env, mark, true); err != nil {
		return err
	}
	return env.Out.Result(output.Object{{"abandoned", mark}, {"deleted", deleted}}, fmt.Sprintf("abandoned the restore of backup %s; %d keys were deleted", mark, deleted))
}

// unfinishedRestore returns the mark of the cluster's unfinished restore, or "". It asks the system
// shard's leader, because another node may not have heard that the restore has ended.
func unfinishedRestore(ctx context.Context, env *cmdenv.Env) (string, error) {
	status, err := admin.Call(ctx, env.SystemLeader(env.TimeoutOr(cmdenv.FailoverTimeout)), admin.Conn.ClusterStatus, &adminv1.ClusterStatusRequest{})
	return status.GetRestoring(), err
}
