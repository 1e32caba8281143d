package node

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
)

// logLevels are offered for completion; the node decides.
var logLevels = []string{"debug", "info", "warn", "error"}

// logLevelChange is what -o json prints.
type logLevelChange struct {
	health.NodeRef
	Level string `json:"level"`
	Was   string `json:"was"`
}

func nodeLogLevelCommand(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "log-level NAME|ID|ADDRESS [debug|info|warn|error]",
		Short: "Show or change the log level of a running node",
		Long: `Show a node's log level, or change it immediately without a restart. The node logs the change.
Identify the node by name, id, id prefix or gRPC address; it must be reachable from this machine.

The change lasts until the node restarts, when kvnode's --log-level applies again. Use debug only
for short periods.

-o json prints name, id, address, level and was (the previous level). -o raw prints only the
level.

Exit code 3 means that the cluster has no such node.`,
		Example: "  kvctl node log-level n1\n  kvctl node log-level n1 debug",
		Args: func(cmd *cobra.Command, args []string) error {
			switch {
			case len(args) == 0:
				return exit.Usagef("usage: "+cmd.UseLine(), "%s needs a node", cmd.CommandPath())
			case len(args) > 2:
				return exit.Usagef("usage: "+cmd.UseLine(), "%s takes one node and one level", cmd.CommandPath())
			case len(args) == 2 && !slices.Contains(logLevels, strings.ToLower(args[1])):
				return exit.Usagef("usage: "+cmd.UseLine(), "%q is not a log level: choose debug, info, warn or error", args[1])
			}
			return nil
		},
		ValidArgsFunction: func(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
			if len(args) == 1 {
				return logLevels, cobra.ShellCompDirectiveNoFileComp
			}
			return completeClusterNodes(env)(cmd, args, typed)
		},
		Annotations: map[string]string{cmdline.Outputs: cmdline.AllOutputs},
		RunE: func(cmd *cobra.Command, args []string) error {
			request := &adminv1.LogLevelRequest{} // without a level, it only asks
			if len(args) == 2 {
				request.Level = args[1]
			}
			var node health.Node
			answer, err := admin.Call(cmd.Context(), namedNode(env.Cluster, args[0], &node).Within(env.Timeout), admin.Conn.LogLevel, request)
			if err != nil {
				return err
			}
			return printLogLevel(env.Out, &logLevelChange{NodeRef: node.NodeRef, Level: answer.GetLevel(), Was: answer.GetWas()})
		},
	}
}

func printLogLevel(out *output.Printer, c *logLevelChange) error {
	switch {
	case out.WantsJSON():
		return out.JSON(c)
	case out.Format == "raw":
		fmt.Fprintln(out.Stdout, c.Level)
	case c.Level == c.Was:
		fmt.Fprintf(out.Stdout, "%s has log level %s\n", c.Name, c.Level)
	default:
		fmt.Fprintf(out.Stdout, "%s has log level %s until it restarts (was %s)\n", c.Name, c.Level, c.Was)
	}
	return nil
}
