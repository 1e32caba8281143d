package cli

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/tables"
	"github.com/ringfort/ringfort/shardmap"
)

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
	if s.History != nil {
		fmt.Fprintf(out.Stdout, "change history: %s\n", s.History)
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
