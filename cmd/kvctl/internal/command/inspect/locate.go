package inspect

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/tables"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// LocateCommand returns kvctl locate.
func LocateCommand(env *cmdenv.Env) *cobra.Command {
	var f output.Coding
	cmd := &cobra.Command{
		Use:        "locate KEY",
		SuggestFor: []string{"keyslot", "where"},
		Short:      "Show the slot, shard, leader and replicas of a key",
		Long: `Show the slot of a key, the shard that owns the slot, and the shard's leader and
replicas. If the nodes have zones, ZONES lists them in the order of the replicas. The key does
not have to exist and is not sent to the cluster. The command needs the view permission.

-o json prints key, slot, shard, leader (null when none is known) and replicas, the last
two as in kvctl cluster shards. A replica also has zone if its node has one.`,
		Example: "  kvctl locate '{user17}/cart'",
		Args:    cmdline.Arguments("KEY"),
		RunE: func(cmd *cobra.Command, args []string) error {
			keys, err := f.DecodeAll(args)
			if err != nil {
				return err
			}
			if keys[0] == "" {
				return exit.Usagef("usage: "+cmd.UseLine(), "the key is empty")
			}
			return locate(cmd.Context(), env, f, keys[0])
		},
	}
	f.Register(cmd)
	return cmd
}

func locate(ctx context.Context, env *cmdenv.Env, c output.Coding, key string) error {
	status, err := env.Cluster.Status(ctx)
	if err != nil {
		return err
	}
	if status.ClusterID == "" {
		return kverr.NotInitialized
	}
	slot := uint32(shardmap.SlotOf([]byte(key)))
	i := slices.IndexFunc(status.Shards, func(s health.Shard) bool { return !s.System && s.From <= slot && slot < s.To })
	if i < 0 {
		return kverr.New(kverr.Unavailable, "no shard owns slot %d yet: retry when the cluster has formed", slot)
	}
	shard := status.Shards[i]
	replicas := withZones(shard.Replicas, status.Nodes)
	if env.Out.WantsJSON() {
		return env.Out.JSON(output.Object{c.Field("key", key), {"slot", slot}, {"shard", shard.ID}, {"leader", shard.Leader}, {"replicas", replicas}})
	}
	header := "SLOT\tSHARD\tLEADER\tREPLICAS\tSTATE"
	row := output.Fields(slot, shard.ID, leaderCell(shard), strings.Join(output.Strings(replicas, zonedReplica.Label), " "), tables.ShardCondition(shard))
	if slices.ContainsFunc(replicas, func(r zonedReplica) bool { return r.Zone != "" }) {
		zones := output.Strings(replicas, func(r zonedReplica) string { return cmp.Or(r.Zone, "-") })
		header, row = output.Fields(header, "ZONES"), output.Fields(row, strings.Join(zones, " "))
	}
	return env.Out.Table(header, []string{row})
}

// zonedReplica is a replica with the zone of its node.
type zonedReplica struct {
	health.Replica
	Zone string `json:"zone,omitempty"`
}

func withZones(replicas []health.Replica, nodes []health.Node) []zonedReplica {
	zoned := make([]zonedReplica, len(replicas))
	for i, r := range replicas {
		zoned[i].Replica = r
		if at := slices.IndexFunc(nodes, func(n health.Node) bool { return n.ID == r.NodeID }); at >= 0 {
			zoned[i].Zone = nodes[at].Zone
		}
	}
	return zoned
}

func leaderCell(s health.Shard) string {
	if s.Leader == nil {
		return "-"
	}
	return s.Leader.Label()
}
