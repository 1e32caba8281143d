package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/advice"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/clusterops"
)

// needReplaceable fails if a replica on a node cannot be replaced, because its shard has no quorum.
func needReplaceable(ctx context.Context, cluster *admin.Cluster, node health.Node) error {
	status, err := cluster.Status(ctx)
	if err != nil {
		return err
	}
	for _, s := range status.Shards {
		if slices.ContainsFunc(s.Replicas, func(r health.Replica) bool { return r.NodeID == node.ID }) {
			err = errors.Join(err, advice.LossError(s))
		}
	}
	if err != nil {
		return &exit.Error{Code: exit.Unavailable, Err: fmt.Errorf("%s cannot be replaced yet: %w", node.Label(), err),
			Hint: "its other replicas are being replaced; retry when these shards have leaders (docs/operate/repair.md)"}
	}
	return nil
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
