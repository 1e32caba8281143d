package local

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/cluster/local"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
)

func localStatusCommand(env *cmdenv.Env, f *localFlags) *cobra.Command {
	return &cobra.Command{
		Use:   "status",
		Short: "Show the node processes and their state",
		Long: `Show the node processes and the status that each reports. STATE is running, paused, dead (exited
unexpectedly), stopped or new. Below the table are the reason that each dead node logged, the
cluster's directory, the --node-binary and node flags from kvctl local up that apply at the next
start, and the addresses of the HTTP API, the Redis ports and the etcd port.

ADMIN is the node's admin address, which serves /metrics, /readyz, /debug/pprof/ and more. It uses
a free port, chosen at each start, unless you passed --admin-listen as a node flag to kvctl local
up.

-o json prints dir and nodes. Each node has name, state, pid, address, admin_address, started_at,
data_dir, log, http_address, redis_address, redis_cluster_address, redis_sentinel_address,
etcd_address, node_id, phase, version and problem. A dead node also has exit, with the reason and, if
the node logged it, the code.

For shards and leaders, see kvctl cluster status.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := f.cluster(env.Getenv)
			if err != nil {
				return err
			}
			nodes, err := c.Status(cmd.Context())
			if err != nil {
				return err
			}
			binary, flags, err := c.Options()
			if err != nil {
				return err
			}
			return printLocalStatus(env.Out, c, nodes, binary, flags)
		},
	}
}

func printLocalStatus(out *output.Printer, c *local.Cluster, nodes []local.NodeStatus, binary string, flags []string) error {
	if out.WantsJSON() {
		return out.JSON(struct {
			Dir    string             `json:"dir"`
			Binary string             `json:"node_binary,omitempty"`
			Flags  []string           `json:"node_flags"`
			Nodes  []local.NodeStatus `json:"nodes"`
		}{c.Dir(), binary, append([]string{}, flags...), nodes})
	}
	var rows []string
	for _, n := range nodes {
		pid, admin, phase := "-", cmp.Or(n.AdminAddress, "-"), n.Phase
		if n.PID != 0 {
			pid = fmt.Sprint(n.PID)
		}
		if n.Problem != "" {
			phase = n.Problem
		}
		if phase == "" {
			phase = "-"
		}
		rows = append(rows, fmt.Sprintf("%s\t%s\t%s\t%s\t%s\t%s\t%s", n.Name, n.State, pid, n.Address, admin, n.Log, phase))
	}
	if err := out.Table("NODE\tSTATE\tPID\tADDRESS\tADMIN\tLOG\tPHASE", rows); err != nil {
		return err
	}
	footer := exitLines(nodes) + "\ndirectory   " + c.Dir() + "\n"
	if binary != "" {
		footer += "kvnode      " + binary + "\n"
	}
	if len(flags) > 0 {
		footer += "node flags  " + strings.Join(output.Strings(flags, output.ShellQuote), " ") + "\n"
	}
	ports := addressLine("http", nodes, func(n local.NodeStatus) string { return n.HTTPAddress })
	ports += addressLine("redis", nodes, func(n local.NodeStatus) string { return n.RedisAddress })
	ports += addressLine("redis-cluster", nodes, func(n local.NodeStatus) string { return n.RedisClusterAddress })
	ports += addressLine("sentinel", nodes, func(n local.NodeStatus) string { return n.RedisSentinelAddress })
	ports += addressLine("etcd", nodes, func(n local.NodeStatus) string { return n.EtcdAddress })
	if ports != "" {
		footer += "\n" + ports
	}
	_, err := fmt.Fprint(out.Stdout, footer)
	return err
}

// exitLines says why the dead nodes died, after an empty line, or returns "" if none is dead.
func exitLines(nodes []local.NodeStatus) (lines string) {
	for _, n := range nodes {
		switch {
		case n.Exit == nil:
		case n.Exit.Code != 0:
			lines += fmt.Sprintf("%s exited with code %d: %s\n", n.Name, n.Exit.Code, n.Exit.Reason)
		default:
			lines += fmt.Sprintf("%s died: %s\n", n.Name, n.Exit.Reason)
		}
	}
	if lines == "" {
		return ""
	}
	return "\n" + lines
}

// addressLine lists one kind of address of all nodes that have it, or returns "" if none has.
func addressLine(label string, nodes []local.NodeStatus, address func(local.NodeStatus) string) string {
	var addresses []string
	for _, n := range nodes {
		if address(n) != "" {
			addresses = append(addresses, address(n))
		}
	}
	if len(addresses) == 0 {
		return ""
	}
	return fmt.Sprintf("%-13s  %s\n", label, strings.Join(addresses, ","))
}

func localLogsCommand(env *cmdenv.Env, f *localFlags) *cobra.Command {
	var opts local.LogOptions
	cmd := &cobra.Command{
		Use:               "logs [NODE…]",
		Args:              cobra.ArbitraryArgs,
		Short:             "Print node logs",
		Example:           "  kvctl local logs -f n2",
		ValidArgsFunction: completeNodes(env.Getenv, f),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := f.cluster(env.Getenv)
			if err != nil {
				return err
			}
			opts.Names = slices.Compact(args)
			return c.Logs(cmd.Context(), env.Out.Stdout, opts)
		},
	}
	cmd.Flags().BoolVarP(&opts.Follow, "follow", "f", false, "keep printing new lines until interrupted")
	cmd.Flags().IntVarP(&opts.Tail, "tail", "n", 100, "number of recent lines to print from each log, -1 for all")
	return cmd
}
