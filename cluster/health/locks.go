package health

import (
	"fmt"
	"maps"
	"slices"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
)

// stuckLockSeconds is the age at which a lock is a problem. It allows for an election in the home
// shard and for the recovery of the transaction afterwards.
const stuckLockSeconds = 5

// Locks describes the unfinished cross-shard transactions of a shard.
type Locks struct {
	Keys         uint64  `json:"locked_keys"`
	Transactions uint64  `json:"open_transactions"` // whose home is this shard
	OldestAge    float64 `json:"oldest_lock_s"`
	WaitsFor     uint64  `json:"waits_for_shard"` // the shard that decides the oldest lock; 0 if none is known
}

// locksOf takes the locks of the replica that has applied the most, because one that lags may
// still have locks that the shard has released. Among equals, it takes the one that has known its
// lock for the longest time.
func locksOf(replicas []*adminv1.ReplicaStatus) *Locks {
	var best *adminv1.ReplicaStatus
	age := func(r *adminv1.ReplicaStatus) uint64 { return r.GetLocks().GetOldest().GetAgeUs() }
	for _, r := range replicas {
		if best == nil || r.GetApplied() > best.GetApplied() || r.GetApplied() == best.GetApplied() && age(r) > age(best) {
			best = r
		}
	}
	l := best.GetLocks()
	if l == nil {
		return nil
	}
	return &Locks{Keys: l.GetLockedKeys(), Transactions: l.GetOpenTransactions(), OldestAge: seconds(age(best)), WaitsFor: l.GetOldest().GetHomeShard()}
}

// stuckLocks returns one problem for each home shard that old locks wait for. A shard without a
// serving leader cannot release its own locks, and is reported as unavailable instead.
func (s *Report) stuckLocks() (all []Problem) {
	unserved := s.unservedIDs()
	waiting, oldest := map[uint64][]uint64{}, map[uint64]float64{} // by home shard
	for _, shard := range s.Shards {
		if l := shard.Locks; l != nil && l.OldestAge >= stuckLockSeconds && !slices.Contains(unserved, shard.ID) {
			waiting[l.WaitsFor], oldest[l.WaitsFor] = append(waiting[l.WaitsFor], shard.ID), max(oldest[l.WaitsFor], l.OldestAge)
		}
	}
	for _, home := range slices.Sorted(maps.Keys(waiting)) {
		name := fmt.Sprint("shard ", home)
		if home == 0 {
			name = "its deciding shard"
		}
		p := Problem{
			Code: LocksStuck, Shards: waiting[home],
			What: fmt.Sprintf("%s keys locked for %.0f s by a transaction that waits for %s", s.shardsHave(waiting[home]), oldest[home], name),
			Hint: "locks are normally released within seconds, so check again; if they remain, check the links between the leaders " +
				"with kvctl cluster nodes, and their queues with kvctl cluster shards -o json (docs/troubleshooting.md)",
		}
		if slices.Contains(unserved, home) {
			p.Hint = "restore the quorum of " + name + ", which releases the locks; until then, the locked keys cannot be written, " +
				"and linearizable reads of them may fail"
		}
		all = append(all, p)
	}
	return all
}
