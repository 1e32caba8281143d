package node

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/config"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/platform"
)

// phaseServing is what a node says that takes calls.
const phaseServing = "serving"

func nodeReadyCommand(env *cmdenv.Env) *cobra.Command {
	var local, caughtUp bool
	cmd := &cobra.Command{
		Use:   "ready [NAME|ID|ADDRESS]",
		Short: "Check whether a node is ready to serve clients",
		Long: `Check whether a node is ready to serve clients, for use in health checks. The default node is the
first endpoint that responds. Exit code 5 means that the node is not ready, which includes a node
that has not joined a cluster.

With --local, kvctl queries /readyz on the admin listener of the node on this machine, which needs
no credentials. The address is ` + envAdminListen + `, or ` + defaultAdminListen + ` if neither that
variable nor ` + config.EnvEndpoints + ` is set. If there is no admin listener, kvctl queries the
endpoints.

A node serves clients while its replicas are still catching up after a restart. With --caught-up,
it is ready only when they have caught up, so that the next node of a rolling restart may stop.
Together with --local, this queries /shards. Do not use it in a check that restarts the node.`,
		Example:           "  kvctl node ready\n  until kvctl node ready --local --caught-up; do sleep 1; done",
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: completeClusterNodes(env),
		RunE: func(cmd *cobra.Command, args []string) error {
			if local && (len(args) > 0 || len(env.Flags.Endpoints) > 0 || env.Flags.Context != "") {
				return exit.Usagef("set "+envAdminListen+" to choose the admin listener", "--local cannot be combined with a node, --endpoints or --context")
			}
			if address := localAdminAddress(env.Getenv); local && address != "" {
				ctx, cancel := context.WithTimeout(cmd.Context(), env.Timeout)
				defer cancel()
				path := "/readyz"
				if caughtUp {
					path = "/shards"
				}
				switch err := probeReady(ctx, address, path); {
				case err == nil:
					return env.Out.Result(output.Object{{"admin_address", address}, {"ready", true}}, "the node at "+address+" is ready")
				case !platform.IsRefused(err):
					return &exit.Error{Code: exit.Unavailable, Err: err, Hint: "check the node's log"}
				}
			}
			node, err := askNode(cmd.Context(), env, args)
			if err != nil {
				return err
			}
			if node.Phase != phaseServing {
				return kverr.New(kverr.Unavailable, "%s is not ready: its phase is %s", node.Label(), node.Phase)
			}
			if node.CertificateProblem != "" {
				return &exit.Error{Code: exit.Unavailable, Err: kverr.New(kverr.Unavailable, "%s is not ready: %s", node.Label(), node.CertificateProblem),
					Hint: "check the node's clock and install a valid certificate; kvctl cert renew issues one (docs/operate/security.md)"}
			}
			if caughtUp {
				if err := checkCaughtUp(cmd.Context(), env.Cluster, node.NodeRef); err != nil {
					return err
				}
			}
			return env.Out.Result(output.Object{{"name", node.Name}, {"ready", true}}, node.Label()+" is ready")
		},
	}
	cmd.Flags().BoolVar(&local, "local", false, "query the admin listener on this machine, without credentials")
	cmd.Flags().BoolVar(&caughtUp, "caught-up", false, "also require that the node's replicas have caught up with their leaders")
	return cmd
}

// checkCaughtUp fails while the status has an error that concerns a node, its address or one of its
// shards.
func checkCaughtUp(ctx context.Context, cluster *admin.Cluster, node health.NodeRef) error {
	status, err := cluster.Status(ctx)
	if err != nil {
		return err
	}
	if p, found := status.ProblemAt(node); found {
		return &exit.Error{Code: exit.Unavailable, Err: kverr.New(kverr.Unavailable, "%s is not ready: %s", node.Label(), p.What), Hint: p.Hint}
	}
	return nil
}
