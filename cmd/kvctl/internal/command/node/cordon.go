package node

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/clusterops"
	"github.com/ringfort/ringfort/internal/clock"
)

// cordonWait is how long kvctl waits for a cordoned node to become safe to stop. It covers the pause
// after a failed leadership transfer.
const cordonWait = time.Minute

// cordonQuiet is how long that wait goes on before kvctl explains it.
const cordonQuiet = time.Second

// cordonResult is what -o json prints.
type cordonResult struct {
	health.NodeRef
	Until time.Time `json:"cordoned_until"`
	Safe  bool      `json:"safe_to_stop"`
	Risk  string    `json:"reason,omitempty"`
}

func cordonNodeCommand(env *cmdenv.Env) *cobra.Command {
	var length time.Duration
	var force bool
	cmd := &cobra.Command{
		Use:        "cordon NODE",
		SuggestFor: []string{"maintenance", "pause"},
		Short:      "Prepare a node to be stopped for a limited time",
		Long: `Move all leaderships off a node, place no new replicas on it, and do not replace its replicas while
it is down. The node keeps its data and continues to vote. The cordon survives restarts, and ends
after --for or with kvctl node uncordon. Repeat the command to set a new duration, also while the
node is down.

The command waits up to a minute, or --timeout, until the node is safe to stop: it leads no shard,
and each of its shards has a quorum of current replicas on nodes that are not cordoned.

-o json prints name, id, address, cordoned_until, safe_to_stop and, if that is false, reason.

Stop the node only after exit code 0. Exit code 5 means that it is not safe to stop; a cordon that
was stored stays in force. Exit code 4 means that nothing was changed, because other nodes of its
shards are already cordoned.`,
		Example:           "  kvctl node cordon n2 --for 1h && ssh n2 sudo reboot",
		Args:              cmdline.Arguments("NODE"),
		ValidArgsFunction: completeClusterNodes(env),
		RunE: func(cmd *cobra.Command, args []string) error {
			if length <= 0 {
				return exit.Usagef("kvctl node uncordon ends a cordon", "--for must be positive, not %v", length)
			}
			node, err := findClusterNode(cmd.Context(), env.Cluster, args[0])
			if err != nil {
				return err
			}
			request := &adminv1.CordonNodeRequest{Node: node.ID, DurationUs: uint64(length.Microseconds()), Force: force}
			done, err := admin.Call(cmd.Context(), env.SystemLeader(env.Timeout), admin.Conn.CordonNode, request)
			if err != nil {
				return fmt.Errorf("cordon %s: %w", node.Label(), err)
			}
			result := cordonResult{NodeRef: node.NodeRef, Until: time.UnixMicro(int64(done.GetUntilUs())).UTC()}
			result.Risk = awaitSafeToStop(cmd.Context(), env, node, env.LongTimeoutOr(cmd, cordonWait))
			result.Safe = result.Risk == ""
			return printCordon(env.Out, result, node.Reachable)
		},
	}
	cmdline.DurationVar(cmd.Flags(), &length, "for", time.Hour, "how long the cordon lasts, at most 168h")
	cmd.Flags().BoolVar(&force, "force", false, "cordon the node even if a shard has no quorum without the cordoned nodes")
	return cmd
}

// awaitSafeToStop returns "" as soon as a cordoned node can be stopped, or else the last reason why not.
func awaitSafeToStop(ctx context.Context, env *cmdenv.Env, node health.Node, limit time.Duration) (risk string) {
	for began, told := time.Now(), ""; ; {
		if risk = stopRisk(ctx, env.Cluster, node.ID); risk == "" || time.Since(began) >= limit {
			return risk
		}
		if risk != told && time.Since(began) >= cordonQuiet {
			env.Out.Note("waiting for %s: %s", node.Label(), risk)
			told = risk
		}
		if clock.Sleep(ctx, 2*clusterops.SettlePause) != nil {
			return risk
		}
	}
}

func stopRisk(ctx context.Context, cluster *admin.Cluster, id string) string {
	status, err := cluster.Status(ctx)
	if err != nil {
		return "the status of the cluster is unknown: " + err.Error()
	}
	if node, err := clusterops.FindNode(status.Nodes, id); err != nil || !node.Cordoned() {
		return "its cordon has ended, or has not reached the queried node"
	}
	return status.StopRisk(id)
}

func printCordon(out *output.Printer, r cordonResult, reachable bool) error {
	text := fmt.Sprintf("%s is cordoned until %s", r.Label(), r.Until.Format(time.RFC3339))
	switch {
	case !reachable:
		text += "; it is unreachable"
	case r.Safe:
		text += "; it leads no shard and is safe to stop"
	}
	if err := out.Result(r, text); err != nil || r.Safe {
		return err
	}
	return &exit.Error{Code: exit.Unavailable, Err: fmt.Errorf("%s is not safe to stop: %s", r.Label(), r.Risk),
		Hint: "check kvctl cluster status and repeat this command, or end the cordon with kvctl node uncordon (docs/operate/maintenance.md)"}
}

func uncordonNodeCommand(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "uncordon NODE",
		Short: "End the cordon of a node",
		Long: `End the cordon of a node, so that it can lead shards and receive replicas again. Unless balancing is
off, leaderships return within about a minute. It is not an error if the node is not cordoned.

Start the node first. If it has been unreachable for longer than --repair-after, the cluster begins
to replace its replicas as soon as the cordon ends.

-o json prints name, id and was_cordoned.`,
		Example:           "  kvctl node ready n2 --caught-up && kvctl node uncordon n2",
		Args:              cmdline.Arguments("NODE"),
		ValidArgsFunction: completeClusterNodes(env),
		RunE: func(cmd *cobra.Command, args []string) error {
			node, err := findClusterNode(cmd.Context(), env.Cluster, args[0])
			if err != nil {
				return err
			}
			request := &adminv1.UncordonNodeRequest{Node: node.ID}
			done, err := admin.Call(cmd.Context(), env.SystemLeader(env.Timeout), admin.Conn.UncordonNode, request)
			if err != nil {
				return fmt.Errorf("uncordon %s: %w", node.Label(), err)
			}
			text := " is no longer cordoned"
			if !done.GetWasCordoned() {
				text = " was not cordoned"
			} else if !node.Reachable {
				env.Out.Note("warning: %s is unreachable, so its replicas may now be replaced; kvctl cluster plan shows when", node.Label())
			}
			return env.Out.Result(output.Object{{"name", node.Name}, {"id", node.ID}, {"was_cordoned", done.GetWasCordoned()}}, node.Label()+text)
		},
	}
}
