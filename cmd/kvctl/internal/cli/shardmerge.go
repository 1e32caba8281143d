package cli

import (
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/health"
)

func (a *app) mergeShardCommand() *cobra.Command {
	var dryRun bool
	cmd := &cobra.Command{
		Use:   "merge SHARD",
		Short: "Merge a shard with the one behind it",
		Long: `Merge a shard with its right neighbour, the one that has the slots behind it. The shard has the
slots of both then, and the neighbour is gone. Where their replicas are on different nodes, the
neighbour's are moved first. No other data travels. The cluster goes on serving; calls for the
neighbour's keys wait for a moment.

Every replica of both has to run. Whatever fails before the end leaves two shards, as they were.

Prints the shard. -o json prints shard, merged (the neighbour), the slots [from,to), and dry_run.`,
		Example: `  kvctl shard merge 2 --dry-run
  kvctl shard merge 2`,
		Args:        arguments("SHARD"),
		Annotations: map[string]string{needsTarget: ""},
		RunE: func(cmd *cobra.Command, args []string) error {
			shard, err := strconv.ParseUint(args[0], 10, 64)
			if err != nil {
				return usageErrorf("kvctl cluster shards lists them", "SHARD: %q is not a shard's number", args[0])
			}
			return a.mergeShard(cmd, shard, dryRun)
		},
	}
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only say whether it can be done")
	return cmd
}

func (a *app) mergeShard(cmd *cobra.Command, shard uint64, dryRun bool) error {
	status, err := a.askNewestStatus(cmd.Context())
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
	limit := a.longTimeoutOr(cmd, moveTimeout)
	var resp *adminv1.MergeShardResponse
	if err := a.askSystemLeader(cmd.Context(), limit, asking(adminv1.AdminClient.MergeShard, req, &resp)); err != nil {
		return fmt.Errorf("shard %d: %w", shard, err)
	}
	if !dryRun {
		if _, err := a.awaitStatus(cmd.Context(), func(s *health.Report) bool { return s.Shard(req.Right) == nil }); err != nil {
			return err
		}
	}
	arc := resp.GetRecord().GetArc()
	text := "shard %d: merged with shard %d; it has the slots from %d to %d"
	if dryRun {
		text = "shard %d: could be merged with shard %d, and would have the slots from %d to %d"
	}
	return a.answer(object{{"shard", shard}, {"merged", req.Right}, {"from", arc.GetFrom()}, {"to", arc.GetTo()}, {"dry_run", dryRun}},
		fmt.Sprintf(text, shard, req.Right, arc.GetFrom(), arc.GetTo()-1))
}
