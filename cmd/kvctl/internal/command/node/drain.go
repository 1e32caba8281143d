package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/cluster/views"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/advice"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/clusterops"
	"github.com/ringfort/ringfort/internal/kverr"
)

func drainNodeCommand(env *cmdenv.Env) *cobra.Command {
	var cancelled bool
	cmd := &cobra.Command{
		Use:        "drain NODE",
		SuggestFor: []string{"decommission", "evacuate"},
		Short:      "Move all replicas off a node",
		Long: `Move all replicas off a node, several at once, and place no new replicas on it. The cluster keeps
serving. The command waits until the node is empty; if it is interrupted, the drain continues in
the background. You can then stop the node and remove it with kvctl node remove. If the node will
return with its data, use kvctl node cordon instead.

The command prints the reason if no node can take a replica. It warns if, afterwards, the loss of
one zone would leave shards without quorum.

Exit code 4 means that too few nodes would remain for the replication factor.`,
		Example: `  kvctl node drain n1 && kvctl node remove n1
  kvctl node drain n1 --cancel`,
		Args:              cmdline.Arguments("NODE"),
		ValidArgsFunction: completeClusterNodes(env),
		RunE: func(cmd *cobra.Command, args []string) error {
			node, err := findClusterNode(cmd.Context(), env.Cluster, args[0])
			if err != nil {
				return err
			}
			if err := clusterops.MarkDraining(cmd.Context(), env, node, cancelled); err != nil {
				return err
			}
			said, key := " holds no replicas", "drained"
			if cancelled {
				said, key = " can hold replicas again", "undrained"
			} else if err := clusterops.WhileMoving(env, cmd, func(limit time.Duration) error { return clusterops.AwaitEmpty(cmd.Context(), env, node, limit) }); err != nil {
				return err
			}
			return printNodeDone(env.Out, key, node, said)
		},
	}
	cmd.Flags().BoolVar(&cancelled, "cancel", false, "cancel the drain and allow replicas on the node again")
	return cmd
}

func replaceNodeCommand(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use:        "replace NODE",
		SuggestFor: []string{"repair", "rebuild"},
		Short:      "Replace a dead node's replicas and remove it from the cluster",
		Long: `Declare a node permanently lost, without waiting for the cluster to do so automatically after
kvnode's --repair-after. Its replicas are rebuilt on other nodes from the surviving copies, and
the node is removed from the cluster. For a node that is still reachable, use kvctl node drain.

Exit code 4 means that the node responds to kvctl or to any other node, that it is cordoned, or that
too few nodes remain. Exit code 5 means that one of its shards has no quorum and needs kvctl shard
recover or kvctl shard recreate first.`,
		Example:           "  kvctl node replace n3",
		Args:              cmdline.Arguments("NODE"),
		ValidArgsFunction: completeClusterNodes(env),
		RunE: func(cmd *cobra.Command, args []string) error {
			status, err := env.Cluster.Status(cmd.Context())
			if err != nil {
				return err
			}
			node, err := clusterops.FindNode(status.Nodes, args[0])
			if err != nil {
				return err
			}
			if status.Disconnected()[node.ID] {
				return kverr.New(kverr.Conflict, "%s is running, but has broken links to other nodes, so nothing was changed: "+
					"repair the links first, which loses no data; kvctl cluster status shows them", node.Label())
			}
			const advice = "use kvctl node drain to move its replicas"
			if node.Reachable {
				return kverr.New(kverr.Conflict, "%s is still reachable: %s", node.Label(), advice)
			}
			if node.Cordoned() {
				return kverr.New(kverr.Conflict, "%s is cordoned for maintenance and is expected to return: if it is permanently lost, run kvctl node uncordon first", node.Label())
			}
			if err := clusterops.NeedSystemQuorum(cmd.Context(), env.Cluster); err != nil {
				return err
			}
			leader := env.Cluster.Guard(env.SystemLeader(env.Timeout), views.Stopped(advice, node.ID))
			if _, err := admin.Call(cmd.Context(), leader, admin.Conn.DrainNode, &adminv1.DrainNodeRequest{Node: node.ID}); err != nil {
				return fmt.Errorf("replace %s: %w", node.Label(), err)
			}
			if err := needReplaceable(cmd.Context(), env.Cluster, node); err != nil {
				return err
			}
			if err := clusterops.WhileMoving(env, cmd, func(limit time.Duration) error { return clusterops.AwaitEmpty(cmd.Context(), env, node, limit) }); err != nil {
				return err
			}
			return removeNode(cmd.Context(), env, node)
		},
	}
}

func printNodeDone(out *output.Printer, key string, node health.Node, said string) error {
	return out.Result(output.Object{{key, output.Object{{"name", node.Name}, {"id", node.ID}}}}, node.Label()+said)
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
