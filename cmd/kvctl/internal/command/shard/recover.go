package shard

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/cluster/views"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/advice"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/clusterops"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// tornTransactions is the warning for a data shard that loses writes in a repair.
const tornTransactions = "warning: a cross-shard transaction may be left partly applied, because the other shards keep their part of it; " +
	"check data that must agree across shards (docs/operate/repair.md)"

// recoverTimeout is how long one shard may take to be recovered, unless --timeout says
// otherwise: its log is read again, and an election has to pass.
const recoverTimeout = time.Minute

func recoverShardCommand(env *cmdenv.Env) *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:        "recover [SHARD…]",
		SuggestFor: []string{"unsafe-recover", "repair", "force-leader"},
		Short:      "Recover a shard that has permanently lost quorum",
		Long: `Recover shards that have permanently lost most of their replicas. Each continues from the surviving
replica with the most recent log. Without SHARD, all shards without a leader are recovered.
ACKNOWLEDGED WRITES THAT ONLY THE LOST REPLICAS HAD ARE LOST: if you can bring their disks back, do
that instead. A cross-shard transaction may be left partly applied. For a shard without any
replica, see kvctl shard recreate.

Without --yes, this is a dry run that shows the surviving replicas and which one would be used.
After a recovery, the cluster adds new replicas automatically. Never start the lost nodes where
they can reach each other but not the rest of the cluster. If they can reach it, they set their
old replicas aside, and kvctl shard set-aside can export the lost writes. After recovering the system
shard, the command prints the backup schedule and the settings that are now in force.

A shard that cannot be recovered is reported, and does not keep the others from being recovered.
kvctl first contacts the nodes that would be given up, also in a dry run. Exit code 4 means that one
of them is running, or that some shard has or may have a quorum, or has no usable replica.

-o json prints recovered and shards, with shard, best (a replica) and replicas; these have replica,
node, node_id, lost (why it is unusable, or empty), last_term, last_index and applied. Shards that
cannot be recovered are listed in failed, with shard and error.`,
		Example: `  kvctl shard recover
  kvctl shard recover 3 --yes`,
		Args: cobra.ArbitraryArgs,
		RunE: cmdline.OnShards(func(cmd *cobra.Command, shards []uint64) error {
			return recoverShards(cmd.Context(), env, shards, yes)
		}),
	}
	cmd.Flags().BoolVar(&yes, "yes", false, "perform the recovery and discard writes that only the lost replicas had")
	return cmd
}

// remains is what is left of a shard.
type remains struct {
	Shard    uint64        `json:"shard"`
	Best     uint64        `json:"best"`
	Replicas []leftReplica `json:"replicas"`
	node     map[uint64]health.NodeRef
}

type leftReplica struct {
	ID        uint64 `json:"replica"`
	Node      string `json:"node"`
	NodeID    string `json:"node_id"`
	Lost      string `json:"lost"`
	LastTerm  uint64 `json:"last_term"`
	LastIndex uint64 `json:"last_index"`
	Applied   uint64 `json:"applied"`
}

func recoverShards(ctx context.Context, env *cmdenv.Env, shards []uint64, yes bool) error {
	status, err := clusterops.FormedStatus(ctx, env.Cluster)
	if err != nil {
		return err
	}
	if len(shards) == 0 {
		for _, s := range status.Shards {
			if s.Leader == nil {
				shards = append(shards, s.ID)
			}
		}
		if len(shards) == 0 && len(status.Disconnected()) > 0 {
			return &exit.Error{Code: exit.Conflict, Hint: strings.Join(status.Hints(), "; "),
				Err: fmt.Errorf("no shard was recovered, because every shard has a leader; the fault is in the network: %s", status.Summary())}
		}
		if len(shards) == 0 {
			env.Out.Note("every shard has a leader: there is nothing to recover")
		}
	}
	slices.Sort(shards) // the system shard first: it decides about the others
	shards = slices.Compact(shards)
	if system := status.Shard(uint64(shardmap.SystemShard)); yes && system != nil && system.Leader == nil && !slices.Contains(shards, system.ID) {
		if admin.LossOf(*system) == admin.LostReplicas {
			return fmt.Errorf("other shards cannot be recovered without the system shard, and %w", advice.LossError(*system))
		}
		return &exit.Error{Code: exit.Unavailable, Hint: "run kvctl shard recover without a shard number, which includes the system shard",
			Err: kverr.New(kverr.Unavailable, "shard %d, the system shard, has no leader and is needed to recover the others: recover it too", system.ID)}
	}
	failed := []output.Object{}
	var noSystem error
	// attempt runs one step for one shard and records a failure, so that the others can continue.
	attempt := func(shard uint64, step func() error) (ok bool) {
		problem := noSystem
		if problem == nil {
			problem = step()
		}
		if problem == nil {
			return true
		}
		if yes && shard == uint64(shardmap.SystemShard) && clusterops.NeedSystemQuorum(ctx, env.Cluster) != nil {
			noSystem = errors.New("not recovered, because the system shard must be repaired first")
		}
		failed = append(failed, output.Object{{"shard", shard}, {"error", problem.Error()}})
		err = errors.Join(err, fmt.Errorf("shard %d: %w", shard, problem))
		return false
	}
	found := []remains{}
	for _, shard := range shards {
		var left *remains
		if attempt(shard, func() (err error) { left, err = remainsOf(ctx, env, status, shard); return err }) {
			found = append(found, *left)
		}
	}
	if !env.Out.WantsJSON() { // before anything is lost
		if printing := printRemains(env.Out, found, yes); printing != nil {
			return errors.Join(printing, err)
		}
	}
	if slices.ContainsFunc(found, func(r remains) bool { return r.Shard != uint64(shardmap.SystemShard) }) {
		env.Out.Note(tornTransactions)
	}
	if nodes := status.Unconfirmed(); nodes != "" && len(found) > 0 {
		env.Out.Note("warning: %s may be running behind a network partition; unless they are stopped, a recovery discards all writes that they accept", nodes)
	}
	done := []remains{}
	for _, left := range found {
		if !yes || attempt(left.Shard, func() error { return recoverFrom(ctx, env, left) }) {
			done = append(done, left)
		}
	}
	if yes && err == nil && len(done) > 0 {
		env.Out.Note("next, run kvctl cluster status, and bring back or replace the lost nodes; keep their data directories, " +
			"from which they save the lost writes (kvctl shard set-aside)")
	}
	if env.Out.WantsJSON() {
		return errors.Join(env.Out.JSON(output.Object{{"recovered", yes}, {"shards", done}, {"failed", failed}}), err)
	}
	if yes && err != nil && len(done) > 0 {
		env.Out.Note("recovered %d of %d shards", len(done), len(shards))
	}
	return err
}

