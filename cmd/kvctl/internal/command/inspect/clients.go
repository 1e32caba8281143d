package inspect

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/advice"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/accesstable"
)

// ClientsCommand returns kvctl clients.
func ClientsCommand(env *cmdenv.Env) *cobra.Command {
	var user string
	var sources bool
	cmd := &cobra.Command{
		Use: "clients", SuggestFor: []string{"connections", "limits", "quota"}, Short: "Show who is connected and what they use",
		Long: `Show what each user takes of each node, on all ports together. A figure such as 12/50 is the usage
and its limit, which kvctl user set changes. Rates are averages over two seconds. REFUSED counts
the refusals at each limit since the node started. Clients that need not authenticate are shown
as (anonymous). The command needs the view permission, and its own connection is included.

BYTES/S includes what requests copy on the server. REQUESTS/S includes one request for each full
millisecond that a script runs.

-o json prints complete, missing and clients (user, node, node_name, connections, watches,
memory_bytes, requests_per_second, bytes_per_second, refusals_per_second, limits, refused and
sources).

Exit code 5 means that the clients of a node are missing; those of the others are still printed.`,
		Example: "  kvctl clients\n  kvctl clients --user billing --sources",
		RunE: func(cmd *cobra.Command, _ []string) error {
			report, err := admin.Call(cmd.Context(), env.Member(), admin.Conn.ListClients, &adminv1.ListClientsRequest{})
			if err != nil {
				return err
			}
			report.Clients = slices.DeleteFunc(report.Clients, func(c *adminv1.ClientUsage) bool { return user != "" && c.GetUser() != user })
			if user != "" && len(report.Clients) == 0 {
				env.Out.Note("no node reports a client of user %q; kvctl user list shows the names of the users", user)
			}
			if err := printClients(env.Out, report, sources); err != nil || len(report.GetMissing()) == 0 {
				return err
			}
			return advice.NotIncluded("clients", report.GetMissing())
		},
	}
	cmd.Flags().StringVar(&user, "user", "", "show only the user with this `name`")
	cmd.Flags().BoolVar(&sources, "sources", false, "show the hosts with the most connections, up to ten for each user and node")
	return cmd
}

func printClients(out *output.Printer, report *adminv1.ListClientsResponse, sources bool) error {
	switch {
	case out.WantsJSON():
		clients := []output.Object{}
		for _, c := range report.GetClients() {
			clients = append(clients, clientJSON(c))
		}
		return out.JSON(output.Object{{"complete", len(report.GetMissing()) == 0}, {"clients", clients}, output.MissingNodesJSON(report.GetMissing())})
	case sources:
		var rows []string
		for _, c := range report.GetClients() {
			for _, s := range c.GetSources() {
				rows = append(rows, output.Fields(userAndNode(c), s.GetHost(), s.GetPort(), s.GetConnections()))
			}
		}
		return out.Table("USER\tNODE\tFROM\tPORT\tCONNECTIONS", rows)
	}
	return out.Table("USER\tNODE\tCONNECTIONS\tWATCHES\tREQUESTS/S\tBYTES/S\tMEMORY\tREFUSED", output.Strings(report.GetClients(), clientRow))
}

func userAndNode(c *adminv1.ClientUsage) string {
	return output.Fields(cmp.Or(c.GetUser(), "(anonymous)"), output.NodeLabel(c.GetNodeName(), c.GetNodeId()))
}

func clientRow(c *adminv1.ClientUsage) string {
	used := &adminv1.UserLimits{
		MaxConnections: c.GetConnections(), MaxWatches: c.GetWatches(), MaxMemory: c.GetMemoryBytes(),
		MaxRate: uint64(math.Round(c.GetRequestsPerSecond())), MaxBandwidth: uint64(c.GetBytesPerSecond()),
	}
	row := userAndNode(c)
	var refused []string
	for _, l := range accesstable.Limits {
		row += "\t" + l.Format(l.Of(used))
		if most := l.Of(c.GetLimits()); most != 0 {
			row += "/" + l.Format(most)
		}
		if n := c.GetRefused()[l.Name]; n != 0 {
			refused = append(refused, fmt.Sprintf("%s=%d", l.Name, n))
		}
	}
	return row + "\t" + cmp.Or(strings.Join(refused, ","), "-")
}

func clientJSON(c *adminv1.ClientUsage) output.Object {
	sources := []output.Object{}
	for _, s := range c.GetSources() {
		sources = append(sources, output.Object{{"host", s.GetHost()}, {"port", s.GetPort()}, {"connections", s.GetConnections()}})
	}
	return output.Object{
		{"user", c.GetUser()}, {"node", c.GetNodeId()}, {"node_name", c.GetNodeName()},
		{"connections", c.GetConnections()}, {"watches", c.GetWatches()}, {"memory_bytes", c.GetMemoryBytes()},
		{"requests_per_second", c.GetRequestsPerSecond()}, {"bytes_per_second", c.GetBytesPerSecond()}, {"refusals_per_second", c.GetRefusalsPerSecond()},
		{"limits", accesstable.LimitsJSON(c.GetLimits())}, {"refused", c.GetRefused()}, {"sources", sources},
	}
}
