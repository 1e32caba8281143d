package cli

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/health"
)

func (a *app) removeNodeCommand() *cobra.Command {
	return &cobra.Command{
		Use:        "remove NODE",
		SuggestFor: []string{"forget", "delete"},
		Short:      "Take a node that holds no replicas out of the cluster, for good",
		Long: `Take a node out of the cluster for good, by name, id or address: one that is gone, or that is to
be stopped. It must hold no replicas any more; kvctl node drain gives them to others.
It never comes back under its id; with an empty data directory it may join as a new node.
If the context in use lists its address, the remaining nodes replace it there.

Prints a line; -o json prints removed with name and id. Exit code 3 means that there is no such
node, 4 that it still holds replicas.`,
		Example:     "  kvctl node drain n1 && kvctl node remove n1",
		Args:        arguments("NODE"),
		Annotations: map[string]string{needsTarget: ""},
		RunE: func(cmd *cobra.Command, args []string) error {
			node, err := a.findClusterNode(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			return a.removeNode(cmd.Context(), node)
		},
	}
}

// removeTimeout is how long a removal may wait for a move that is under way, unless --timeout
// says otherwise.
const removeTimeout = 2 * time.Minute

func (a *app) removeNode(ctx context.Context, node health.Node) error {
	err := a.askSystemLeader(ctx, a.timeoutOr(removeTimeout), asking(adminv1.AdminClient.RemoveNode, &adminv1.RemoveNodeRequest{Node: node.ID}, nil))
	var status *health.Report
	if err == nil {
		status, err = a.awaitGone(ctx, node.ID)
	}
	if err != nil {
		return fmt.Errorf("remove %s: %w", node.Label(), err)
	}
	a.replaceEndpoint(node, status)
	return a.printNodeDone("removed", node, " is removed from the cluster")
}

// awaitGone waits until the node that is asked for the status knows that another one was
// removed, or has had the time for it.
func (a *app) awaitGone(ctx context.Context, id string) (*health.Report, error) {
	return a.awaitStatus(ctx, func(s *health.Report) bool {
		return !slices.ContainsFunc(s.Nodes, func(n health.Node) bool { return n.ID == id })
	})
}
