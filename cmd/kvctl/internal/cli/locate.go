package cli

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

func (a *app) locateCommand() *cobra.Command {
	var f coding
	cmd := &cobra.Command{
		Use:        "locate KEY",
		SuggestFor: []string{"keyslot", "where"},
		Short:      "Show the slot, shard, leader and replicas of a key",
		Long: `Show the slot of a key, the shard that owns the slot, and the shard's leader and
replicas. The key does not have to exist and is not sent to the cluster. The command needs
the view permission.

-o json prints key, slot, shard, leader (null when none is known) and replicas, the last
two as in kvctl cluster shards.`,
		Example:     "  kvctl locate '{user17}/cart'",
		Args:        arguments("KEY"),
		Annotations: map[string]string{needsTarget: ""},
		RunE: func(cmd *cobra.Command, args []string) error {
			keys, err := f.decodeAll(args)
			if err != nil {
				return err
			}
			if keys[0] == "" {
				return usageErrorf("usage: "+cmd.UseLine(), "the key is empty")
			}
			return a.locate(cmd.Context(), f, keys[0])
		},
	}
	f.register(cmd)
	return cmd
}

func (a *app) locate(ctx context.Context, c coding, key string) error {
	status, err := a.askStatus(ctx)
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
	if a.wantsJSON() {
		return a.printJSON(object{c.field("key", key), {"slot", slot}, {"shard", shard.ID}, {"leader", shard.Leader}, {"replicas", shard.Replicas}})
	}
	leader := "-"
	if shard.Leader != nil {
		leader = shard.Leader.Label()
	}
	replicas := strings.Join(inWords(shard.Replicas, health.Replica.Label), " ")
	return a.table("SLOT\tSHARD\tLEADER\tREPLICAS\tSTATE", []string{fields(slot, shard.ID, leader, replicas, shardCondition(shard))})
}
