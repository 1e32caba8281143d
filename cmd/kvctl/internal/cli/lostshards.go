package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// What a shard has lost. These are also reasons in the output of kvctl cluster plan.
const (
	lostQuorum   = "no_quorum"
	lostReplicas = "no_replicas"
)

func isRunning(r health.Replica) bool { return r.State != "" && r.State != health.StateQuarantined }

// lossOf returns what a shard has lost, or "" if it has a leader or can elect one.
func lossOf(s health.Shard) string {
	voters, running := 0, 0
	for _, r := range s.Replicas {
		if r.Role == shardmap.Voter.String() {
			voters++
			if isRunning(r) {
				running++
			}
		}
	}
	switch {
	case s.Leader != nil || running > voters/2:
		return ""
	case slices.ContainsFunc(s.Replicas, isRunning):
		return lostQuorum
	}
	return lostReplicas
}

// lossError says what to do about a shard that cannot elect a leader. It is nil for other shards.
func lossError(s health.Shard) error {
	unavailable := func(problem string) error {
		return &commandError{code: exitUnavailable, err: fmt.Errorf("shard %d %s %[1]d", s.ID, problem), hint: "docs/operate/repair.md describes the procedure"}
	}
	switch lossOf(s) {
	case lostQuorum:
		return unavailable("has lost its quorum: restart its nodes, or run kvctl shard recover")
	case lostReplicas:
		return unavailable("has no running replica: restart one of its nodes, or run kvctl shard recreate")
	}
	return nil
}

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
	if err := lossError(*status.Shard(uint64(shardmap.SystemShard))); err != nil {
		return fmt.Errorf("this command needs the system shard, and %w", err)
	}
	return nil
}

// explainSystemLoss says why a wait for the leader of the system shard has timed out, if more time
// cannot help. system may be nil. The exit code remains that of a timeout.
func explainSystemLoss(err error, system *health.Shard) error {
	if system == nil || lossOf(*system) == "" || exitCode(context.Background(), err) != exitTimeout {
		return err
	}
	return &commandError{code: exitTimeout, hint: "docs/operate/repair.md describes the procedure",
		err: &retold{fmt.Sprintf("this command needs the system shard, and %v", lossError(*system)), err}}
}

// needReplaceable fails if a replica on a node cannot be replaced, because its shard has no quorum.
func needReplaceable(ctx context.Context, cluster *admin.Cluster, node health.Node) error {
	status, err := cluster.Status(ctx)
	if err != nil {
		return err
	}
	for _, s := range status.Shards {
		if slices.ContainsFunc(s.Replicas, func(r health.Replica) bool { return r.NodeID == node.ID }) {
			err = errors.Join(err, lossError(s))
		}
	}
	if err != nil {
		return &commandError{code: exitUnavailable, err: fmt.Errorf("%s cannot be replaced yet: %w", node.Label(), err),
			hint: "its other replicas are being replaced; retry when these shards have leaders (docs/operate/repair.md)"}
	}
	return nil
}

// lostSteps returns a stuck step for each shard that the controller cannot repair.
func lostSteps(status *health.Report) (steps []planStep) {
	for _, s := range status.Shards {
		if loss := lossOf(s); loss != "" {
			steps = append(steps, planStep{Shard: s.ID, Reason: loss, State: "stuck"})
		}
	}
	return steps
}
