package shard

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/cluster/events"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/clusterops"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/tables"
)

func showShardCommand(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use:        "show SHARD",
		SuggestFor: []string{"describe", "explain"},
		Short:      "Show a shard's replicas, load, planned moves and events",
		Long: `Show a shard's replicas, size, request rate and busiest slot, its planned moves, and its recent
events.

-o json prints shard, steps and events, in the formats of kvctl cluster shards, kvctl cluster plan
and kvctl cluster events. Exit code 3 means that the shard does not exist.`,
		Example: "  kvctl shard show 2",
		Args:    cmdline.Arguments("SHARD"),
		RunE: cmdline.OnShard(func(cmd *cobra.Command, shard uint64) error {
			return showShard(cmd.Context(), env, shard)
		}),
	}
}

func showShard(ctx context.Context, env *cmdenv.Env, id uint64) error {
	status, err := env.Cluster.Status(ctx)
	if err != nil {
		return err
	}
	shard := status.Shard(id)
	if shard == nil {
		return &exit.Error{Code: exit.NotFound, Err: fmt.Errorf("there is no shard %d", id), Hint: "kvctl cluster shards lists the shards"}
	}
	steps, _, err := clusterops.AskPlan(ctx, env)
	if err != nil {
		return err
	}
	steps = slices.DeleteFunc(steps, func(s clusterops.PlanStep) bool { return s.Shard != id })
	history, err := clusterops.EventsAfter(ctx, env, 0)
	if err != nil {
		return err
	}
	history = slices.DeleteFunc(history, func(e events.Event) bool { return e.Shard != id })
	clusterops.AddLoads(ctx, env, status)
	if env.Out.WantsJSON() {
		return env.Out.JSON(output.Object{{"shard", shard}, {"steps", steps}, {"events", history}})
	}
	status.Shards = []health.Shard{*shard}
	if err := tables.PrintShards(env.Out, status); err != nil {
		return err
	}
	if len(steps) > 0 {
		fmt.Fprintln(env.Out.Stdout)
		if err := tables.PrintPlan(env.Out, steps); err != nil {
			return err
		}
	}
	if len(history) > 0 {
		fmt.Fprintln(env.Out.Stdout)
	}
	return tables.PrintEvents(env.Out, history)
}
