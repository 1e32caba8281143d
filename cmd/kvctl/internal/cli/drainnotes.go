package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/shardmap"
)

// stuckInterval is how often a drain asks whether its moves are stuck.
const stuckInterval = time.Second

// whyStuck explains why the plan cannot move a node's replicas. It returns "" if it can, or if the
// plan is unavailable; the drain then asks again.
func whyStuck(ctx context.Context, env *cmdenv.Env, status *health.Report, node health.Node) string {
	plan, err := admin.Call(ctx, env.SystemLeader(admin.ProbeTimeout), admin.Conn.PlacementPlan, &adminv1.PlacementPlanRequest{})
	if err != nil {
		return ""
	}
	var stuck []string
	for _, step := range plan.GetStuck() {
		shard := status.Shard(step.GetShard())
		if shard != nil && slices.ContainsFunc(shard.Replicas, func(r health.Replica) bool { return r.NodeID == node.ID }) {
			stuck = append(stuck, fmt.Sprint(shard.ID))
		}
	}
	if len(stuck) == 0 {
		return ""
	}
	why := "no node can take a replica of shard " + strings.Join(stuck, ", ")
	if !status.Healthy {
		why += " (" + status.Summary() + ")"
	}
	for _, other := range status.Nodes {
		if other.Cordoned() && other.ID != node.ID {
			why += " (" + other.Label() + " receives none until kvctl node uncordon)"
		}
	}
	return why + ": repair or add a node, or run kvctl node drain --cancel " + shardmap.NodeID(node.ID).Short()
}

// noteZoneRisks warns of the zones whose failure would stop shards.
func noteZoneRisks(out *output.Printer, status *health.Report) {
	risks := slices.DeleteFunc(slices.Clone(status.Warnings), func(p health.Problem) bool { return p.Code != health.ZoneQuorum })
	for _, line := range output.WarningLines(risks) {
		out.Note("%s", line)
	}
}
