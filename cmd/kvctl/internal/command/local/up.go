package local

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/cluster/local"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/advice"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/config"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/contextfile"
)

type localUpFlags struct {
	nodes, shards, factor, port int
	binary                      string
	secure                      bool
}

func localUpCommand(env *cmdenv.Env, f *localFlags) *cobra.Command {
	var up localUpFlags
	cmd := &cobra.Command{
		Use:   "up [-- NODE-FLAG…]",
		Short: "Start a local cluster and wait until it is ready",
		Long: `Start the nodes that are not running, form the cluster if it is new, and wait until all shards
have leaders. It is safe to run the command again: running nodes are left unchanged, killed nodes
restart from their data, paused nodes resume, and a higher --nodes adds nodes.

The context "local" becomes current, so later commands such as kvctl put use this cluster.

Each node also serves etcd clients, the HTTP API and plain, Cluster and Sentinel clients of Redis, on
loopback ports from 7201, 7601, 7701, 7801 and 7901. With another --first-port, the kernel picks these
ports. A node keeps them across restarts while they are free. The command prints the web console's
address and lines for curl, redis-cli and etcdctl to try, and kvctl local status lists all addresses.
A node flag such as --redis-listen off disables a port.

Flags after -- are saved and passed to every kvnode that starts from now on, until you replace
them. A -- with nothing after it clears them, and kvctl local status shows them. If kvnode rejects
the flags, they are not saved, no node starts, and the exit code is 2.`,
		Example: `  kvctl local up
  kvctl local up --nodes 5 --dir /tmp/five -- --log-level debug`,
		Args: func(cmd *cobra.Command, args []string) error {
			if n := cmd.ArgsLenAtDash(); len(args) > 0 && n != 0 {
				return exit.Usagef("put node flags after --", "%s takes no arguments", cmd.CommandPath())
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error { return localUp(env, cmd, f, up, args) },
	}
	cmd.Flags().IntVar(&up.nodes, "nodes", 0, "number of nodes (default the existing number, or 3 for a new cluster)")
	cmd.Flags().IntVar(&up.shards, "shards", 0, "number of shards in a new cluster, 0 for two per node and at least six")
	cmd.Flags().IntVar(&up.factor, "replication-factor", 0,
		"replicas per shard in a new cluster (default 3, or fewer if there are too few nodes)")
	cmd.Flags().IntVar(&up.port, "first-port", 0,
		"first gRPC port to try; gossip ports start 100 lower (default the first node's port, or 7401)")
	cmd.Flags().BoolVar(&up.secure, "secure", false, "use mutual TLS in a new cluster; kvctl finds its certificate through the context")
	cmd.Flags().StringVar(&up.binary, "node-binary", "", "kvnode binary to run instead of the one next to kvctl or on $PATH")
	return cmd
}

func localUp(env *cmdenv.Env, cmd *cobra.Command, f *localFlags, up localUpFlags, nodeFlags []string) error {
	c, last, err := f.find(env.Getenv)
	if err != nil {
		return err
	}
	if last {
		env.Out.Note("restarting the most recent cluster, in %s (use --dir to choose another)", c.Dir())
	}
	cfg := local.Config{
		Nodes: up.nodes, Shards: up.shards, ReplicationFactor: up.factor, Binary: up.binary, FirstPort: up.port, Secure: up.secure,
		Note: func(s string) { env.Out.Note("%s", s) },
	}
	if cmd.ArgsLenAtDash() >= 0 {
		cfg.NodeFlags = append([]string{}, nodeFlags...) // nothing behind -- forgets them
	}
	if err := cfg.Validate(); err != nil {
		return exit.Usagef("", "%w", err)
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), env.TimeoutOr(localTimeout))
	defer cancel()
	report, err := c.Up(ctx, cfg)
	if notReady := (*local.NotReadyError)(nil); errors.As(err, &notReady) && errors.Is(context.Cause(ctx), exit.ErrInterrupted) {
		return &exit.Error{Code: exit.Interrupted, Err: fmt.Errorf("%w: the nodes that were started keep running", exit.ErrInterrupted),
			Hint: advice.LocalCommand(f.dir, "up") + " continues, and " + advice.LocalCommand(f.dir, "down") + " stops them"}
	}
	if err != nil {
		return err
	}
	current, ok := contextfile.Change(env, func(file *config.File) bool { return file.SetLocal(c.Dir(), report.ClusterID, report.Endpoints()) })
	endpoints := "" // what kvctl needs to be told to find the cluster
	if !ok {
		endpoints = " --endpoints " + strings.Join(report.Endpoints(), ",")
		if certs := c.Certs(); certs != "" {
			endpoints += " --certs " + output.ShellQuote(certs)
		}
	}
	return printUp(env, f, c, report, current, endpoints)
}

func printUp(env *cmdenv.Env, f *localFlags, c *local.Cluster, report *local.Report, newContext bool, endpoints string) error {
	if env.Out.WantsJSON() {
		return env.Out.JSON(struct {
			*local.Report
			Endpoints []string `json:"endpoints"`
			Seconds   float64  `json:"seconds"`
		}{report, report.Endpoints(), report.Took.Seconds()})
	}
	var rows []string
	for _, n := range report.Nodes {
		rows = append(rows, fmt.Sprintf("%s\t%s\t%s\t%s", n.Name, n.Listen, n.Outcome, c.LogPath(n.Name)))
	}
	if err := env.Out.Table("NODE\tADDRESS\tNOW\tLOG", rows); err != nil {
		return err
	}
	nodes, err := c.Processes()
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(env.Out.Stdout, `
%d shards have leaders (%.1f s)

endpoints  %s
data       %s (kept until: %s)
try        kvctl put hello world%s
           kvctl get hello%s
%sstop       %s
`, report.Shards, report.Took.Seconds(), strings.Join(report.Endpoints(), ","), report.Dir,
		advice.LocalCommand(f.dir, "down --wipe"), endpoints, endpoints, clientPortExamples(nodes, c.Certs()), advice.LocalCommand(f.dir, "down"))
	if others := otherNodes(nodes); others != "" { // scripts look for addresses in the standard output
		env.Out.Note("%s", others)
	}
	switch {
	case env.Getenv(config.EnvEndpoints) != "":
		env.Out.Note("warning: %s is set and takes precedence over this cluster's context", config.EnvEndpoints)
	case newContext:
		env.Out.Note("the current context is now %q, so kvctl connects to this cluster", config.LocalContext)
	}
	return err
}

// clientPortExamples returns the console's address, and commands for curl, redis-cli and etcdctl, each on
// a labeled line. Only etcdctl takes more than the first node that has the port. certs is the directory of the user's
// certificate, or empty without TLS.
func clientPortExamples(nodes []local.NodeStatus, certs string) string {
	scheme := "http"
	var files, redisTLS string
	if certs != "" {
		file := func(name string) string { return output.ShellQuote(filepath.Join(certs, name)) }
		files = fmt.Sprintf(" --cacert %s --cert %s --key %s", file("ca.crt"), file("user.crt"), file("user.key"))
		scheme, redisTLS = "https", " --tls"+files
	}
	var lines string
	if i := slices.IndexFunc(nodes, func(n local.NodeStatus) bool { return n.HTTPAddress != "" }); i >= 0 {
		origin := scheme + "://" + nodes[i].HTTPAddress
		lines += fmt.Sprintf("console    %s/ui/\n", origin)
		lines += fmt.Sprintf("http       curl%s -X PUT -d world %s\n", files, output.ShellQuote(origin+"/v1/kv/hello"))
	}
	if i := slices.IndexFunc(nodes, func(n local.NodeStatus) bool { return n.RedisAddress != "" }); i >= 0 {
		host, port, _ := net.SplitHostPort(nodes[i].RedisAddress) // the node listens there, so it is valid
		lines += fmt.Sprintf("redis      redis-cli%s -h %s -p %s GET hello\n", redisTLS, output.ShellQuote(host), port)
	}
	var endpoints []string
	for _, n := range nodes {
		if n.EtcdAddress != "" {
			endpoints = append(endpoints, n.EtcdAddress)
		}
	}
	if len(endpoints) > 0 {
		lines += fmt.Sprintf("etcd       etcdctl%s --endpoints %s put hello world\n", files, output.ShellQuote(strings.Join(endpoints, ",")))
	}
	return lines
}

// otherNodes lists where the clients of clientPortExamples can go when their node is down.
func otherNodes(nodes []local.NodeStatus) string {
	all := addressLine("HTTP", nodes, func(n local.NodeStatus) string { return n.HTTPAddress })
	all += addressLine("Redis", nodes, func(n local.NodeStatus) string { return n.RedisAddress })
	if len(nodes) < 2 || all == "" {
		return ""
	}
	lines := "failover   if a node is down, HTTP and Redis clients can use any other:\n"
	for line := range strings.Lines(all) {
		lines += "           " + line
	}
	return strings.TrimSuffix(lines, "\n")
}
