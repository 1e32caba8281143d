package cluster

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
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
)

const (
	// reshardTimeout covers the measurement of the shards and the end of a running merge.
	reshardTimeout = time.Minute
	// reshardPoll is the time between two requests for the progress.
	reshardPoll = 500 * time.Millisecond
)

// reshardResult is what kvctl cluster reshard prints as JSON.
type reshardResult struct {
	*health.Reshard
	DryRun   bool     `json:"dry_run"`
	Warnings []string `json:"warnings"`
}

func clusterReshardCommand(env *cmdenv.Env) *cobra.Command {
	var request adminv1.ReshardRequest
	var wait bool
	cmd := &cobra.Command{
		Use:        "reshard [N | auto]",
		SuggestFor: []string{"resize", "repartition"},
		Short:      "Show or change the number of shards",
		Long: `Set the number of data shards to N (1 to 1024), as kvctl cluster init --shards N would have. The
cluster splits and merges shards in the background until it has N equal slot ranges, and then
rebalances replicas and leaders. It keeps serving; each step delays some requests briefly. With auto,
it takes the number that kvctl cluster init would choose, which then follows the nodes and the load.
Without an argument, the command shows the number of shards and the latest reshard.

Fewer shards make writes and transactions cheaper, but they have a price. With one shard, one node
leads all writes and one core applies them, so a large transaction delays all others. A failover
pauses all keys, a lost quorum stops all keys, and replacing a replica copies all data
(docs/operate/sizing.md).

A number is refused if a shard would exceed split-bytes, or half of a small shard's limit of
ephemeral keys or request results. A later reshard replaces a running one. A reshard waits for nodes
that are down or cordoned, and fails if its remaining steps are refused for 15 minutes. If --wait is
interrupted, the reshard continues; run the command again to resume waiting.

-o json prints shards, dry_run and warnings. It describes the latest reshard with state (none, planned,
running, done, failed, canceled), target, automatic, previous, splits_left, merges_left and reason.
Exit code 4 means that the number was refused, or with --wait that the reshard has failed or was
canceled or replaced. Exit code 6 means that it was still running after --timeout.`,
		Example: "  kvctl cluster reshard 1 --dry-run\n  kvctl cluster reshard 1 --wait\n  kvctl cluster reshard auto",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return nil
			}
			return cmdline.Arguments("N")(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := completeReshardRequest(&request, args, wait); err != nil {
				return err
			}
			return reshard(env, cmd, &request, wait)
		},
	}
	cmd.Flags().BoolVar(&request.DryRun, "dry-run", false, "check the number and show the steps, but change nothing")
	cmd.Flags().BoolVar(&wait, "wait", false, "show the progress, and return when the cluster has the new shards")
	cmd.Flags().BoolVar(&request.Cancel, "cancel", false, "end the running reshard, and keep the shards that the cluster has now")
	return cmd
}

func completeReshardRequest(request *adminv1.ReshardRequest, args []string, wait bool) error {
	switch {
	case request.GetCancel() && (len(args) > 0 || wait || request.GetDryRun()):
		return exit.Usagef("", "--cancel cannot be combined with N, --wait or --dry-run")
	case request.GetDryRun() && wait:
		return exit.Usagef("", "--dry-run cannot be combined with --wait")
	case request.GetDryRun() && len(args) == 0:
		return exit.Usagef("", "--dry-run needs a number of shards, or auto")
	case len(args) == 0:
	case args[0] == "auto":
		request.Automatic = true
	default:
		n, err := strconv.ParseUint(args[0], 10, 32)
		if err != nil || n == 0 {
			return exit.Usagef("auto returns to the automatic number", "N: %q is not a number of shards", args[0])
		}
		request.Shards = uint32(n)
	}
	return nil
}

func reshard(env *cmdenv.Env, cmd *cobra.Command, request *adminv1.ReshardRequest, wait bool) error {
	resp, err := askReshard(env, cmd, request)
	if err != nil {
		return err
	}
	for _, warning := range resp.GetWarnings() {
		env.Out.Note("warning: %s", warning)
	}
	progress := resp.GetProgress()
	if wait && progress.GetTarget() != nil {
		w := &reshardWaiter{env: env, target: progress.GetTarget(), latest: progress}
		if err := clusterops.WhileMoving(env, cmd, func(limit time.Duration) error { return w.await(cmd.Context(), limit) }); err != nil {
			return err
		}
		progress = w.latest
		noteMoves(cmd.Context(), env)
	}
	result := reshardResult{Reshard: health.ReshardOf(progress), DryRun: request.GetDryRun(), Warnings: append([]string{}, resp.GetWarnings()...)}
	if result.DryRun {
		result.State = "planned"
	}
	return env.Out.Result(result, result.describe())
}

