package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/restore"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
)

// initTimeout is how long forming a cluster may take unless --timeout says
// otherwise.
const initTimeout = 60 * time.Second

func clusterInitCommand(env *cmdenv.Env) *cobra.Command {
	var request adminv1.InitRequest
	var wait bool
	var from restore.Flags
	cmd := &cobra.Command{
		Use:   "init",
		Short: "Form a cluster from the nodes that have discovered each other",
		Long: `Form a cluster from the nodes that have discovered each other, and distribute the shards across
them. The command returns when every shard has a leader, or reports the shards that still have
none after ` + firstLeadersTimeout.String() + `. A cluster is formed only once; exit code 4 means that
it already exists. If init is interrupted, run it again to finish.

A cluster with at most one node more than its replication factor begins with one shard, which makes
writes and transactions cheapest, and splits it when that pays (docs/operate/sizing.md). A larger
one, or one formed from a backup of more than 24 GiB, gets two shards per node and at least six.
kvctl cluster reshard changes the number later.

With --wait, the command waits until there are as many nodes as the replication factor, and
succeeds if the cluster already exists, so a startup script can run it every time. It still exits
with 4 if --replication-factor is given and differs from the cluster's.

With --from, the cluster is loaded from a backup, with the same result as kvctl backup restore but
faster. The command then returns when all shards are fully replicated, and --timeout limits only the
time without progress. Repeat it to resume. If the cluster exists and has no unfinished restore, the
exit code is 4, even with --wait. -o json adds restored, which has the output of a restore.
With --parts, several machines share the work if you run the same command on each.

The command saves the cluster's id in the context "` + initContext + `" and shows how to use it. It
never modifies an existing context, whether that has this name or supplied the endpoints; it
prints the command that updates the context instead.`,
		Example: "  kvctl cluster init --shards 12 --replication-factor 3\n  kvctl cluster init --from /mnt/backups --at latest",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if request.GetReplicationFactor() == 0 {
				return exit.Usagef("", "--replication-factor: 0 is not positive")
			}
			if err := from.CheckNewCluster(); err != nil {
				return err
			}
			factorGiven := cmd.Flags().Changed("replication-factor")
			if from.From != "" {
				return initFrom(cmd.Context(), env, &request, from, wait, factorGiven)
			}
			return clusterInit(cmd.Context(), env, &request, wait, factorGiven)
		},
	}
	cmd.Flags().Uint32Var(&request.Shards, "shards", 0, "number of shards, 0 to let the cluster choose")
	cmd.Flags().Uint32Var(&request.ReplicationFactor, "replication-factor", 3, "number of replicas of each shard")
	cmd.Flags().BoolVar(&wait, "wait", false, "wait for enough nodes, and succeed if the cluster already exists")
	cmd.Flags().StringVar(&from.From, "from", "", "backup location to load the new cluster from")
	cmdline.RefuseEmpty(cmd.Flags(), "from", "name a backup location, or omit --from for an empty cluster")
	from.RegisterFull(cmd)
	return cmd
}

// firstLeadersTimeout bounds the wait for leaders after a cluster was formed.
const firstLeadersTimeout = 20 * time.Second

// awaitFirstLeaders waits until the new cluster serves every key and its replicas have caught
// up, so that the command after this one does not fail. That it does not yet is no failure of init.
func awaitFirstLeaders(ctx context.Context, env *cmdenv.Env) (nodes int) {
	ctx, cancel := context.WithTimeout(ctx, firstLeadersTimeout)
	defer cancel()
	missing := "no node has reported its status"
	for {
		if status, err := env.Cluster.Status(ctx); err == nil {
			nodes = len(status.Nodes)
			if missing = status.Leaderless(); missing == "" && status.Lagging() == "" {
				return nodes
			}
		}
		if clock.Sleep(ctx, 100*time.Millisecond) != nil {
			if missing != "" {
				env.Out.Note("warning: the cluster is formed but does not serve all keys yet: %s (check kvctl cluster status)", missing)
			}
			return nodes
		}
	}
}

// initPause is between two attempts to form a cluster of nodes that are still starting.
const initPause = time.Second

