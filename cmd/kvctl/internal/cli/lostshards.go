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
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// formedStatus returns the status of a cluster that has been formed.
func formedStatus(ctx context.Context, cluster *admin.Cluster) (*health.Report, error) {
	status, err := cluster.Status(ctx)
	if err == nil && status.Shard(uint64(shardmap.SystemShard)) == nil {
		err = kverr.New(kverr.NotInitialized, "the node has no shard map: use another endpoint, or form a cluster with kvctl cluster init")
	}
	return status, err
}

// needSystemQuorum fails if the system shard cannot elect a leader.
func needSystemQuorum(ctx context.Context, cluster *admin.Cluster) error {
	status, err := formedStatus(ctx, cluster)
	if err != nil {
		return err
	}
	if err := advice.LossError(*status.Shard(uint64(shardmap.SystemShard))); err != nil {
		return fmt.Errorf("this command needs the system shard, and %w", err)
	}
	return nil
}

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
func lostSteps(status *health.Report) (steps []planStep) {
	for _, s := range status.Shards {
		if loss := admin.LossOf(s); loss != "" {
			steps = append(steps, planStep{Shard: s.ID, Reason: loss, State: "stuck"})
		}
	}
	return steps
}
