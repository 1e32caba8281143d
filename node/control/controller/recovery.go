package controller

import (
	"context"
	"slices"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/control/catalog"
	"github.com/ringfort/ringfort/node/control/recovery"
	"github.com/ringfort/ringfort/shardmap"
)

// Recover reports the surviving replicas of a shard that has permanently lost quorum and names the
// best one. If wanted is that replica, the shard is recovered from it. by identifies the operator in
// the event.
//
// A shard must never be recovered from two replicas. All nodes that see the same survivors choose the
// same one, and for every shard except the system shard the choice is first written to the catalog,
// once. If the lost replicas return, they find that the map does not name them and are retired.
func (c *Controller) Recover(ctx context.Context, shard shardmap.ShardID, wanted shardmap.ReplicaID, by string) (*adminv1.RecoverShardResponse, error) {
	found, err := c.recoverShard(ctx, shard, wanted, by)
	if err != nil {
		return nil, err
	}
	return found.toProto(), nil
}

// recoverShard finds the surviving replicas and recovers the shard from the best one, if that is the
// wanted one.
func (c *Controller) recoverShard(ctx context.Context, shard shardmap.ShardID, wanted shardmap.ReplicaID, by string) (*remains, error) {
	system, err := c.Lead()
	if shard != shardmap.SystemShard && wanted != 0 && err != nil {
		return nil, err
	}
	known, exists := c.cluster.Map().Shard(shard)
	if !exists {
		return nil, kverr.New(kverr.Invalid, "there is no shard %d", shard)
	}
	found := c.remainsOf(ctx, known)
	if err := found.choose(); err != nil || wanted == 0 {
		return found, err
	}
	best := found.best
	if best.ID != wanted {
		return nil, kverr.New(kverr.Conflict, "shard %d: replica %d on node %s is now a better choice than replica %d: run the command again", shard, best.ID, c.NameOf(best.Node), wanted)
	}
	var newest catalog.Copies
	goal := found.record
	goal.Replicas = []shardmap.Replica{{ID: best.ID, Node: best.Node, Role: shardmap.Voter}}
	goal.MemberEpoch += recovery.Margin
	switch {
	case shard != shardmap.SystemShard:
		if goal, err = system.ClaimRecovery(ctx, found.record, goal); err != nil {
			return nil, err
		}
	case best.Node != c.cfg.Self.ID:
		return nil, kverr.New(kverr.NotLeader, "the system shard must be recovered by node %s, which has the surviving replica", c.NameOf(best.Node))
	default:
		if err := c.checkSystemFences(); err != nil {
			return nil, err
		}
		resume, err := c.Pause(ctx) // no id may be allocated before MakeUpForMissed
		if err != nil {
			return nil, err
		}
		defer resume()
		newest = c.cluster.NewestCopies(ctx) // before the recovered shard can replace them
	}
	c.log.Warn("recovering a shard from one replica; writes that only the other replicas had are lost", "shard", shard, "replica", best.ID, "node", best.Node.Short(),
		"last_index", found.left[best.Node].LastIndex, "by", by)
	rec, err := c.shards.Recover(ctx, goal, found.term+recovery.Margin)
	if err != nil {
		return nil, err
	}
	if system, err = c.Lead(); err != nil {
		return nil, err
	}
	if shard == shardmap.SystemShard {
		if err := system.MakeUpForMissed(ctx, newest); err != nil {
			return nil, err
		}
	}
	c.RecordEvent(ctx, system, &adminv1.Event{Kind: catalog.EventRecovery, Shard: uint64(shard), Node: string(best.Node), Detail: "by " + by})
	return found, c.tellMap(ctx, system, rec)
}

// checkSystemFences refuses to recover from a local replica of the system shard that has missed the
// recreation of a shard. Its map would drop the new shard and let the lost one run again (RC3).
func (c *Controller) checkSystemFences() error {
	system, runs := c.cluster.Catalog()
	if !runs {
		return kverr.New(kverr.Unavailable, "the system shard's replica on node %s has stopped: retry the command", c.cfg.Self.Name)
	}
	applied, err := system.AppliedMap()
	if err != nil {
		return err
	}
	for _, f := range c.cluster.Map().Fences() {
		if !slices.Contains(applied.Fences(), f) {
			return kverr.New(kverr.Conflict, "the surviving replica of the system shard does not know that shard %d was recreated: "+
				"run kvctl shard recreate %d --discard-replicas, which uses the newest shard map", f.Shard, shardmap.SystemShard)
		}
	}
	return nil
}
