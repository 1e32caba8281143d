package shard

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/clusterops"
	"github.com/ringfort/ringfort/shardmap"
)

// splitTimeout is how long a split may take, unless --timeout says more: what is in memory of
// the shard is written to tables first.
const splitTimeout = time.Minute

func splitShardCommand(env *cmdenv.Env) *cobra.Command {
	var at string
	cmd := &cobra.Command{
		Use:   "split SHARD",
		Short: "Split a shard in two",
		Long: `Split a shard in two. A new shard on the same nodes takes over the slots from --at to the end of
the range. By default, it takes about half of the data. No data is copied between nodes. The
cluster keeps serving, but requests for the new shard's keys wait until it has elected a leader.

All replicas of the shard must be running. Run the command again to finish an interrupted split.

The command prints the new shard. -o json prints shard, new (the new shard), and at and to (its
slot range; to is exclusive).`,
		Example: `  kvctl shard split 2
  kvctl shard split 2 --at 4096`,
		Args: cmdline.Arguments("SHARD"),
		RunE: cmdline.OnShard(func(cmd *cobra.Command, shard uint64) error {
			slot, err := strconv.ParseUint(at, 10, 16) // 0 without --at, which lets the node choose
			if at != "" && (err != nil || slot == 0 || slot >= shardmap.Slots) {
				return exit.Usagef("kvctl cluster shards shows the slot range of each shard", "--at: %q is not a slot number from 1 to %d", at, shardmap.Slots-1)
			}
			return splitShard(cmd.Context(), env, shard, uint32(slot), env.LongTimeoutOr(cmd, splitTimeout))
		}),
	}
	cmd.Flags().StringVar(&at, "at", "", "first slot of the new shard")
	cmdline.RefuseEmpty(cmd.Flags(), "at", "kvctl cluster shards shows the slot range of each shard")
	return cmd
}

func splitShard(ctx context.Context, env *cmdenv.Env, shard uint64, at uint32, limit time.Duration) error {
	status, err := askNewestStatus(ctx, env)
	if err != nil {
		return err
	}
	// An attempt whose outcome is not known may have split it: the next one must not again.
	req := &adminv1.SplitShardRequest{Shard: shard, At: at}
	if known := status.Shard(shard); known != nil {
		req.ArcEpoch = known.ArcEpoch
	}
	resp, err := admin.Call(ctx, env.SystemLeader(limit), admin.Conn.SplitShard, req)
	if err != nil {
		return fmt.Errorf("shard %d: %w", shard, err)
	}
	child := resp.GetChild()
	if _, err := clusterops.AwaitStatus(ctx, env, func(s *health.Report) bool { return s.Shard(child.GetShard()) != nil }); err != nil {
		return err
	}
	arc := child.GetArc()
	return env.Out.Result(output.Object{{"shard", shard}, {"new", child.GetShard()}, {"at", arc.GetFrom()}, {"to", arc.GetTo()}},
		fmt.Sprintf("shard %d: split at slot %d; shard %d owns the slots from there to %d", shard, arc.GetFrom(), child.GetShard(), arc.GetTo()-1))
}
