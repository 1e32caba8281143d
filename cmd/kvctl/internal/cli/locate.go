package cli

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

func locateCommand(env *Env) *cobra.Command {
	var f coding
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
		Args:    arguments("KEY"),
		RunE: func(cmd *cobra.Command, args []string) error {
			keys, err := f.decodeAll(args)
			if err != nil {
				return err
			}
			if keys[0] == "" {
				return usageErrorf("usage: "+cmd.UseLine(), "the key is empty")
			}
			return locate(cmd.Context(), env, f, keys[0])
		},
	}
	f.register(cmd)
	return cmd
}

func locate(ctx context.Context, env *Env, c coding, key string) error {
	status, err := env.cluster.Status(ctx)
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
	if env.out.wantsJSON() {
		return env.out.printJSON(object{c.field("key", key), {"slot", slot}, {"shard", shard.ID}, {"leader", shard.Leader}, {"replicas", replicas}})
	}
	header := "SLOT\tSHARD\tLEADER\tREPLICAS\tSTATE"
	row := fields(slot, shard.ID, leaderCell(shard), strings.Join(inWords(replicas, zonedReplica.Label), " "), shardCondition(shard))
	if slices.ContainsFunc(replicas, func(r zonedReplica) bool { return r.Zone != "" }) {
		zones := inWords(replicas, func(r zonedReplica) string { return cmp.Or(r.Zone, "-") })
		header, row = fields(header, "ZONES"), fields(row, strings.Join(zones, " "))
	}
	return env.out.table(header, []string{row})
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
