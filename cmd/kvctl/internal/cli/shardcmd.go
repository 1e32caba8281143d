package cli

import "github.com/spf13/cobra"

func (a *app) shardCommand() *cobra.Command {
	return parent(&cobra.Command{Use: "shard", Short: "Inspect, move, split, merge or repair a shard"},
		a.showShardCommand(), a.moveReplicaCommand(), a.splitShardCommand(), a.mergeShardCommand(), a.rebuildReplicaCommand(), a.recoverShardCommand(), a.recreateShardCommand(),
		a.setAsideCommand())
}
