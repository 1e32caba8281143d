package cli

import (
	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/restore"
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
			return restore.Abandon(cmd.Context(), env, deleteKeys)
		},
	}
	cmd.Flags().BoolVar(&deleteKeys, "delete-keys", false, "delete every key of the cluster")
	cmd.Flags().BoolVar(&keepKeys, "keep-keys", false, "keep the keys that were restored so far")
	return cmd
}
