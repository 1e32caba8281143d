package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/clusterops"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/tables"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
)

// shardChange is an automatic split or merge in what kvctl cluster plan prints.
type shardChange struct {
	Shard  uint64 `json:"shard"`
	Kind   string `json:"kind"`
	Right  uint64 `json:"right,omitempty"`
	State  string `json:"state"` // running or next
	Detail string `json:"detail"`
}

func shardChanges(plan *adminv1.PlacementPlanResponse) []shardChange {
	changes := []shardChange{}
	for _, c := range plan.GetShardChanges() {
		change := shardChange{Shard: c.GetShard(), Kind: c.GetKind(), Right: c.GetRight(), State: "next", Detail: c.GetDetail()}
		if c.GetRunning() {
			change.State = "running"
		}
		changes = append(changes, change)
	}
	return changes
}

func (c shardChange) String() string {
	if c.Right != 0 {
		return fmt.Sprintf("%s of shards %d and %d (%s): %s", c.Kind, c.Shard, c.Right, c.State, c.Detail)
	}
	return fmt.Sprintf("%s of shard %d (%s): %s", c.Kind, c.Shard, c.State, c.Detail)
}

// copyset is a set of nodes in what kvctl cluster plan prints.
type copyset struct {
	Nodes  []string `json:"nodes"`
	Shards []uint64 `json:"shards"`
}

func copysets(plan *adminv1.PlacementPlanResponse) []copyset {
	sets := []copyset{}
	for _, set := range plan.GetCopysets() {
		sets = append(sets, copyset{set.GetNodes(), append([]uint64{}, set.GetShards()...)})
	}
	return sets
}

func clusterPlanCommand(env *cmdenv.Env) *cobra.Command {
	var watch bool
	cmd := &cobra.Command{
		Use:        "plan",
		SuggestFor: []string{"moves", "rebalance"},
		Short:      "Show planned replica moves and their reasons",
		Long: `Show the replica moves that the cluster makes automatically: those that are running, those that
come next if nothing changes, and those that are stuck because no node can take the replica. A
shard without a quorum is also listed as stuck, because its replicas cannot move. The plan is not
stored; it is computed from the current nodes and replicas. For a running move, the command shows
the data sent so far, the transfer rate and the estimated time remaining. If no move is left and
nodes are short of disk space, it warns and says how much space or how many nodes are needed. Automatic
splits and merges are listed on standard error, with their reasons. So are a running reshard,
for which --watch also waits, and the copysets, if the cluster has any, except with --watch.

-o json prints steps, waits, space_needed and shard_changes. Each step has shard, from, to, reason
(finish, missing, lost, leave, spread, even, no_quorum, no_replicas) and state (running, next, stuck).
A running step may also have sent_bytes, total_bytes, bytes_per_second and seconds_left. It has
behind_shard instead of seconds_left while its sender repairs that shard first. The field
waits explains why the replicas of an unreachable node are not being replaced yet. Each shard change
has shard, kind (split, merge), state (running, next) and detail, and a merge also has right. With
--watch, each plan is one line. The field copysets lists the nodes and shards of each set.`,
		Example: "  kvctl cluster plan --watch",
		RunE:    func(cmd *cobra.Command, _ []string) error { return clusterPlan(cmd.Context(), env, watch) },
	}
	cmd.Flags().BoolVar(&watch, "watch", false, "print the plan every second until no moves remain")
	return cmd
}

func clusterPlan(ctx context.Context, env *cmdenv.Env, watch bool) error {
	if watch && env.Out.Format == "json" {
		env.Out.Format = "ndjson"
	}
	var rateNote sync.Once
	for {
		steps, err := showPlan(ctx, env, watch, &rateNote)
		if err != nil || !watch || steps == 0 {
			return err
		}
		if clock.Sleep(ctx, eventsPause) != nil {
			return nil
		}
	}
}

