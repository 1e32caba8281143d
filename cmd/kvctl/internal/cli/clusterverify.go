package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/verify"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/internal/feature"
	"github.com/ringfort/ringfort/internal/kverr"
)

// verifyTimeout is how long a verification may make no progress unless --timeout says otherwise.
const verifyTimeout = 5 * time.Minute

// recordTimeout bounds the wait for the system shard, which stores the results.
const recordTimeout = 5 * time.Second

func clusterVerifyCommand(env *cmdenv.Env) *cobra.Command {
	var shards []uint
	cmd := &cobra.Command{
		Use:   "verify",
		Short: "Verify that the replicas of every shard are identical",
		Long: `Verify that the replicas of every shard are identical. Each replica hashes its data as of the same
log entry, so writes can continue. Every node reads all of its data, one shard at a time, and no
data is changed. The result is recorded: kvctl cluster status reports a mismatch until a later
verification finds none. Each node also checks its key index, and rebuilds it in the background if
it is damaged. That does not affect the result or the exit code.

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
	cluster, report, err := verifyShards(ctx, env, shards, env.TimeoutOr(verifyTimeout), env.TimeoutGiven)
	if err != nil {
		return err
	}
	if err := printVerify(env.Out, cluster, report); err != nil {
		return err
	}
	return verdictOf(report)
}

// verifyShards compares replicas and records the results in the cluster, so that its status
// reports them. An explicit limit applies to the whole verification, and a default one to each range.
func verifyShards(ctx context.Context, env *cmdenv.Env, shards []uint, limit time.Duration, explicit bool) (id string, report *verify.Report, err error) {
	comparing := ctx
	if explicit {
		var cancel context.CancelFunc
		comparing, cancel = context.WithTimeout(ctx, limit)
		defer cancel()
	}
	cluster := newVerifiedCluster(env.Cluster, shards)
	report, err = verify.RunWhileAdvancing(comparing, cluster, limit, func(r verify.Result) {
		if env.Out.Progress && r.Result != verify.Equal {
			env.Out.Note("shard %d: %s", r.Shard, r.Result)
		}
	})
	if err != nil {
		return "", nil, err
	}
	if cause := context.Cause(ctx); errors.Is(cause, exit.ErrInterrupted) {
		return "", nil, cause
	}
	if err := recordVerifications(ctx, env, report); err != nil {
		env.Out.Note("the result was not recorded, so kvctl cluster status does not show it: %v", err)
	}
	return cluster.id, report, nil
}

func recordVerifications(ctx context.Context, env *cmdenv.Env, report *verify.Report) error {
	req := new(adminv1.RecordVerificationRequest)
	for _, shard := range report.Shards {
		if v := shard.Verification(); v != nil {
			req.Verifications = append(req.Verifications, v)
		}
	}
	if len(req.Verifications) == 0 {
		return nil
	}
	_, err := admin.Call(ctx, env.SystemLeader(recordTimeout), admin.Conn.RecordVerification, req)
	return err
}

// verdictOf is the error, and so the exit code, that a report comes to. That
// replicas differ outranks that others could not be compared.
func verdictOf(report *verify.Report) error {
	shardsWith := func(is func(verify.Result) bool) string {
		var ids []string
		for _, s := range report.Shards {
			if is(s) {
				ids = append(ids, fmt.Sprint(s.Shard))
			}
		}
		return strings.Join(ids, ", ")
	}
	switch {
	case !report.Agree:
		return &exit.Error{
			Code: exit.Differ,
			Err:  fmt.Errorf("replicas differ: shard %s", shardsWith(func(r verify.Result) bool { return r.Result == verify.Different })),
			Hint: "keep the nodes' data directories and logs: one of the nodes has lost data, or this is a bug; see docs/operate/divergence.md and kvctl shard rebuild --help",
		}
	case !report.Complete:
		return &exit.Error{
			Code: exit.Unverified,
			Err:  fmt.Errorf("not all replicas could be compared: shard %s", shardsWith(func(r verify.Result) bool { return r.Result != verify.Equal })),
			Hint: "kvctl cluster status shows which nodes and leaders are missing, and which disks are full",
		}
	}
	return nil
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

// verifiedCluster implements verify.Cluster over the admin service of every node.
type verifiedCluster struct {
	verify.Remote
	cluster *admin.Cluster
	only    []uint // shards; all if empty
	id      string // of the cluster, once asked

	chosen []verify.Shard // the shards that only named when the cluster was first asked

	addresses map[string]string // by node id, as last shown; read-only between calls of Shards
}

func newVerifiedCluster(cluster *admin.Cluster, only []uint) *verifiedCluster {
	c := &verifiedCluster{cluster: cluster, only: only}
	c.Remote = cluster.Replicas(func(node string) string { return c.addresses[node] })
	return c
}

// Shards implements verify.Cluster.
func (c *verifiedCluster) Shards(ctx context.Context) ([]verify.Shard, error) {
	status, err := c.cluster.Status(ctx)
	if err != nil {
		return nil, err
	}
	c.id, c.addresses = status.ClusterID, map[string]string{}
	for _, n := range status.Nodes {
		c.addresses[n.ID] = n.Address
	}
	var shards []verify.Shard
	for _, s := range status.Shards {
		shard := verify.Shard{ID: s.ID}
		if feature.SlotRanges.EnabledAt(int(status.Level)) {
			shard.From, shard.To = s.From, s.To
		}
		if !c.wants(shard) {
			continue
		}
		if s.Leader != nil && s.Ready {
			shard.Leader = s.Leader.ID
		}
		for _, r := range s.Replicas {
			shard.Replicas = append(shard.Replicas, verify.Replica{ID: r.ID, Node: r.NodeName(), NodeID: r.NodeID})
		}
		shards = append(shards, shard)
	}
	for _, id := range c.only {
		if c.chosen == nil && !slices.ContainsFunc(shards, func(s verify.Shard) bool { return s.ID == uint64(id) }) {
			return nil, &exit.Error{Code: exit.NotFound, Err: fmt.Errorf("the cluster has no shard %d", id),
				Hint: "kvctl cluster shards lists the shards"}
		}
	}
	if len(shards) == 0 {
		return nil, kverr.New(kverr.NotInitialized, "the cluster has no shards yet")
	}
	if c.chosen == nil {
		c.chosen = shards
	}
	return shards, nil
}

// wants reports whether a shard was asked for, or has received slots from one that was.
func (c *verifiedCluster) wants(shard verify.Shard) bool {
	return len(c.only) == 0 || slices.Contains(c.only, uint(shard.ID)) ||
		slices.ContainsFunc(c.chosen, func(s verify.Shard) bool { return s.From < shard.To && shard.From < s.To })
}
