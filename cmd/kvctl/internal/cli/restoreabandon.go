package cli

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/internal/database"
)

func abandonRestoreCommand(env *cmdenv.Env) *cobra.Command {
	var deleteKeys, keepKeys bool
	cmd := &cobra.Command{
		Use:        "abandon-restore --delete-keys | --keep-keys",
		SuggestFor: []string{"abort", "cancel"},
		Short:      "Abandon a restore that cannot be completed",
		Long: `Abandon a full restore that cannot be completed, for example because its backup is damaged.
Until then the cluster is reported as unhealthy, accepts no other backup and cannot be backed up.
Stop kvctl backup restore first if it is still running.

--delete-keys deletes every key of the cluster, so that another backup can be restored.
--keep-keys accepts the incomplete data as it is.

If no restore is unfinished, nothing is changed and the exit code is 4. -o json prints abandoned
(the backup) and deleted (the number of keys).`,
		Example:               `  kvctl backup abandon-restore --delete-keys`,
		DisableFlagsInUseLine: true,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if deleteKeys == keepKeys {
				return exit.Usagef("--delete-keys empties the cluster for another backup; --keep-keys accepts incomplete data",
					"choose either --delete-keys or --keep-keys")
			}
			return abandonRestore(cmd.Context(), env, deleteKeys)
		},
	}
	cmd.Flags().BoolVar(&deleteKeys, "delete-keys", false, "delete every key of the cluster")
	cmd.Flags().BoolVar(&keepKeys, "keep-keys", false, "keep the keys that were restored so far")
	return cmd
}

func abandonRestore(ctx context.Context, env *cmdenv.Env, deleteKeys bool) error {
	mark, err := unfinishedRestore(ctx, env)
	if err != nil {
		return err
	}
	if mark == "" {
		return &exit.Error{Code: exit.Conflict, Err: errors.New("the cluster has no unfinished restore; nothing was changed")}
	}
	var deleted uint64
	if deleteKeys { // before the mark goes, so that an interruption leaves the cluster marked
		err := env.WithDatabase(ctx, database.All, func(c *client.Client) (err error) {
			deleted, err = deleteRange(ctx, env.Out, c, client.All())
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
