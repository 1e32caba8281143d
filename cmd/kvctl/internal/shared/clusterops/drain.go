package clusterops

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
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// RemoveTimeout is how long a removal may wait for a split or merge to end, unless --timeout
// says otherwise.
const RemoveTimeout = 2 * time.Minute

// MarkDraining starts or cancels the drain of a node.
func MarkDraining(ctx context.Context, env *cmdenv.Env, node health.Node, cancelled bool) error {
	request := &adminv1.DrainNodeRequest{Node: node.ID, Cancel: cancelled}
	_, err := admin.Call(ctx, env.SystemLeader(env.Timeout), admin.Conn.DrainNode, request)
	if err != nil {
		return fmt.Errorf("drain %s: %w", node.Label(), err)
	}
	return nil
}

// AwaitEmpty waits until no shard has a replica on a node, and says how many have.
func AwaitEmpty(ctx context.Context, env *cmdenv.Env, node health.Node, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	stuck, checked := "", time.Now()
	for told := 0; ; {
		status, err := env.Cluster.Status(ctx)
		// A node with an empty data directory lists no shards, which says nothing about the drain.
		if err == nil && len(status.Shards) > 0 {
			left := admin.ReplicasOn(status, node)
			if left == 0 {
				noteZoneRisks(env.Out, status)
				return nil
			}
			if left != told {
				env.Out.Note("%s still has replicas of %s", node.Label(), output.ShardCount(left))
				told = left
			}
			if time.Since(checked) >= stuckInterval {
				if why := whyStuck(ctx, env, status, node); why != stuck && ctx.Err() == nil {
					if stuck = why; stuck != "" {
						env.Out.Note("stuck: %s", stuck)
					}
				}
				checked = time.Now()
			}
		}
		if clock.Sleep(ctx, SettlePause) != nil {
			if stuck != "" {
				return kverr.New(kverr.Deadline, "%s still has replicas (%w), because %s", node.Label(), context.Cause(ctx), stuck)
			}
			return kverr.New(kverr.Deadline, "%s still has replicas; the moves continue in the background, and kvctl cluster plan shows their progress: %w", node.Label(), context.Cause(ctx))
		}
	}
}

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
