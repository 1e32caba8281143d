package cli

import (
	"strconv"

	"github.com/spf13/cobra"
)

func shardCommand(env *Env) *cobra.Command {
	return parent(&cobra.Command{Use: "shard", Short: "Inspect, move, split, merge or repair a shard"},
		showShardCommand(env), moveReplicaCommand(env), splitShardCommand(env), mergeShardCommand(env), rebuildReplicaCommand(env), recoverShardCommand(env), recreateShardCommand(env),
		setAsideCommand(env))
}

// onShards is the RunE of a command whose arguments are shard numbers.
func onShards(run func(*cobra.Command, []uint64) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		var shards []uint64
		for _, arg := range args {
			shard, err := strconv.ParseUint(arg, 10, 64)
			if err != nil {
				return usageErrorf("kvctl cluster shards lists the shards", "SHARD: %q is not a shard number", arg)
			}
			shards = append(shards, shard)
		}
		return run(cmd, shards)
	}
}

// onShard is onShards for a command that takes exactly one argument.
func onShard(run func(*cobra.Command, uint64) error) func(*cobra.Command, []string) error {
	return onShards(func(cmd *cobra.Command, shards []uint64) error { return run(cmd, shards[0]) })
}
