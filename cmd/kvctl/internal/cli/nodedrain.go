package cli

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
)

func (a *app) drainNodeCommand() *cobra.Command {
	var cancelled bool
	cmd := &cobra.Command{
		Use:        "drain NODE",
		SuggestFor: []string{"decommission", "evacuate", "cordon"},
		Short:      "Give a node's replicas to other nodes, and none to it",
		Long: `Give all replicas of a node to other nodes, one after the other, and no new ones to it, while the
cluster goes on serving. Waits until the node holds nothing; interrupted, the cluster goes on by
itself. Then the node can be stopped, and taken out with kvctl node remove.

The command prints the reason if no node can take a replica. It warns if, afterwards, the loss
of one zone would leave shards without quorum.

Exit code 4 means that too few nodes would be left for the replicas of each shard.`,
		Example: `  kvctl node drain n1 && kvctl node remove n1
  kvctl node drain n1 --cancel`,
		Args:              arguments("NODE"),
		ValidArgsFunction: a.completeClusterNodes,
		Annotations:       map[string]string{needsTarget: ""},
		RunE: func(cmd *cobra.Command, args []string) error {
			node, err := a.findClusterNode(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			if err := a.markDraining(cmd.Context(), node, cancelled); err != nil {
				return err
			}
			said, key := " holds no replicas", "drained"
			if cancelled {
				said, key = " may hold replicas again", "undrained"
			} else if err := a.awaitEmpty(cmd.Context(), node, a.longTimeoutOr(cmd, moveTimeout)); err != nil {
				return err
			}
			return a.printNodeDone(key, node, said)
		},
	}
	cmd.Flags().BoolVar(&cancelled, "cancel", false, "let the node hold replicas again")
	return cmd
}

func (a *app) replaceNodeCommand() *cobra.Command {
	return &cobra.Command{
		Use:        "replace NODE",
		SuggestFor: []string{"repair", "rebuild"},
		Short:      "Give up a node that is gone: others get its replicas now",
		Long: `Give up a node that is gone for good, without waiting until the cluster does so by itself
(--repair-after of kvnode): other nodes get its replicas from the copies that are left, and the
node is taken out of the cluster. For a node that answers there is kvctl node drain.

Exit code 4 means that the node answers, or that too few nodes are left. Exit code 5 means that one
of its shards has no quorum, and needs kvctl shard recover or kvctl shard recreate first.`,
		Example:           "  kvctl node replace n3",
		Args:              arguments("NODE"),
		ValidArgsFunction: a.completeClusterNodes,
		Annotations:       map[string]string{needsTarget: ""},
		RunE: func(cmd *cobra.Command, args []string) error {
			node, err := a.findClusterNode(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			if node.Reachable {
				return kverr.New(kverr.Conflict, "%s answers: kvctl node drain gives its replicas away", node.Label())
			}
			if err := a.needSystemQuorum(cmd.Context()); err != nil {
				return err
			}
			if err := a.markDraining(cmd.Context(), node, false); err != nil {
				return err
			}
			if err := a.needReplaceable(cmd.Context(), node); err != nil {
				return err
			}
			if err := a.awaitEmpty(cmd.Context(), node, a.longTimeoutOr(cmd, moveTimeout)); err != nil {
				return err
			}
			return a.removeNode(cmd.Context(), node)
		},
	}
}

func (a *app) findClusterNode(ctx context.Context, named string) (health.Node, error) {
	status, err := a.askStatus(ctx)
	if err != nil {
		return health.Node{}, err
	}
	return findNode(status.Nodes, named)
}

func (a *app) markDraining(ctx context.Context, node health.Node, cancelled bool) error {
	request := &adminv1.DrainNodeRequest{Node: node.ID, Cancel: cancelled}
	err := a.askSystemLeader(ctx, a.settings.Timeout, asking(adminv1.AdminClient.DrainNode, request, nil))
	if err != nil {
		return fmt.Errorf("drain %s: %w", node.Label(), err)
	}
	return nil
}

// awaitEmpty waits until no shard has a replica on a node, and says how many have.
func (a *app) awaitEmpty(ctx context.Context, node health.Node, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	stuck, checked := "", time.Now()
	for told := 0; ; {
		status, err := a.askStatus(ctx)
		if err == nil {
			left := 0
			for _, s := range status.Shards {
				if slices.ContainsFunc(s.Replicas, func(r health.Replica) bool { return r.NodeID == node.ID }) {
					left++
				}
			}
			if left == 0 {
				a.noteZoneRisks(status)
				return nil
			}
			if left != told {
				a.note("%s still has replicas of %s", node.Label(), shardsOf(left))
				told = left
			}
			if time.Since(checked) >= stuckInterval {
				if why := a.whyStuck(ctx, status, node); why != stuck && ctx.Err() == nil {
					if stuck = why; stuck != "" {
						a.note("stuck: %s", stuck)
					}
				}
				checked = time.Now()
			}
		}
		if clock.Sleep(ctx, settlePause) != nil {
			if stuck != "" {
				return kverr.New(kverr.Deadline, "%s still has replicas (%w), because %s", node.Label(), context.Cause(ctx), stuck)
			}
			return kverr.New(kverr.Deadline, "%s still has replicas; the cluster goes on by itself, and kvctl cluster plan shows it: %w", node.Label(), context.Cause(ctx))
		}
	}
}

func shardsOf(n int) string {
	if n == 1 {
		return "1 shard"
	}
	return fmt.Sprintf("%d shards", n)
}

func (a *app) printNodeDone(key string, node health.Node, said string) error {
	return a.answer(object{{key, object{{"name", node.Name}, {"id", node.ID}}}}, node.Label()+said)
}