// formWhenPossible calls form, and with wait repeats it while nodes are missing.
func formWhenPossible(ctx context.Context, env *cmdenv.Env, wait bool, form func() (*adminv1.InitResponse, error)) (*adminv1.InitResponse, error) {
	answer, err := form()
	for told := ""; wait && errors.Is(err, kverr.Unavailable) && ctx.Err() == nil; {
		if now := err.Error(); now != told {
			env.Out.Note("waiting: %s", now)
			told = now
		}
		if clock.Sleep(ctx, initPause) == nil {
			answer, err = form()
		}
	}
	return answer, err
}

func clusterInit(ctx context.Context, env *cmdenv.Env, request *adminv1.InitRequest, wait, factorGiven bool) error {
	ctx, cancel := context.WithTimeout(ctx, env.TimeoutOr(initTimeout))
	defer cancel()
	answer, err := formWhenPossible(ctx, env, wait, func() (*adminv1.InitResponse, error) {
		return admin.Call(ctx, env.Cluster.Endpoint(wire.MaybeSent), admin.Conn.Init, request)
	})
	if errors.Is(err, kverr.Conflict) {
		switch status, e := env.Cluster.Status(ctx); {
		case e != nil || status.ClusterID == "":
		case factorGiven && status.Factor != 0 && status.Factor != request.GetReplicationFactor():
			return otherFactor(err, status.Factor, request.GetReplicationFactor())
		case wait:
			if shards := len(status.Shards) - 1; request.GetShards() != 0 && shards != int(request.GetShards()) {
				env.Out.Note("warning: --shards has no effect on a formed cluster, which has %s; see kvctl cluster reshard", output.ShardCount(shards))
			}
			keepNewCluster(env, status.ClusterID, output.Strings(status.Nodes, func(n health.Node) string { return n.Address }))
			return env.Out.Println(fmt.Sprintf("cluster %s was already formed", status.ClusterID))
		}
	}
	if exit.Code(ctx, err) == exit.OutcomeUnknown {
		return &exit.Error{Code: exit.OutcomeUnknown, Err: err, Hint: "run the command again to finish the interrupted init"}
	}
	if errors.Is(err, kverr.Conflict) {
		return &exit.Error{Code: exit.Conflict, Err: err, Hint: "kvctl cluster status shows the existing cluster"}
	}
	if err != nil {
		return err
	}
	nodes := max(len(answer.GetNodes()), awaitFirstLeaders(ctx, env)) // some come a moment later
	if answer.GetResumed() {
		env.Out.Note("finished an init that had been interrupted")
	}
	if err := adopt(env, request, answer, factorGiven); err != nil {
		return err
	}
	return printFormed(env.Out, answer, nodes, nil)
}

// adopt saves the context of a new cluster, and checks that it is the requested one.
func adopt(env *cmdenv.Env, request *adminv1.InitRequest, answer *adminv1.InitResponse, factorGiven bool) error {
	keepNewCluster(env, answer.GetClusterId(), output.Strings(answer.GetNodes(), (*kvv1.NodeInfo).GetAddress))
	if factorGiven && answer.GetReplicationFactor() != request.GetReplicationFactor() {
		return otherFactor(errors.New("the cluster was formed with the settings of an earlier init"), answer.GetReplicationFactor(), request.GetReplicationFactor())
	}
	return nil
}

func printFormed(out *output.Printer, answer *adminv1.InitResponse, nodes int, more output.Object) error {
	if out.WantsJSON() {
		members := []health.NodeRef{}
		for _, n := range answer.GetNodes() {
			members = append(members, health.RefOf(n))
		}
		return out.JSON(append(output.Object{{"cluster_id", answer.GetClusterId()}, {"shards", answer.GetShards()},
			{"replication_factor", answer.GetReplicationFactor()}, {"resumed", answer.GetResumed()}, {"nodes", members}}, more...))
	}
	_, err := fmt.Fprintf(out.Stdout, "formed cluster %s of %d nodes: %s, replication factor %d\n",
		answer.GetClusterId(), nodes, output.ShardCount(int(answer.GetShards())), answer.GetReplicationFactor())
	return err
}

// otherFactor is the error of an init that did not result in the requested replication factor.
func otherFactor(cause error, has, requested uint32) error {
	return &exit.Error{Code: exit.Conflict, Err: fmt.Errorf("%w: the replication factor is %d, not %d", cause, has, requested),
		Hint: fmt.Sprintf("kvctl cluster replication-factor %d changes it", requested)}
}