// showPlan prints the plan once, and returns how many steps, splits and reshards it has.
func showPlan(ctx context.Context, env *cmdenv.Env, watch bool, rateNote *sync.Once) (int, error) {
	steps, plan, err := clusterops.AskPlan(ctx, env)
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, kverr.Deadline) {
		err = cmp.Or(clusterops.NeedSystemQuorum(ctx, env.Cluster), err)
	}
	if err != nil {
		return 0, err
	}
	status, err := env.Cluster.Status(ctx)
	if err != nil {
		return 0, err
	}
	steps = append(steps, lostSteps(status)...)
	waits, changes := plan.GetWaits(), shardChanges(plan)
	// Moves follow a split, so the plan is not finished before it.
	pending := len(slices.DeleteFunc(slices.Clone(changes), func(c shardChange) bool { return c.Kind != "split" }))
	if status.Reshard != nil { // nor before a reshard, whose steps are not listed while it waits
		pending++
		env.Out.Note("resharding %s", status.Reshard)
	}
	var spaceNeeded string
	if !slices.ContainsFunc(steps, func(s clusterops.PlanStep) bool { return s.State != "stuck" }) { // moves may yet free the space
		spaceNeeded = status.SpaceNeeded()
	}
	if env.Out.WantsJSON() {
		return len(steps) + pending, env.Out.JSON(output.Object{
			{"steps", steps}, {"waits", waits}, {"space_needed", spaceNeeded}, {"shard_changes", changes}, {"copysets", copysets(plan)},
		})
	}
	if !watch {
		for _, set := range copysets(plan) {
			env.Out.Note("copyset %s: shards %v", strings.Join(set.Nodes, ", "), set.Shards)
		}
	}
	if spaceNeeded != "" {
		env.Out.Note("warning: %s", spaceNeeded)
	}
	if waits != "" {
		env.Out.Note("%s", waits)
	}
	if slices.ContainsFunc(steps, func(s clusterops.PlanStep) bool { return isRunningRepair(s, status) }) {
		rateNote.Do(func() { noteSnapshotRate(ctx, env) })
	}
	for _, change := range changes {
		env.Out.Note("%s", change)
	}
	if len(steps) == 0 && pending > 0 {
		return pending, nil
	}
	if len(steps) == 0 {
		return 0, env.Out.Println("nothing has to move")
	}
	return len(steps), tables.PrintPlan(env.Out, steps)
}

// isRunningRepair reports whether a step is under way and restores a copy that its shard lacks.
func isRunningRepair(step clusterops.PlanStep, status *health.Report) bool {
	fromDeadNode := slices.ContainsFunc(status.Nodes, func(n health.Node) bool { return !n.Reachable && n.Label() == step.From })
	return step.State == "running" && (fromDeadNode || step.Reason == "missing" || step.Reason == "lost")
}

// noteSnapshotRate names the nodes whose repairs cannot go faster, because somebody has set their rate.
func noteSnapshotRate(ctx context.Context, env *cmdenv.Env) {
	report, err := clusterops.ListSettings(ctx, env, "snapshot-rate")
	if err != nil {
		return // the plan is complete without the note, and nodes of early releases list no settings
	}
	var limited []string
	for _, setting := range report.GetSettings() {
		for _, n := range setting.GetNodes() {
			if n.GetSource() != "default" && n.GetValue() != "auto" && n.GetValue() != "0" {
				limited = append(limited, output.NodeLabel(n.GetNodeName(), n.GetNodeId()))
			}
		}
	}
	if len(limited) > 0 {
		env.Out.Note("snapshot-rate is set on %s, so it also limits the repairs that are sent from there; "+
			"kvctl settings get snapshot-rate shows its value and source", strings.Join(limited, ", "))
	}
}

// lostSteps returns a stuck step for each shard that the controller cannot repair.
func lostSteps(status *health.Report) (steps []clusterops.PlanStep) {
	for _, s := range status.Shards {
		if loss := admin.LossOf(s); loss != "" {
			steps = append(steps, clusterops.PlanStep{Shard: s.ID, Reason: loss, State: "stuck"})
		}
	}
	return steps
}