// askReshard sends a request, or only asks for the progress if the request is empty.
func askReshard(env *cmdenv.Env, cmd *cobra.Command, request *adminv1.ReshardRequest) (*adminv1.ReshardResponse, error) {
	limit := env.LongTimeoutOr(cmd, reshardTimeout)
	ctx, cancel := context.WithTimeout(cmd.Context(), limit)
	defer cancel()
	if err := clusterops.NeedSystemQuorum(ctx, env.Cluster); err != nil {
		return nil, err
	}
	if request.GetShards() > 0 || request.GetAutomatic() || request.GetCancel() {
		return admin.Call(ctx, env.SystemLeader(limit), admin.Conn.Reshard, request)
	}
	status, err := admin.Call(ctx, env.SystemLeader(limit), admin.Conn.ReshardStatus, &adminv1.ReshardStatusRequest{})
	return &adminv1.ReshardResponse{Progress: status.GetProgress()}, err
}

// noteMoves says if replicas are still to be moved. The reshard is done even if the plan is not available.
func noteMoves(ctx context.Context, env *cmdenv.Env) {
	plan, err := admin.Call(ctx, env.SystemLeader(admin.ProbeTimeout), admin.Conn.PlacementPlan, &adminv1.PlacementPlanRequest{})
	if err == nil && len(plan.GetMoving())+len(plan.GetNext()) > 0 {
		env.Out.Note("replicas are now being rebalanced; kvctl cluster plan --watch shows the moves")
	}
}

func (r reshardResult) describe() string {
	has := "the cluster has " + output.ShardCount(int(r.Shards))
	if r.Automatic && r.State == "done" {
		has += ", and the number follows the nodes"
	}
	switch {
	case r.DryRun:
		return fmt.Sprintf("dry run: going from %d to %s takes %s", r.Shards, output.ShardCount(int(r.Target)), r.Steps())
	case r.State == "running":
		return "resharding " + r.String()
	case r.State == "failed":
		return fmt.Sprintf("%s; the reshard to %d has failed: %s", has, r.Target, r.Reason)
	case r.State == "canceled":
		return has + "; the latest reshard was canceled"
	case r.State == "done" && r.Shards != r.Target:
		return fmt.Sprintf("%s; the latest reshard ended with %d", has, r.Target)
	}
	return has
}

// reshardWaiter follows one reshard to its end.
type reshardWaiter struct {
	env    *cmdenv.Env
	target *adminv1.ReshardTarget
	latest *adminv1.ReshardProgress
	told   string
}

// await returns nil only if the reshard is done. It outlasts changes of the controller.
func (w *reshardWaiter) await(ctx context.Context, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for state := ""; ; {
		status, err := admin.Call(ctx, w.env.SystemLeader(admin.ProbeTimeout), admin.Conn.ReshardStatus, &adminv1.ReshardStatusRequest{})
		switch code := exit.Code(ctx, err); {
		case err == nil:
			w.latest = status.GetProgress()
			if ended, err := reshardOutcome(w.target, w.latest); ended {
				return err
			}
			state = health.ReshardOf(w.latest).String()
		case code == exit.Unauthenticated:
			return err
		case ctx.Err() == nil || state == "":
			state = fmt.Sprintf("to %d; the controller does not answer: %s", w.target.GetShards(), output.OneLine("", err.Error()))
		}
		if state != w.told && ctx.Err() == nil {
			w.env.Out.Note("resharding %s", state)
			w.told = state
		}
		if clock.Sleep(ctx, reshardPoll) != nil {
			w.env.Out.Note("the reshard continues; kvctl cluster reshard --wait follows it, and --cancel ends it")
			return kverr.New(kverr.Deadline, "the cluster is still resharding %s: %w", state, context.Cause(ctx))
		}
	}
}

// reshardOutcome reports whether the reshard to a target has ended, with an error unless it has succeeded.
// A later reshard to the same target takes its place.
func reshardOutcome(target *adminv1.ReshardTarget, now *adminv1.ReshardProgress) (ended bool, err error) {
	has := output.ShardCount(int(now.GetShards()))
	switch latest := now.GetTarget(); {
	case latest == nil:
		return true, kverr.New(kverr.Conflict, "the system shard was recreated and has forgotten the reshard; the cluster has %s, so run the command again", has)
	case latest.GetState() == adminv1.ReshardState_RESHARD_STATE_CANCELED:
		return true, kverr.New(kverr.Conflict, "the reshard was canceled, and the cluster has %s", has)
	case latest.GetShards() != target.GetShards() || latest.GetAutomatic() != target.GetAutomatic():
		return true, kverr.New(kverr.Conflict, "another command has replaced the reshard with one to %s", output.ShardCount(int(latest.GetShards())))
	case latest.GetState() == adminv1.ReshardState_RESHARD_STATE_FAILED:
		return true, kverr.New(kverr.Conflict, "the reshard has failed, and the cluster has %s: %s", has, latest.GetFailure())
	default:
		return latest.GetState() == adminv1.ReshardState_RESHARD_STATE_DONE, nil
	}
}
