package node

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/clusterops"
)

// Command returns kvctl node.
func Command(env *cmdenv.Env) *cobra.Command {
	return cmdline.Parent(&cobra.Command{Use: "node", Short: "Inspect, maintain, drain, remove or replace a node"},
		nodeStatusCommand(env), nodeReadyCommand(env), nodeLogLevelCommand(env), cordonNodeCommand(env), uncordonNodeCommand(env), compactNodeCommand(env),
		drainNodeCommand(env), removeNodeCommand(env), replaceNodeCommand(env))
}

func findClusterNode(ctx context.Context, cluster *admin.Cluster, named string) (health.Node, error) {
	status, err := cluster.Status(ctx)
	if err != nil {
		return health.Node{}, err
	}
	return clusterops.FindNode(status.Nodes, named)
}

// namedNode leads to the node of this name, id or address, and stores which one that is. The action
// must be safe to repeat, because its outcome is never reported as unknown.
func namedNode(cluster *admin.Cluster, named string, node *health.Node) admin.Route {
	return func(ctx context.Context, do admin.Action) (err error) {
		*node, err = findClusterNode(ctx, cluster, named)
		if err != nil {
			return err
		}
		err = cluster.Node(node.Address, wire.Unsent)(ctx, do)
		if admin.Reached(err) {
			return err
		}
		// The cluster is running, since another node has listed this one.
		err = fmt.Errorf("node %s is unreachable: %w", node.Name, err)
		return &exit.Error{Code: exit.Code(ctx, err), Err: err,
			Hint: fmt.Sprintf("check that %s is running and reachable from this machine; kvctl cluster nodes shows whether other nodes can reach it", node.Name)}
	}
}

// completeClusterNodes offers the names of the cluster's nodes.
func completeClusterNodes(env *cmdenv.Env) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
		if len(args) > 0 || env.Prepare(cmd, args) != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		ctx, cancel := context.WithTimeout(cmd.Context(), admin.ProbeTimeout)
		defer cancel()
		status, err := env.Cluster.StatusUnless(ctx, func(*health.Report) bool { return true })
		if err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return output.Strings(status.Nodes, admin.NodeName), cobra.ShellCompDirectiveNoFileComp
	}
}
