package restore

import (
	"context"
	"errors"
	"fmt"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/sharedrestore"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/keyspace"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/feature"
	"github.com/ringfort/ringfort/internal/seedmark"
)

// Abandon ends an unfinished restore, and optionally deletes all keys.
func Abandon(ctx context.Context, env *cmdenv.Env, deleteKeys bool) error {
	mark, shared, err := unfinishedRestore(ctx, env)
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
	cleanUp := func() error { // before the mark goes, so that an interruption leaves the cluster marked
		if !deleteKeys {
			return nil
		}
		return env.WithDatabase(ctx, database.All, func(c *client.Client) (err error) {
			deleted, err = keyspace.DeleteRange(ctx, env.Out, c, client.All())
			return err
		})
	}
	if shared != nil {
		err = abandonShared(ctx, env, shared, cleanUp)
	} else if err = cleanUp(); err == nil {
		err = markRestore(ctx, env, mark, true)
	}
	if err != nil {
		return err
	}
	return env.Out.Result(output.Object{{"abandoned", mark}, {"deleted", deleted}}, fmt.Sprintf("abandoned the restore of backup %s; %d keys were deleted", mark, deleted))
}

func abandonShared(ctx context.Context, env *cmdenv.Env, shared *adminv1.SharedRestore, cleanUp func() error) error {
	waiting := func() { env.Out.Note("waiting until the processes of the restore can no longer write") }
	return sharedLeader(env).Abandon(ctx, shared.GetId(), waiting, func() error {
		if p, err := planOf(shared); err != nil { // that must not keep the cluster marked
			env.Out.Note("warning: check the size limits with kvctl settings list, because %v", err)
		} else if err := putLimitsBack(ctx, env, p.Limits); err != nil {
			return err
		}
		return cleanUp()
	})
}

// unfinishedRestore returns the mark of the cluster's unfinished restore, or "", and the restore if it is shared.
// It asks the system shard's leader, because another node may not have heard that the restore has ended.
func unfinishedRestore(ctx context.Context, env *cmdenv.Env) (string, *adminv1.SharedRestore, error) {
	status, err := admin.Call(ctx, env.SystemLeader(env.TimeoutOr(cmdenv.FailoverTimeout)), admin.Conn.ClusterStatus, &adminv1.ClusterStatusRequest{})
	if err != nil || status.GetRestoring() == "" || !feature.SharedRestores.EnabledAt(int(status.GetLevel())) {
		return status.GetRestoring(), nil, err
	}
	state, err := sharedLeader(env).Get(ctx)
	return state.GetMark(), sharedrestore.Unfinished(state), err
}
