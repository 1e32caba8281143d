package shard

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/clusterops"
)

func moveReplicaCommand(env *cmdenv.Env) *cobra.Command {
	var from, to string
	cmd := &cobra.Command{
		Use:        "move SHARD…",
		SuggestFor: []string{"move-replica", "relocate"},
		Short:      "Move shard replicas from one node to another",
		Long: `Move the replicas of the given shards from the node --from to the node --to, one at a time. The
cluster keeps serving: the new replica receives the data and becomes a voter, and then the old
replica is removed and its data deleted. The duration depends on the shard's size and on kvnode's
--snapshot-rate. To move all replicas off a node, use kvctl node drain. While balancing is on, the
controller undoes a move that leaves the shard outside its copyset.

--from may be a permanently lost node; identify it by id if another node now has its name. If that
node returns, it deletes its copies of the moved shards. Run the command again to resume an
interrupted move.

The command prints one line per moved replica. -o json prints moved, a list with shard, from, to
and left, which describes any cleanup that remains on the old node.`,
		Example: "  kvctl shard move 3 --from n1 --to n4",
		Args:    cmdline.AtLeastOne("SHARD"),
		RunE: cmdline.OnShards(func(cmd *cobra.Command, shards []uint64) error {
			if from == "" || to == "" {
				return exit.Usagef("kvctl cluster nodes lists the nodes", "--from and --to are required")
			}
			return moveReplicas(env, cmd, shards, from, to)
		}),
	}
	cmd.Flags().StringVar(&from, "from", "", "source node, by name, id or address")
	cmd.Flags().StringVar(&to, "to", "", "destination node, by name, id or address")
	cmdline.RefuseEmpty(cmd.Flags(), "from", "kvctl cluster nodes lists the nodes")
	cmdline.RefuseEmpty(cmd.Flags(), "to", "kvctl cluster nodes lists the nodes")
	return cmd
}

// movedReplica is one line of what move-replica prints.
type movedReplica struct {
	Shard uint64 `json:"shard"`
	From  string `json:"from"`
	To    string `json:"to"`
	Left  string `json:"left,omitempty"`
}

func moveReplicas(env *cmdenv.Env, cmd *cobra.Command, shards []uint64, fromNamed, toNamed string) error {
	status, err := askNewestStatus(cmd.Context(), env)
	if err != nil {
		return err
	}
	from, err := clusterops.FindNode(status.Nodes, fromNamed)
	if err != nil {
		return err
	}
	to, err := clusterops.FindNode(status.Nodes, toNamed)
	if err != nil {
		return err
	}
	moved := []movedReplica{}
	for _, shard := range shards {
		request := &adminv1.MoveReplicaRequest{Shard: shard, FromNode: from.ID, ToNode: to.ID}
		done, moveErr := admin.Call(cmd.Context(), clusterops.LeaderWhileMoving(env, cmd), admin.Conn.MoveReplica, request)
		if moveErr != nil {
			err = fmt.Errorf("shard %d: %w", shard, moveErr)
			break
		}
		if s := status.Shard(shard); s != nil && !slices.ContainsFunc(s.Replicas, func(r health.Replica) bool { return r.NodeID == from.ID }) {
			env.Out.Note("shard %d was not on %s when this command began: check --from, unless you are retrying a move", shard, from.Label())
		}
		moved = append(moved, movedReplica{shard, from.Name, to.Name, done.GetLeft()})
		if !env.Out.WantsJSON() {
			if printErr := env.Out.Println(fmt.Sprintf("shard %d: moved from %s to %s", shard, from.Label(), to.Label())); printErr != nil {
				return printErr
			}
			if left := done.GetLeft(); left != "" {
				env.Out.Note("%s", left)
			}
		}
	}
	if env.Out.WantsJSON() {
		return errors.Join(env.Out.JSON(output.Object{{"moved", moved}}), err)
	}
	return err
}

// askNewestStatus returns the status from the node that leads the system shard: the map of others may be a
// second behind.
func askNewestStatus(ctx context.Context, env *cmdenv.Env) (*health.Report, error) {
	answer, err := admin.Call(ctx, env.SystemLeader(env.Timeout), admin.Conn.ClusterStatus, &adminv1.ClusterStatusRequest{})
	if err != nil {
		return nil, err
	}
	return admin.Diagnose(answer), nil
}
