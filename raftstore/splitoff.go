package raftstore

import (
	"context"
	"fmt"

	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storage/logstore"
	"github.com/ringfort/ringfort/raftstore/storage/statedb"
	"github.com/ringfort/ringfort/shardmap"
)

// splitOff is a shard that a split has made here, and whose record need not be durable yet.
//
// Its log begins before that (L2 asks for the reverse elsewhere): a flush would keep its keys from
// everybody, and has the database compact all that it holds, again with each split. A crash may
// then leave a log without a record. That is no loss: the record is written in one batch with the
// applied index of the shard that was split, so if it is gone, that shard's log still has the
// split. That it was committed is sure: the new shard's log has begun. So the next start applies it
// again without asking anybody (applySplits), and StartChild finds the log that is there. What follows
// in that log is applied again too.
//
// So the log of the shard that was split must not go before the record is durable: truncations go
// up to what is durable, an ingest flushes first, and everything else asks keepSplitOffs.
type splitOff struct {
	of    shardmap.ShardID // who was split
	index uint64           // of the split, in the log of that shard
	from  shardmap.Slot
}

// keepSplitOffs makes durable what the log of a shard would bring back, since that log is about to
// go. What it has not brought back since the last start is lost here, and quarantined. The caller
// has the turn of lifecycle.
func (s *Store) keepSplitOffs(ctx context.Context, of shardmap.ShardID) error {
	for shard, b := range s.splitOffs {
		if b.of != of {
			continue
		}
		_, settled := s.quarantined.get(shard)
		if !settled {
			var err error
			if _, settled, err = s.engine.DurableApplied(shard, b.from); err != nil {
				return err
			}
		}
		if settled {
			delete(s.splitOffs, shard)
			continue
		}
		rec, found, err := state.ReadRecord(statedb.Read(s.engine.State()), b.from)
		switch {
		case err != nil:
			return err
		case found && rec.Shard == shard:
			err = s.engine.FlushWithin(ctx)
		case s.engine.Log().Info(uint64(shard)).Replica != 0:
			err = s.quarantineReplica(Quarantined{Shard: shard, Replica: shardmap.ReplicaID(s.engine.Log().Info(uint64(shard)).Replica),
				Reason: "the shard that it was split off has left this node before it had applied the split again"})
		}
		if err != nil {
			return err
		}
		delete(s.splitOffs, shard)
	}
	return nil
}

// awaitSplits finds the logs without a record whose shards come back with the log of the one that
// was split, which is sound, or comes back itself. It adds those whose own log is damaged to quarantined.
func (s *Store) awaitSplits(sound []resident, known map[uint64]bool, quarantined map[logstore.Member]string) error {
	type source struct {
		shard   shardmap.ShardID
		applied uint64 // what it does not apply again
	}
	var sources []source
	for _, r := range sound {
		applied, _, err := state.LoadApplied(statedb.Read(s.engine.State()), r.record.Arc.From)
		if err != nil {
			return fmt.Errorf("raftstore: shard %d: read its applied index: %w", r.record.Shard, err)
		}
		sources = append(sources, source{r.record.Shard, applied.Index})
	}
	for i := 0; i < len(sources); i++ { // it grows
		of := sources[i]
		for _, group := range s.engine.Log().Groups() {
			child, info := shardmap.ShardID(group), s.engine.Log().Info(group)
			if _, found := s.splitOffs[child]; found || known[group] || info.Replica == 0 || info.Quarantined != "" || info.Boundary <= of.applied {
				continue
			}
			from, made := s.engine.MadeBy(of.shard, child, info)
			if !made {
				continue
			}
			_, damage, err := s.engine.CheckLog(child, info.Boundary)
			if err != nil {
				return fmt.Errorf("raftstore: shard %d: %w", child, err)
			}
			if damage != nil {
				quarantined[logstore.Member{Group: group, Replica: info.Replica}] = damage.Error()
				if err := s.quarantineReplica(Quarantined{Shard: child, Replica: shardmap.ReplicaID(info.Replica), Reason: damage.Error()}); err != nil {
					return err
				}
				continue
			}
			s.splitOffs[child] = splitOff{of: of.shard, index: info.Boundary, from: from}
			sources = append(sources, source{child, info.Boundary})
		}
	}
	return nil
}

// hasLeft reports whether a replica was retired or quarantined, so that its log is not applied again.
func (s *Store) hasLeft(g *group.Group) bool {
	q, held := s.quarantined.get(g.Shard())
	return held && q.Replica == g.Replica() || s.engine.Log().IsRetired(logstore.Member{Group: uint64(g.Shard()), Replica: uint64(g.Replica())})
}
