package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/cluster/views"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/clusterops"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
)

const (
	// scaleTimeout is how long nodes may take to start or stop, unless --timeout says otherwise.
	scaleTimeout = 10 * time.Minute
	scalePause   = 500 * time.Millisecond
)

// nodeSet is the wanted state of nodes that are numbered from 0, like the pods of a StatefulSet.
type nodeSet struct {
	prefix string
	count  int
}

func (s nodeSet) name(number int) string { return s.prefix + strconv.Itoa(number) }

// divide returns the nodes that stay in the set and those that leave it. It ignores other names.
func (s nodeSet) divide(nodes []health.Node) (staying, leaving []health.Node) {
	for _, node := range nodes {
		switch number, err := strconv.Atoi(strings.TrimPrefix(node.Name, s.prefix)); {
		case err != nil || number < 0 || node.Name != s.name(number):
		case number < s.count:
			staying = append(staying, node)
		default:
			leaving = append(leaving, node)
		}
	}
	return staying, leaving
}

func clusterScaleCommand(env *cmdenv.Env) *cobra.Command {
	var allowFewerZones bool
	drain := func(cmd *cobra.Command, set nodeSet) error { return prepareScale(env, cmd, set, allowFewerZones) }
	prepare := scaleStep(drain, &cobra.Command{
		Use:   "prepare COUNT --prefix PREFIX",
		Short: "Drain the numbered nodes that are about to be stopped",
		Long: `Prepare to run COUNT nodes whose names are PREFIX and a number from 0, like the pods of a Kubernetes
StatefulSet. The command drains those with the number COUNT or higher, and waits until they are
empty. If there are any, it first cancels the drains of the lower numbers. Nodes with other names
are not affected. Afterwards, stop or start the nodes and run kvctl cluster scale finish.

-o json prints drained, a list of names. Exit code 3 means that no node has such a name, and 4 that
too few nodes or zones would remain for the replication factor.`,
		Example: "  kvctl cluster scale prepare 3 --prefix ringfort-",
	})
	prepare.Flags().BoolVar(&allowFewerZones, "allow-fewer-zones", false, "drain even if each shard's replicas would then span fewer zones")
	remove := func(cmd *cobra.Command, set nodeSet) error { return finishScale(env, cmd, set) }
	finish := scaleStep(remove, &cobra.Command{
		Use:   "finish COUNT --prefix PREFIX",
		Short: "Remove the stopped numbered nodes, and put the others into service",
		Long: `Wait until the nodes numbered below COUNT have joined, and cancel their drains. Then wait until the
higher numbers have stopped, and remove them from the cluster. Unlike after kvctl node remove, they
can rejoin with their data directories when you scale up again. The command waits for up to ten
minutes, and is safe to repeat. With the previous COUNT, it undoes kvctl cluster scale prepare.

-o json prints removed, a list of names. Exit code 4 means that a node to be removed still holds
replicas.`,
		Example: "  kvctl cluster scale finish 3 --prefix ringfort-",
	})
	return cmdline.Parent(&cobra.Command{Use: "scale", Short: "Resize a set of numbered nodes, such as a StatefulSet"}, prepare, finish)
}

// scaleStep adds the arguments that both steps take.
func scaleStep(run func(*cobra.Command, nodeSet) error, cmd *cobra.Command) *cobra.Command {
	prefix := cmd.Flags().String("prefix", "", "the part of the nodes' names before their numbers")
	cmd.Args = cmdline.Arguments("COUNT")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		count, err := strconv.Atoi(args[0])
		if err != nil || count < 1 {
			return exit.Usagef("", "COUNT: %q is not a positive number", args[0])
		}
		if *prefix == "" {
			return exit.Usagef("for nodes named ringfort-0, ringfort-1 and so on, pass --prefix ringfort-", "--prefix is required")
		}
		return run(cmd, nodeSet{*prefix, count})
	}
	return cmd
}

func prepareScale(env *cmdenv.Env, cmd *cobra.Command, set nodeSet, allowFewerZones bool) error {
	ctx := cmd.Context()
	status, err := env.Cluster.Status(ctx)
	if err != nil {
		return err
	}
	staying, leaving := set.divide(status.Nodes)
	switch remaining := len(status.Nodes) - len(leaving); {
	case len(status.Shards) == 0:
		return kverr.New(kverr.Unavailable, "no endpoint belongs to a formed cluster, so the nodes to drain are unknown")
	case len(staying)+len(leaving) == 0:
		return &exit.Error{Code: exit.NotFound, Hint: "correct --prefix",
			Err: fmt.Errorf("no node has a name like %s; the nodes are %s", set.name(0), strings.Join(output.Strings(status.Nodes, admin.NodeName), ", "))}
	case len(leaving) == 0:
		return printScaled(env.Out, "drained", nil)
	case remaining < int(status.Factor):
		return kverr.New(kverr.Conflict, "the replication factor is %d, but the number of nodes would drop to %d, so nothing was changed: "+
			"keep more nodes, or lower the factor with kvctl cluster replication-factor", status.Factor, remaining)
	}
	if left := zonesWithout(status.Nodes, leaving); !allowFewerZones && left < min(int(status.Factor), zonesWithout(status.Nodes, nil)) {
		return kverr.New(kverr.Conflict, "the replication factor is %d, but the number of zones would drop to %d, so nothing was changed: "+
			"keep more nodes, or pass --allow-fewer-zones to accept that the loss of one zone may stop shards", status.Factor, left)
	}
	if _, err := setDraining(ctx, env, staying, false); err != nil {
		return err
	}
	// All are marked before the wait, so that no replica moves from one of them to another.
	if _, err := setDraining(ctx, env, leaving, true); err != nil {
		return err
	}
	for _, node := range leaving {
		if err := clusterops.WhileMoving(env, cmd, func(limit time.Duration) error { return clusterops.AwaitEmpty(ctx, env, node, limit) }); err != nil {
			return err
		}
	}
	return printScaled(env.Out, "drained", leaving)
}

