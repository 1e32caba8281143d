package cluster

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/tables"
	"github.com/ringfort/ringfort/shardmap"
)

func clusterStatusCommand(env *cmdenv.Env) *cobra.Command {
	var check bool
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show the cluster's health, nodes, shards and leaders",
		Long: `Show the cluster's health, nodes, shards and leaders. If the queried node cannot reach some nodes,
kvctl asks those and others, and combines their views. A node that responds to anybody is shown as
reachable, and its broken links as a full, partial or one-way partition. A warning says when the
status is the view of only a minority of the nodes.

A cluster is healthy when every node is reachable, can connect to the others, and has disk space
and a valid certificate; every shard has a serving leader and at least as many voters as the
replication factor; no replica is quarantined, has stepped down or differs from the others; and no
transaction has kept keys locked for 5 seconds. The first line lists the errors, and hints give the
next steps. NOTE says why a node is unreachable. Locks are listed as in kvctl cluster shards.

Warnings name risks, such as a zone that holds a majority, settings that differ or a certificate
near expiry. They do not affect the exit code.

The last split line says when and why the cluster last split a shard by itself.

The change history line says how far back watches can resume in every shard, and what limits that.

-o json prints cluster_id, map_epoch, replication_factor, healthy, problems, warnings, nodes,
shards, leaders and history. Problems and warnings have code, severity, nodes, shards, what and hint;
docs/troubleshooting.md lists the codes. Leaders have shard, name, id and address. After an
automatic split, last_split has time, shard and reason. If quotas evict, eviction has quotas and
evicted_keys.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			status, err := env.Cluster.Status(cmd.Context())
			if err != nil {
				return err
			}
			if err := printStatus(env.Out, status); err != nil {
				return err
			}
			if check && !status.Healthy {
				return &exit.Error{Code: exit.Unhealthy, Err: fmt.Errorf("the cluster is not healthy: %s", status.Summary()),
					Hint: strings.Join(status.Hints(), "; ")}
			}
			return nil
		},
	}
	cmd.Flags().BoolVar(&check, "check", false, "exit with code 9 if the cluster is not healthy")
	return cmd
}

// showsStatus completes a command that prints something of the cluster's status.
func showsStatus(env *cmdenv.Env, cmd *cobra.Command, print func(*output.Printer, *health.Report) error) *cobra.Command {
	cmd.Annotations = map[string]string{cmdline.Outputs: cmdline.AllOutputs}
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		status, err := env.Cluster.Status(cmd.Context())
		if err != nil {
			return err
		}
		return print(env.Out, status)
	}
	return cmd
}

func printStatus(out *output.Printer, s *health.Report) error {
	if out.WantsJSON() {
		return out.JSON(s)
	}
	summary := "healthy"
	if !s.Healthy {
		summary = s.Summary()
	}
	fmt.Fprintf(out.Stdout, "cluster %s: %s\n", cmp.Or(s.ClusterID, "(none)"), summary)
	for _, hint := range s.Hints() {
		fmt.Fprintf(out.Stdout, "hint: %s\n", hint)
	}
	for _, line := range output.WarningLines(s.Warnings) {
		fmt.Fprintln(out.Stdout, line)
	}
	if s.Upgrading {
		fmt.Fprintln(out.Stdout, "hint: an upgrade is in progress, and newer features are unavailable until it is finished; see kvctl cluster upgrade")
	}
	if indexing := s.Indexing(); indexing != "" {
		fmt.Fprintf(out.Stdout, "note: scans are slower until the key index is built %s\n", indexing)
	}
	fmt.Fprintf(out.Stdout, "map epoch %d, replication factor %d\n", s.MapEpoch, s.Factor)
	if zones := s.ZoneSummary(); zones != "" {
		fmt.Fprintf(out.Stdout, "zones: %s\n", zones)
	}
	if s.LastSplit != nil {
		fmt.Fprintf(out.Stdout, "last split: %s\n", s.LastSplit)
	}
	if s.Standby != nil {
		fmt.Fprintf(out.Stdout, "role: %s\n", s.Standby)
	}
	if s.History != nil {
		fmt.Fprintf(out.Stdout, "change history: %s\n", s.History)
	}
	if s.Eviction != nil {
		fmt.Fprintf(out.Stdout, "eviction: %s\n", s.Eviction)
	}
	if s.Reshard != nil {
		fmt.Fprintf(out.Stdout, "resharding %s\n", s.Reshard)
	}
	for _, job := range s.DeleteJobs {
		fmt.Fprintf(out.Stdout, "delete job %s\n", job)
	}
	fmt.Fprintln(out.Stdout)
	var rows []string
	for _, n := range s.Nodes {
		rows = append(rows, fmt.Sprintf("%s\t%s\t%s\t%s\t%d\t%d\t%s\t%s",
			n.Name, shardmap.NodeID(n.ID).Short(), n.Address, nodeState(n), n.Replicas, n.Leaders, n.Version, nodeRemark(n)))
	}
	if err := out.Table("NODE\tID\tADDRESS\tSTATE\tREPLICAS\tLEADERS\tVERSION\tNOTE", rows); err != nil {
		return err
	}
	fmt.Fprintln(out.Stdout)
	rows = nil
	for _, shard := range s.Shards {
		rows = append(rows, shardRow(shard))
	}
	if err := out.Table("SHARD\tSLOTS\tLEADER\tTERM\tAPPLIED\tREPLICAS\tSTATE", rows); err != nil {
		return err
	}
	return tables.PrintLocks(out, s.Shards)
}

// nodeRemark is the note, with why the node does not answer.
func nodeRemark(n health.Node) string {
	if n.Unreachable == "" {
		return n.Note
	}
	return cmp.Or(n.Note, "does not answer") + ": " + output.OneLine("", n.Unreachable)
}

func nodeState(n health.Node) string {
	switch {
	case n.Reachable:
		return "reachable"
	case n.Alive:
		return "silent" // gossip sees it, the asked node cannot reach it
	}
	return "down"
}

func shardRow(s health.Shard) string {
	name, slots := tables.ShardCells(s)
	leader := "-"
	if s.Leader != nil {
		leader = s.Leader.Label()
	}
	var members []string
	for _, r := range s.Replicas {
		member := r.Label()
		if r.Role == "learner" {
			member += " (learner)"
		}
		members = append(members, member)
	}
	return fmt.Sprintf("%s\t%s\t%s\t%d\t%d\t%s\t%s", name, slots, leader, s.Term, s.Applied, strings.Join(members, " "), tables.ShardCondition(s))
}
