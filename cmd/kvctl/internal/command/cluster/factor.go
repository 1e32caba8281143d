package cluster

import (
	"context"
	"fmt"
	"slices"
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
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

func replicationFactorCommand(env *cmdenv.Env) *cobra.Command {
	var noWait bool
	cmd := &cobra.Command{
		Use:        "replication-factor [N]",
		SuggestFor: []string{"replicas", "factor", "rf"},
		Short:      "Show or change the number of replicas of each shard",
		Long: `Show the replication factor, or change it to N (1 to 7) without downtime. The factor
applies to all shards, including the system shard. Factor 3 tolerates one failed node, and 5
tolerates two. Lowering the factor deletes the surplus replicas.

The command waits until every shard has exactly N voting replicas. If it is interrupted, the
change continues; run it again to resume waiting.

-o json prints replication_factor, and after a change also previous. Exit code 4 means that the
cluster has too few nodes.`,
		Example: "  kvctl cluster replication-factor 3",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return nil
			}
			return cmdline.Arguments("N")(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return showFactor(cmd.Context(), env)
			}
			factor, err := strconv.ParseUint(args[0], 10, 32)
			if err != nil {
				return exit.Usagef("usual factors are 1, 3 and 5", "N: %q is not a replication factor", args[0])
			}
			return setFactor(env, cmd, uint32(factor), !noWait)
		},
	}
	cmd.Flags().BoolVar(&noWait, "no-wait", false, "return before the replicas have been added or removed")
	return cmd
}

func showFactor(ctx context.Context, env *cmdenv.Env) error {
	status, err := clusterops.FormedStatus(ctx, env.Cluster)
	if err != nil {
		return err
	}
	return env.Out.Result(output.Object{{"replication_factor", status.Factor}}, fmt.Sprint(status.Factor))
}

func setFactor(env *cmdenv.Env, cmd *cobra.Command, factor uint32, wait bool) error {
	limit := env.LongTimeoutOr(cmd, clusterops.MoveTimeout)
	ctx, cancel := context.WithTimeout(cmd.Context(), limit)
	defer cancel()
	if err := clusterops.NeedSystemQuorum(ctx, env.Cluster); err != nil {
		return err
	}
	request := &adminv1.SetReplicationFactorRequest{ReplicationFactor: factor}
	set, err := admin.Call(ctx, env.SystemLeader(limit), admin.Conn.SetReplicationFactor, request)
	if err != nil {
		return err
	}
	switch {
	case factor == 1:
		env.Out.Note("warning: with replication factor 1, losing one disk loses data")
	case factor%2 == 0:
		env.Out.Note("warning: replication factor %d keeps its quorum through no more failures than %d does", factor, factor-1)
	}
	progress := "kvctl cluster plan shows the progress"
	if wait {
		await := func(limit time.Duration) error {
			return awaitFactor(cmd.Context(), env, factor, set.GetMapEpoch(), limit)
		}
		if err := clusterops.WhileMoving(env, cmd, await); err != nil {
			return err
		}
		progress = "all shards have reached it"
	}
	return env.Out.Result(output.Object{{"replication_factor", factor}, {"previous", set.GetPrevious()}},
		fmt.Sprintf("the replication factor is %d (was %d); %s", factor, set.GetPrevious(), progress))
}

// awaitFactor waits until all shards have reached the factor that was set at a map epoch.
func awaitFactor(ctx context.Context, env *cmdenv.Env, factor uint32, epoch uint64, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for told := ""; ; {
		if status, err := env.Cluster.Status(ctx); err == nil && status.MapEpoch >= epoch {
			if status.Factor != factor {
				return kverr.New(kverr.Conflict, "another command has changed the replication factor to %d", status.Factor)
			}
			pending := pendingShards(status)
			if pending == "" {
				return nil
			}
			if pending != told {
				env.Out.Note("waiting for %s", pending)
				told = pending
			}
		}
		if clock.Sleep(ctx, clusterops.SettlePause) != nil {
			return kverr.New(kverr.Deadline, "the replication factor is set to %d, but not all shards have reached it; see kvctl cluster plan: %w", factor, context.Cause(ctx))
		}
	}
}

// pendingShards describes the shards that do not have the replication factor yet; empty for none.
func pendingShards(status *health.Report) string {
	pending, why := 0, ""
	for _, s := range status.Shards {
		unfinished := slices.ContainsFunc(s.Replicas, func(r health.Replica) bool { return r.Role != shardmap.Voter.String() || !admin.IsRunning(r) })
		if unfinished || !s.Ready || len(s.Replicas) != int(status.Factor) {
			pending++
		}
	}
	if pending == 0 {
		return ""
	}
	for _, n := range status.Nodes {
		if !n.Reachable {
			why += "; " + n.Label() + " is not reachable"
		}
	}
	return output.ShardCount(pending) + why
}