// zonesWithout counts the zones of the nodes that are not leaving.
func zonesWithout(nodes, leaving []health.Node) int {
	zones := map[string]bool{}
	for _, node := range nodes {
		if node.Zone != "" && !slices.ContainsFunc(leaving, func(n health.Node) bool { return n.ID == node.ID }) {
			zones[node.Zone] = true
		}
	}
	return len(zones)
}

// setDraining marks or unmarks those of the nodes that are members, and returns them. The status also
// lists nodes that only gossip knows.
func setDraining(ctx context.Context, env *cmdenv.Env, nodes []health.Node, draining bool) (members []health.Node, err error) {
	for _, node := range nodes {
		if err := clusterops.MarkDraining(ctx, env, node, !draining); err == nil {
			members = append(members, node)
		} else if !errors.Is(err, kverr.Invalid) {
			return nil, err
		}
	}
	return members, nil
}

func finishScale(env *cmdenv.Env, cmd *cobra.Command, set nodeSet) error {
	ctx, cancel := context.WithTimeout(cmd.Context(), env.LongTimeoutOr(cmd, scaleTimeout))
	defer cancel()
	for told := ""; ; {
		removed, err := tryFinishScale(ctx, env, set)
		if err == nil {
			return printScaled(env.Out, "removed", removed)
		}
		if exit.Code(ctx, err) != exit.Unavailable {
			return err
		}
		if now := err.Error(); now != told {
			env.Out.Note("waiting: %s", now)
			told = now
		}
		if clock.Sleep(ctx, scalePause) != nil {
			return err
		}
	}
}

// tryFinishScale fails with kind Unavailable while nodes have yet to start or stop.
func tryFinishScale(ctx context.Context, env *cmdenv.Env, set nodeSet) (removed []health.Node, err error) {
	status, err := env.Cluster.Status(ctx)
	if err != nil {
		return nil, err
	}
	if len(status.Shards) == 0 {
		return nil, kverr.New(kverr.Unavailable, "the cluster is not formed yet")
	}
	staying, leaving := set.divide(status.Nodes)
	if err := set.checkJoined(staying); err != nil {
		return nil, err
	}
	for _, node := range leaving {
		if admin.ReplicasOn(status, node) > 0 {
			return nil, kverr.New(kverr.Conflict, "%s still holds replicas: keep its data, start it if it is stopped, and run kvctl cluster scale prepare", node.Label())
		}
		if node.Reachable {
			return nil, kverr.New(kverr.Unavailable, "%s has not stopped yet", node.Label())
		}
	}
	members, err := setDraining(ctx, env, staying, false)
	if err != nil {
		return nil, err
	}
	if err := set.checkJoined(members); err != nil {
		return nil, err
	}
	for _, node := range leaving {
		onLeader := env.Cluster.Guard(env.SystemLeader(clusterops.RemoveTimeout), views.Drained(node.ID))
		err := onLeader(ctx, removeUntilRestart(node.ID))
		if err != nil {
			return nil, fmt.Errorf("remove %s: %w", node.Label(), err)
		}
	}
	return leaving, nil
}

// checkJoined fails unless nodes has a node for each number of the set.
func (s nodeSet) checkJoined(nodes []health.Node) error {
	names := output.Strings(nodes, admin.NodeName)
	for number := range s.count {
		if !slices.Contains(names, s.name(number)) {
			return kverr.New(kverr.Unavailable, "%s has not joined the cluster yet", s.name(number))
		}
	}
	return nil
}

// removeUntilRestart removes a node in such a way that it can rejoin with its data directory.
func removeUntilRestart(id string) admin.Action {
	return func(ctx context.Context, conn admin.Conn) error {
		_, err := conn.RemoveNode(ctx, &adminv1.RemoveNodeRequest{Node: id, MayReturn: true})
		return err
	}
}

func printScaled(out *output.Printer, done string, nodes []health.Node) error {
	names := output.Strings(nodes, admin.NodeName)
	text := done + " " + strings.Join(names, ", ")
	if len(names) == 0 {
		text = "no node had to be " + done
	}
	return out.Result(output.Object{{done, names}}, text)
}
