package cli

import (
	"cmp"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/cluster/health"
)

func (a *app) clusterShardsCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "shards",
		Short: "Show the shards and every replica of each",
		Long: `Show the shards and every replica of each: how far it has applied its log, what
is committed, and how large its log is. RAFT is what the replica says it is, - when
its node did not answer. A quarantined replica does not run, because its data or log
cannot be trusted; PROBLEM says why, and what else is wrong with a replica.

A second table shows the size of each shard on disk, the keys it reads and writes per
second (measured for half a second), and its busiest slot with that slot's share of the
latest requests. kvctl locate shows the slot of a key.

-o json prints cluster_id, map_epoch and shards; shards have id, system, from and
to (slots [from,to)), arc_epoch, member_epoch, leader (null when none is known),
ready, term, applied, commit, no_quorum_s, no_quorum_since and replicas; replicas
have id, node, node_id, role, state, applied, commit, term, first_index,
last_index, log_bytes (null when not known), ready, queued_writes, queued_bytes,
request_records, request_clients and problem. A shard that was measured also has load,
with data_bytes, keys_per_second, busiest_slot (null if none stands out) and
busiest_slot_share.

-o raw prints one line per replica, without a header and with tabs between:
shard, from, to, state of the shard, node, replica, role, state of the replica,
term, applied, commit, log_bytes, problem.`,
	}
	return a.showsStatus(cmd, func(s *health.Report) error {
		a.addLoads(cmd.Context(), s)
		return a.printShards(s)
	})
}

func (a *app) printShards(s *health.Report) error {
	switch a.settings.Output {
	case "json":
		return a.printJSON(object{{"cluster_id", s.ClusterID}, {"map_epoch", s.MapEpoch}, {"shards", s.Shards}})
	case "raw":
		for _, shard := range s.Shards {
			for _, r := range shard.Replicas {
				fmt.Fprintln(a.stdout, fields(shard.ID, shard.From, shard.To, shardState(shard), r.NodeName(), r.ID, r.Role,
					cmp.Or(r.State, "-"), r.Term, r.Applied, r.Commit, orDash(r.LogBytes), oneLine("", r.Problem)))
			}
		}
		return nil
	}
	var rows []string
	for _, shard := range s.Shards {
		name, slots := shardCells(shard)
		head := fields(name, slots, shardCondition(shard))
		for _, r := range shard.Replicas {
			rows = append(rows, head+"\t"+replicaRow(r))
			head = "\t\t" // once is enough for people
		}
	}
	if err := a.table("SHARD\tSLOTS\tSTATE\t"+replicaHeader, rows); err != nil {
		return err
	}
	return a.printLoads(s.Shards)
}

const replicaHeader = "NODE\tREPLICA\tROLE\tRAFT\tTERM\tAPPLIED\tCOMMIT\tLOG\tPROBLEM"

func replicaRow(r health.Replica) string {
	if r.State == "" || r.State == health.StateQuarantined { // nothing is known of it, or to be had
		return fields(r.Label(), r.ID, r.Role, cmp.Or(r.State, "-"), "-", "-", "-", "-", oneLine("", r.Problem))
	}
	return fields(r.Label(), r.ID, r.Role, r.State, r.Term, r.Applied, r.Commit, sizeOrDash(r.LogBytes), oneLine("", r.Problem))
}
