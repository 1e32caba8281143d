package shard

import (
	"fmt"

	"github.com/spf13/cobra"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/cluster/views"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/clusterops"
)

func rebuildReplicaCommand(env *cmdenv.Env) *cobra.Command {
	var node string
	var yes bool
	cmd := &cobra.Command{
		Use:        "rebuild SHARD",
		SuggestFor: []string{"resync", "reseed"},
		Short:      "Replace one replica with a fresh copy from the shard's leader",
		Long: `Set aside the replica of a shard on --node, copy the shard from its leader to the same node, and
verify that all replicas are equal. The shard keeps serving, with one replica fewer until the copy
is complete. The node keeps the old replica until you discard it (kvctl shard set-aside), so it
needs room for both.

Use it when kvctl cluster status reports a replica that has diverged or differs. Such a replica may
hold acknowledged writes that the others lack, so rebuilding it requires --yes. See
docs/operate/divergence.md.

Exit codes: 0 the replicas are equal, ` + fmt.Sprint(exit.Conflict) + ` nothing was changed, ` + fmt.Sprint(exit.Differ) + ` the replica was rebuilt but another
one still differs, ` + fmt.Sprint(exit.Unverified) + ` it was rebuilt but not all replicas could be compared.

-o json prints shard, node and verification (equal, different or incomplete).`,
		Example: "  kvctl shard rebuild 2 --node n1",
		Args:    cmdline.Arguments("SHARD"),
		RunE: cmdline.OnShard(func(cmd *cobra.Command, shard uint64) error {
			if node == "" {
				return exit.Usagef("kvctl cluster status names the replica that differs", "--node is required")
			}
			return rebuildReplica(env, cmd, shard, node, yes)
		}),
	}
	cmd.Flags().StringVar(&node, "node", "", "node whose replica is replaced, by name, id or address")
	cmd.Flags().BoolVar(&yes, "yes", false, "replace the replica even if it may hold the only copy of some writes")
	return cmd
}

func rebuildReplica(env *cmdenv.Env, cmd *cobra.Command, shard uint64, named string, yes bool) error {
	ctx := cmd.Context()
	premise := views.ReachesReplicas(shard)
	leader := env.Cluster.Guard(env.SystemLeader(env.Timeout), premise)
	// The unprocessed status also has replicas that their shard has removed already.
	status, err := admin.Call(ctx, leader, admin.Conn.ClusterStatus, &adminv1.ClusterStatusRequest{})
	if err != nil {
		return err
	}
	node, err := clusterops.FindNode(admin.Diagnose(status).Nodes, named)
	if err != nil {
		return err
	}
	old, differs := replicaOn(status, shard, node.ID)
	switch {
	case old == 0:
		return &exit.Error{Code: exit.NotFound, Hint: "kvctl cluster shards lists the replicas",
			Err: fmt.Errorf("%s has no replica of shard %d", node.Label(), shard)}
	case differs && !yes:
		return &exit.Error{Code: exit.Conflict, Hint: "read docs/operate/divergence.md, then run the command again with --yes, which sets the replica aside",
			Err: fmt.Errorf("the replica of shard %d on %s may hold writes that no other replica has", shard, node.Label())}
	}
	req := &adminv1.RebuildReplicaRequest{Shard: shard, Node: node.ID, Replica: old}
	resp, err := admin.Call(ctx, env.Cluster.Guard(clusterops.LeaderWhileMoving(env, cmd), premise), admin.Conn.RebuildReplica, req)
	if err != nil {
		return err
	}
	if _, err := clusterops.AwaitStatus(ctx, env, func(s *health.Report) bool {
		return s.Shard(shard) != nil && s.Shard(shard).MemberEpoch >= resp.GetRecord().GetMemberEpoch()
	}); err != nil {
		return err
	}
	_, report, err := clusterops.VerifyShards(ctx, env, []uint{uint(shard)}, env.LongTimeoutOr(cmd, clusterops.MoveTimeout), cmd.Flags().Changed("timeout"))
	if err != nil {
		return fmt.Errorf("the replica was rebuilt, but not verified: %w", err)
	}
	result := report.Shards[0].Result
	if err := env.Out.Result(output.Object{{"shard", shard}, {"node", node.Name}, {"verification", result}},
		fmt.Sprintf("shard %d: rebuilt the replica on %s; verification: %s", shard, node.Label(), result)); err != nil {
		return err
	}
	return clusterops.VerdictOf(report)
}

// replicaOn returns the id of a shard's replica on a node, or 0, and whether its data may differ
// from the other replicas'.
func replicaOn(status *adminv1.ClusterStatusResponse, shard uint64, node string) (id uint64, differs bool) {
	for _, s := range status.GetShards() {
		if s.GetRecord().GetShard() != shard {
			continue
		}
		for _, r := range s.GetReplicas() {
			if r.GetNodeId() == node {
				return r.GetReplica(), r.GetDiverged() || s.GetDivergence() != nil
			}
		}
		for _, member := range s.GetRecord().GetReplicas() {
			if member.GetNodeId() == node {
				return member.GetId(), true // its node did not answer
			}
		}
	}
	return 0, false
}
