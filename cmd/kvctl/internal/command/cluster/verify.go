package cluster

import (
	"context"
	"fmt"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/cluster/verify"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/clusterops"
)

// verifyTimeout is how long a verification may make no progress unless --timeout says otherwise.
const verifyTimeout = 5 * time.Minute

func clusterVerifyCommand(env *cmdenv.Env) *cobra.Command {
	var shards []uint
	cmd := &cobra.Command{
		Use:   "verify",
		Short: "Verify that the replicas of every shard are identical",
		Long: `Verify that the replicas of every shard are identical. Each replica hashes its data as of the same
log entry, so writes can continue. All nodes read their data at once and yield to clients, and no
data is changed. The result is recorded: kvctl cluster status reports a mismatch until a later
verification finds none. Each node also samples its key index, and rebuilds it in the background if
it is damaged. It reads its Raft logs too, and drops damaged entries. Neither affects the result or
the exit code.

Transient failures are retried. The command gives up after five minutes without progress, or when
an explicit --timeout has expired.

Exit code 0 means that all replicas are equal, and ` + fmt.Sprint(exit.Differ) + ` that the replicas of
a shard differ. Exit code ` + fmt.Sprint(exit.Unverified) + ` means that no difference was found but
some replicas could not be compared, because a node is unreachable, a shard has no leader, or the
timeout expired.

-o json prints cluster_id, agree (no replicas differ), complete (all were compared) and shards.
Each shard has shard, result (equal, different or incomplete), index, attempts, problem and
replicas. Each replica has replica, node, node_id, hash, keys, bytes, problem and, if true,
index_damaged. The ENTRIES column (keys in JSON) counts everything that a replica hashes: user keys,
expiration entries and shard metadata. To count only keys, use kvctl count.

-o raw prints one tab-separated line per replica, without a header: shard, result, index, node,
replica, hash, keys, bytes, problem.`,
		Example: `  kvctl cluster verify
  kvctl cluster verify --shard 2 --timeout 1m`,
		Annotations: map[string]string{cmdline.Outputs: cmdline.AllOutputs},
		RunE:        func(cmd *cobra.Command, _ []string) error { return clusterVerify(cmd.Context(), env, shards) },
	}
	cmd.Flags().UintSliceVar(&shards, "shard", nil, "verify only these shards, by id; may be repeated")
	return cmd
}

func clusterVerify(ctx context.Context, env *cmdenv.Env, shards []uint) error {
	cluster, report, err := clusterops.VerifyShards(ctx, env, shards, env.TimeoutOr(verifyTimeout), env.TimeoutGiven)
	if err != nil {
		return err
	}
	if err := printVerify(env.Out, cluster, report); err != nil {
		return err
	}
	return clusterops.VerdictOf(report)
}

func printVerify(out *output.Printer, cluster string, report *verify.Report) error {
	switch out.Format {
	case "json":
		return out.JSON(struct {
			ClusterID string `json:"cluster_id"`
			*verify.Report
		}{cluster, report})
	case "raw":
		for _, s := range report.Shards {
			for _, r := range s.Replicas {
				fmt.Fprintln(out.Stdout, output.Fields(s.Shard, s.Result, s.Index, r.Node, r.Replica, r.Hash, r.Keys, r.Bytes, output.OneLine(s.Problem, r.Problem)))
			}
		}
		return nil
	}
	var rows []string
	for _, s := range report.Shards {
		head := output.Fields(s.Shard, s.Result, s.Index)
		for _, r := range s.Replicas {
			row := output.Fields(r.Node, "-", "-", "-", output.OneLine(s.Problem, r.Problem))
			if r.Hash != "" {
				row = output.Fields(r.Node, r.Hash, r.Keys, humanize.IBytes(r.Bytes), "")
			}
			if r.IndexDamaged {
				row += "the key index was damaged and is being rebuilt"
			}
			rows = append(rows, head+"\t"+row)
			head = "\t\t"
		}
	}
	return out.Table("SHARD\tRESULT\tINDEX\tNODE\tHASH\tENTRIES\tBYTES\tPROBLEM", rows)
}
