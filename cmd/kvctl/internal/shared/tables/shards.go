package tables

import (
	"cmp"
	"fmt"

	"github.com/dustin/go-humanize"

	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
)

// PrintShards prints the shards with their replicas, loads and locks.
func PrintShards(out *output.Printer, s *health.Report) error {
	switch out.Format {
	case "json":
		return out.JSON(output.Object{{"cluster_id", s.ClusterID}, {"map_epoch", s.MapEpoch}, {"shards", s.Shards}})
	case "raw":
		for _, shard := range s.Shards {
			for _, r := range shard.Replicas {
				fmt.Fprintln(out.Stdout, output.Fields(shard.ID, shard.From, shard.To, shardState(shard), r.NodeName(), r.ID, r.Role,
					cmp.Or(r.State, "-"), r.Term, r.Applied, r.Commit, output.OrDash(r.LogBytes), output.OneLine("", r.Problem)))
			}
		}
		return nil
	}
	var rows []string
	for _, shard := range s.Shards {
		name, slots := ShardCells(shard)
		head := output.Fields(name, slots, ShardCondition(shard))
		for _, r := range shard.Replicas {
			rows = append(rows, head+"\t"+replicaRow(r))
			head = "\t\t" // once is enough for people
		}
	}
	if err := out.Table("SHARD\tSLOTS\tSTATE\t"+replicaHeader, rows); err != nil {
		return err
	}
	if err := printLoads(out, s.Shards); err != nil {
		return err
	}
	return PrintLocks(out, s.Shards)
}

const replicaHeader = "NODE\tREPLICA\tROLE\tRAFT\tTERM\tAPPLIED\tCOMMIT\tLOG\tPROBLEM"

func replicaRow(r health.Replica) string {
	if r.State == "" || r.State == health.StateQuarantined { // nothing is known of it, or to be had
		return output.Fields(r.Label(), r.ID, r.Role, cmp.Or(r.State, "-"), "-", "-", "-", "-", output.OneLine("", r.Problem))
	}
	return output.Fields(r.Label(), r.ID, r.Role, r.State, r.Term, r.Applied, r.Commit, output.SizeOrDash(r.LogBytes), output.OneLine("", r.Problem))
}

func printLoads(out *output.Printer, shards []health.Shard) error {
	var rows []string
	for _, shard := range shards {
		load := shard.Load
		if load == nil {
			continue
		}
		name, _ := ShardCells(shard)
		busiest := "-"
		if load.BusiestSlot != nil {
			busiest = fmt.Sprintf("%d (%.0f%%)", *load.BusiestSlot, 100*load.BusiestShare)
		}
		rows = append(rows, output.Fields(name, humanize.IBytes(load.DataBytes), fmt.Sprintf("%.0f", load.KeysPerSecond), busiest))
	}
	if len(rows) == 0 {
		return nil
	}
	fmt.Fprintln(out.Stdout)
	return out.Table("SHARD\tON DISK\tKEYS/S\tBUSIEST SLOT", rows)
}

// PrintLocks prints a table of the shards that have unfinished cross-shard transactions, if any do.
func PrintLocks(out *output.Printer, shards []health.Shard) error {
	var rows []string
	for _, shard := range shards {
		l := shard.Locks
		if l == nil {
			continue
		}
		age, home := "-", "-"
		if l.Keys > 0 {
			age = fmt.Sprintf("%.3f s", l.OldestAge)
		}
		if l.WaitsFor != 0 {
			home = fmt.Sprint("shard ", l.WaitsFor)
		}
		rows = append(rows, output.Fields(shard.ID, l.Transactions, l.Keys, age, home))
	}
	if len(rows) == 0 {
		return nil
	}
	fmt.Fprintln(out.Stdout)
	return out.Table("SHARD\tOPEN TRANSACTIONS\tLOCKED KEYS\tOLDEST LOCK\tWAITS FOR", rows)
}

// ShardCells are how tables show which shard it is.
func ShardCells(s health.Shard) (name, slots string) {
	if s.System {
		return fmt.Sprintf("%d (system)", s.ID), "-"
	}
	return fmt.Sprint(s.ID), fmt.Sprintf("%d-%d", s.From, s.To-1)
}

func shardState(s health.Shard) string {
	switch {
	case s.NoQuorum > 0:
		return fmt.Sprintf("no quorum for %.1f s", s.NoQuorum)
	case s.Leader == nil:
		return "no leader"
	case !s.Ready:
		return "not serving yet"
	}
	return "ready"
}

// ShardCondition is shardState for people, who look for what is missing too.
func ShardCondition(s health.Shard) string {
	switch n := s.Missing(); n {
	case 0:
		return shardState(s)
	case 1:
		return shardState(s) + ", 1 replica missing"
	default:
		return fmt.Sprintf("%s, %d replicas missing", shardState(s), n)
	}
}
