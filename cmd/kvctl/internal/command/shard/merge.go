package shard

import (
	"fmt"

	"github.com/spf13/cobra"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/clusterops"
)

func mergeShardCommand(env *cmdenv.Env) *cobra.Command {
	var dryRun bool
	cmd := &cobra.Command{
		Use:   "merge SHARD",
		Short: "Merge a shard with the next shard in slot order",
		Long: `Merge a shard with its right neighbour, the shard that owns the next slot range. SHARD then owns
both ranges, and the neighbour no longer exists. If their replicas are on different nodes, the
neighbour's replicas are moved first; no other data is copied. The cluster keeps serving, but
requests for the neighbour's keys pause briefly.

All replicas of both shards must be running. If the merge fails before it completes, both shards
remain as they were.

The command prints the merged shard. -o json prints shard, merged (the neighbour), from and to
(the slot range; to is exclusive) and dry_run.`,
		Example: `  kvctl shard merge 2 --dry-run
  kvctl shard merge 2`,
		Args: cmdline.Arguments("SHARD"),
		RunE: cmdline.OnShard(func(cmd *cobra.Command, shard uint64) error {
			return mergeShard(env, cmd, shard, dryRun)
		}),
	}
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "check whether the merge is possible without merging")
	return cmd
}

func mergeShard(env *cmdenv.Env, cmd *cobra.Command, shard uint64, dryRun bool) error {
	status, err := askNewestStatus(cmd.Context(), env)
	if err != nil {
		return err
	}
	// An attempt whose outcome is not known may have merged them: the next one must not take the
	// neighbour after that.
	req := &adminv1.MergeShardRequest{Shard: shard, DryRun: dryRun}
	if known := status.Shard(shard); known != nil {
		for _, other := range status.Shards {
			if other.From == known.To && !other.System {
				req.Right = other.ID
			}
		}
	}
	resp, err := admin.Call(cmd.Context(), clusterops.LeaderWhileMoving(env, cmd), admin.Conn.MergeShard, req)
	if err != nil {
		return fmt.Errorf("shard %d: %w", shard, err)
	}
	if !dryRun {
		if _, err := clusterops.AwaitStatus(cmd.Context(), env, func(s *health.Report) bool { return s.Shard(req.Right) == nil }); err != nil {
			return err
		}
	}
	arc := resp.GetRecord().GetArc()
	text := "shard %d: merged with shard %d; it now owns slots %d to %d"
	if dryRun {
		text = "shard %d: could be merged with shard %d, and would own slots %d to %d"
	}
	return env.Out.Result(output.Object{{"shard", shard}, {"merged", req.Right}, {"from", arc.GetFrom()}, {"to", arc.GetTo()}, {"dry_run", dryRun}},
		fmt.Sprintf(text, shard, req.Right, arc.GetFrom(), arc.GetTo()-1))
}
