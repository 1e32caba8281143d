package health

import "github.com/ringfort/ringfort/internal/seedmark"

// seedingHint replaces the advice on elections and repairs for shards that wait for their keys.
const seedingHint = "wait for kvctl cluster init --from to finish, or run it again if it was interrupted"

// awaitsSeed reports whether a shard of a new cluster has not been loaded from its backup yet.
func (s *Report) awaitsSeed(shard Shard) bool {
	return !shard.System && shard.Leader == nil && seedmark.MayAwait(s.Restoring, shard.ArcEpoch, shard.MemberEpoch)
}

func (s *Report) unseededShards() []Problem {
	ids := s.shardIDs(s.awaitsSeed)
	if len(ids) == 0 {
		return nil
	}
	return []Problem{{Code: ShardUnavailable, Shards: ids, What: s.shardsHave(ids) + " not been loaded from the backup yet", Hint: seedingHint}}
}

// Replicated returns how many shards serve and have all their voters.
func (s *Report) Replicated() int {
	return len(s.shardIDs(func(shard Shard) bool { return shard.Ready && len(shard.voters()) >= int(s.Factor) }))
}
