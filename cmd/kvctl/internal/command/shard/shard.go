package shard

import (
	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
)

// Command returns kvctl shard.
func Command(env *cmdenv.Env) *cobra.Command {
	return cmdline.Parent(&cobra.Command{Use: "shard", Short: "Inspect, move, split, merge or repair a shard"},
		showShardCommand(env), moveReplicaCommand(env), splitShardCommand(env), mergeShardCommand(env), rebuildReplicaCommand(env), recoverShardCommand(env), recreateShardCommand(env),
		setAsideCommand(env))
}
