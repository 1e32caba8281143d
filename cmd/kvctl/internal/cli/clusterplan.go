package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/events"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// planStep is one step of what kvctl cluster plan prints.
type planStep struct {
	Shard  uint64 `json:"shard"`
	From   string `json:"from"`
	To     string `json:"to"`
	Reason string `json:"reason"`
	State  string `json:"state"` // running, next or stuck
	// Of a running one, as far as it is known.
	Sent      uint64  `json:"sent_bytes,omitempty"`
	Total     uint64  `json:"total_bytes,omitempty"`
	PerSecond float64 `json:"bytes_per_second,omitempty"`
	Left      float64 `json:"seconds_left,omitempty"`
}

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

// measure notes how far a step is that has been under way for so long.
func (s *planStep) measure(sent, total uint64, elapsed time.Duration) {
	if total == 0 || elapsed <= 0 {
		return
	}
	s.Sent, s.Total, s.PerSecond = sent, total, float64(sent)/elapsed.Seconds()
	if sent > 0 {
		s.Left = float64(total-sent) / s.PerSecond
	}
}

// progress is how far a step is, in words; empty where that is not known.
func (s *planStep) progress() string {
	if s.Total == 0 {
		return ""
	}
	text := fmt.Sprintf("%s of %s", humanize.IBytes(s.Sent), humanize.IBytes(s.Total))
	if s.Sent > 0 && s.Sent < s.Total { // beyond the estimate, the time left is unknown
		text += fmt.Sprintf(", %s/s, %s left", humanize.IBytes(uint64(s.PerSecond)), time.Duration(s.Left*float64(time.Second)).Round(time.Second))
	}
	return text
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
splits and merges are listed on standard error, with their reasons.

-o json prints steps, waits, space_needed and shard_changes. Each step has shard, from, to, reason
(finish, missing, lost, leave, spread, even, no_quorum, no_replicas) and state (running, next, stuck).
A running step may also have sent_bytes, total_bytes, bytes_per_second and seconds_left. The field
waits explains why the replicas of an unreachable node are not being replaced yet. Each shard change
has shard, kind (split, merge), state (running, next) and detail, and a merge also has right. With
--watch or -o ndjson, each plan is one line.`,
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
	for {
		steps, err := showPlan(ctx, env)
		if err != nil || !watch || steps == 0 {
			return err
		}
		if clock.Sleep(ctx, eventsPause) != nil {
			return nil
		}
	}
}

// showPlan prints the plan once, and returns how many steps and splits it has.
func showPlan(ctx context.Context, env *cmdenv.Env) (int, error) {
	steps, plan, err := askPlan(ctx, env)
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, kverr.Deadline) {
		err = cmp.Or(needSystemQuorum(ctx, env.Cluster), err)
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
	splits := len(slices.DeleteFunc(slices.Clone(changes), func(c shardChange) bool { return c.Kind != "split" }))
	var spaceNeeded string
	if !slices.ContainsFunc(steps, func(s planStep) bool { return s.State != "stuck" }) { // moves may yet free the space
		spaceNeeded = status.SpaceNeeded()
	}
	if env.Out.WantsJSON() {
		return len(steps) + splits, env.Out.JSON(output.Object{{"steps", steps}, {"waits", waits}, {"space_needed", spaceNeeded}, {"shard_changes", changes}})
	}
	if spaceNeeded != "" {
		env.Out.Note("warning: %s", spaceNeeded)
	}
	if waits != "" {
		env.Out.Note("%s", waits)
	}
	for _, change := range changes {
		env.Out.Note("%s", change)
	}
	if len(steps) == 0 && splits > 0 {
		return splits, nil
	}
	if len(steps) == 0 {
		return 0, env.Out.Println("nothing has to move")
	}
	return len(steps), printPlan(env.Out, steps)
}

// askPlan returns the steps, the one under way first, and the response that they came from.
func askPlan(ctx context.Context, env *cmdenv.Env) (steps []planStep, plan *adminv1.PlacementPlanResponse, err error) {
	plan, err = admin.Call(ctx, env.SystemLeader(env.Timeout), admin.Conn.PlacementPlan, &adminv1.PlacementPlanRequest{})
	if err != nil {
		return nil, nil, err
	}
	called, err := nodeNames(ctx, env.Cluster)
	if err != nil {
		return nil, nil, err
	}
	steps = []planStep{}
	add := func(state string, told ...*adminv1.PlacementStep) {
		for _, s := range told {
			step := planStep{Shard: s.GetShard(), From: called(s.GetFromNode()), To: called(s.GetToNode()), Reason: s.GetReason(), State: state}
			step.measure(s.GetSentBytes(), s.GetTotalBytes(), time.Duration(s.GetElapsedUs())*time.Microsecond)
			steps = append(steps, step)
		}
	}
	if len(plan.GetMoving()) == 0 && plan.GetRunning() != nil { // a node of an older build
		add("running", plan.GetRunning())
	}
	add("running", plan.GetMoving()...)
	add("next", plan.GetNext()...)
	add("stuck", plan.GetStuck()...)
	return steps, plan, nil
}

func printPlan(out *output.Printer, steps []planStep) error {
	var rows []string
	for _, s := range steps {
		to, why := s.To, events.MoveReason(s.Reason)
		switch {
		case s.State == "stuck" && s.Reason != admin.LostQuorum && s.Reason != admin.LostReplicas:
			to = "no node can take it"
		case s.Reason == "finish" && s.To == "":
			why = "the shard does not need this replica"
		}
		rows = append(rows, output.Fields(s.Shard, cmp.Or(s.From, "-"), cmp.Or(to, "-"), s.State, why, s.progress()))
	}
	return out.Table("SHARD\tFROM\tTO\tSTATE\tWHY\tSENT", rows)
}

// nodeNames returns what nodes are called by their ids; one that has left is its short id.
func nodeNames(ctx context.Context, cluster *admin.Cluster) (func(id string) string, error) {
	status, err := cluster.Status(ctx)
	if err != nil {
		return nil, fmt.Errorf("look up node names: %w", err)
	}
	names := map[string]string{}
	for _, n := range status.Nodes {
		names[n.ID] = n.Label()
	}
	return func(id string) string { return cmp.Or(names[id], shardmap.NodeID(id).Short()) }, nil
}
