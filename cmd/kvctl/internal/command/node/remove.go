package node

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/cluster/views"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/config"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/clusterops"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/contextfile"
)

func removeNodeCommand(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use:        "remove NODE",
		SuggestFor: []string{"forget", "delete"},
		Short:      "Permanently remove a drained node from the cluster",
		Long: `Permanently remove a node from the cluster, by name, id or address. The node may be down or still
running, but it must hold no replicas; move them first with kvctl node drain.

A removed node can never rejoin with the same id. With an empty data directory, it can join as a
new node. If the context in use lists the node's address, kvctl replaces it with the addresses of
the remaining nodes.

-o json prints removed, with name and id. Exit code 3 means that the node does not exist, and 4
that it still holds replicas, has set some aside (see kvctl shard set-aside), or still runs some
while it is cut off from the cluster.`,
		Example: "  kvctl node drain n1 && kvctl node remove n1",
		Args:    cmdline.Arguments("NODE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			node, err := findClusterNode(cmd.Context(), env.Cluster, args[0])
			if err != nil {
				return err
			}
			return removeNode(cmd.Context(), env, node)
		},
	}
}

func removeNode(ctx context.Context, env *cmdenv.Env, node health.Node) error {
	leader := env.Cluster.Guard(env.SystemLeader(env.TimeoutOr(clusterops.RemoveTimeout)), views.Drained(node.ID))
	_, err := admin.Call(ctx, leader, admin.Conn.RemoveNode, &adminv1.RemoveNodeRequest{Node: node.ID})
	var status *health.Report
	if err == nil {
		status, err = awaitGone(ctx, env, node.ID)
	}
	if err != nil {
		return fmt.Errorf("remove %s: %w", node.Label(), err)
	}
	replaceEndpoint(env, node, status)
	return printNodeDone(env.Out, "removed", node, " is removed from the cluster")
}

// awaitGone waits until the node that is asked for the status knows that another one was
// removed, or has had the time for it.
func awaitGone(ctx context.Context, env *cmdenv.Env, id string) (*health.Report, error) {
	return clusterops.AwaitStatus(ctx, env, func(s *health.Report) bool {
		return !slices.ContainsFunc(s.Nodes, func(n health.Node) bool { return n.ID == id })
	})
}

// replaceEndpoint keeps the context usable after a node is removed, by replacing its address with
// those of the remaining nodes. Where kvctl cannot do that, it warns.
func replaceEndpoint(env *cmdenv.Env, removed health.Node, status *health.Report) {
	if env.Cluster.Target.LocalDir != "" {
		return // kvctl local maintains its context
	}
	var remaining []string
	for _, n := range status.Nodes {
		if n.ID != removed.ID && n.Serving() {
			remaining = append(remaining, n.Address)
		}
	}
	remains := func(address string) bool { return slices.Contains(remaining, address) }
	if len(remaining) == 0 || remains(removed.Address) {
		return
	}
	listed, name := slices.Contains(env.Cluster.Target.Endpoints, removed.Address), env.Cluster.Target.Context
	switch {
	case listed && name != "":
		changed, _ := contextfile.Change(env, func(file *config.File) bool {
			c, found := file.Contexts[name]
			if found {
				others := slices.DeleteFunc(slices.Clone(env.Cluster.Target.Endpoints), func(e string) bool { return e == removed.Address || remains(e) })
				c.Endpoints = slices.Concat(remaining, others)
				contextfile.Set(file, name, c)
			}
			return found
		})
		if changed {
			env.Out.Note("context %q now lists the remaining nodes instead of %s", name, removed.Address)
		}
	case listed || !slices.ContainsFunc(env.Cluster.Target.Endpoints, remains): // an endpoint may be an alias
		env.Out.Note("warning: the endpoints from %s may lead to the removed node; the remaining nodes are %s",
			env.Cluster.Target.From, strings.Join(remaining, ","))
	}
}