// remainsOf looks at what is left of a shard.
func remainsOf(ctx context.Context, env *cmdenv.Env, status *health.Report, shard uint64) (*remains, error) {
	member := env.Cluster.Guard(env.Cluster.Member(), views.ReachesReplicas(shard)).Within(env.TimeoutOr(recoverTimeout))
	answer, err := admin.Call(ctx, member, admin.Conn.RecoverShard, &adminv1.RecoverShardRequest{Shard: shard, By: whoAmI()})
	return remainsIn(answer, shard, status.Nodes), err
}

// recoverFrom has a shard go on as a look at it has found.
func recoverFrom(ctx context.Context, env *cmdenv.Env, left remains) error {
	limit := env.TimeoutOr(recoverTimeout)
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	isSystem := left.Shard == uint64(shardmap.SystemShard)
	address := left.node[left.Best].Address
	to := env.SystemLeader(limit)
	if isSystem {
		to = env.Cluster.Node(address, wire.MaybeSent)
	}
	request := &adminv1.RecoverShardRequest{Shard: left.Shard, Replica: left.Best, By: whoAmI()}
	_, err := admin.Call(ctx, env.Cluster.Guard(to, views.ReachesReplicas(left.Shard)), admin.Conn.RecoverShard, request)
	if err == nil && isSystem {
		noteSystemState(ctx, env, address)
	}
	return err
}

func remainsIn(answer *adminv1.RecoverShardResponse, shard uint64, nodes []health.Node) *remains {
	left := &remains{Shard: shard, Best: answer.GetBest(), node: make(map[uint64]health.NodeRef)}
	for _, r := range answer.GetReplicas() {
		node := health.NodeRef{ID: r.GetNodeId()}
		if i := slices.IndexFunc(nodes, func(n health.Node) bool { return n.ID == r.GetNodeId() }); i >= 0 {
			node = nodes[i].NodeRef
		}
		left.node[r.GetReplica()] = node
		left.Replicas = append(left.Replicas, leftReplica{ID: r.GetReplica(), Node: node.Name, NodeID: node.ID, Lost: r.GetLost(),
			LastTerm: r.GetLastTerm(), LastIndex: r.GetLastIndex(), Applied: r.GetApplied()})
	}
	return left
}

// whoAmI is for the log of the nodes.
func whoAmI() string {
	host, err := os.Hostname()
	return cmp.Or(os.Getenv("USER"), os.Getenv("USERNAME"), fmt.Sprint("user ", os.Getuid())) + " on " + cmp.Or(host, fmt.Sprint(err))
}

func printRemains(out *output.Printer, all []remains, yes bool) error {
	if len(all) == 0 {
		return nil
	}
	var rows []string
	for _, s := range all {
		for _, r := range s.Replicas {
			end, applied, note := "-", "-", r.Lost
			if r.Lost == "" {
				end, applied = fmt.Sprintf("%d (term %d)", r.LastIndex, r.LastTerm), fmt.Sprint(r.Applied)
			}
			switch {
			case r.ID == s.Best && yes: // in a moment
				note = "the shard continues from this replica"
			case r.ID == s.Best:
				note = "the shard would continue from this replica"
			}
			rows = append(rows, output.Fields(s.Shard, s.node[r.ID].Label(), end, applied, note))
		}
	}
	if err := out.Table("SHARD\tNODE\tLOG ENDS AT\tAPPLIED\tNOTE", rows); err != nil {
		return err
	}
	if !yes {
		out.Note("this was a dry run and nothing was changed: add --yes to recover, which discards acknowledged writes that only the lost replicas had")
	}
	return nil
}
