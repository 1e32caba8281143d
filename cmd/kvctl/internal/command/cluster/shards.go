package cluster

import (
	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/clusterops"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/tables"
)

func clusterShardsCommand(env *cmdenv.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "shards",
		Short: "List the shards and their replicas",
		Long: `List the shards and their replicas, with the applied index, commit index and log size of each
replica. RAFT is the state that the replica reports, or - if its node did not respond. A
quarantined replica has been stopped because its data or log cannot be trusted. PROBLEM gives the
reason, any other fault of a replica, and the progress of a voter that is catching up.

A second table shows each shard's size on disk, the keys that it reads and writes per second
(measured over half a second), and its busiest slot with that slot's share of recent requests.
kvctl locate shows the slot of a key.

A third table appears while cross-shard transactions are unfinished. It shows how many of them each
shard decides, its locked keys, the age of its oldest lock, and the shard that this lock waits
for.

-o json prints cluster_id, map_epoch and shards. Each shard has id, system, from and to (the slot
range; to is exclusive), arc_epoch (the version of the slot range), member_epoch, leader (null if
unknown), ready, term, applied, commit, no_quorum_s, no_quorum_since and replicas. Each replica
has id, node, node_id, role, state, applied, commit, term, first_index, last_index, log_bytes
(null if unknown), ready, queued_writes, queued_bytes, request_records, request_clients, problem,
lagging and indexing (the key index does not cover it yet). A shard that was measured also has load,
with data_bytes, keys_per_second, busiest_slot (null if none stands out) and busiest_slot_share. A
shard in the third table also has locks, with locked_keys, open_transactions, oldest_lock_s and
waits_for_shard (0 without a lock).

-o raw prints one tab-separated line per replica, without a header: shard, from, to, shard state,
node, replica, role, replica state, term, applied, commit, log_bytes, problem.`,
	}
	return showsStatus(env, cmd, func(out *output.Printer, s *health.Report) error {
		clusterops.AddLoads(cmd.Context(), env, s)
		return tables.PrintShards(out, s)
	})
}
