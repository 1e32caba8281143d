package role

import (
	"time"

	"github.com/ringfort/ringfort/raftstore/group/role/leaderlease"
)

// MayLease reports whether the setting allows leader leases.
func (r *Role) MayLease() bool {
	return r.shared.leaderLeases.Load()
}

// LeaseRecorded reports whether the shard's log says that its leaders may hold a lease.
func (r *Role) LeaseRecorded() bool { return r.applied.Current().LeaderLeases }

// TakeRenewal reports whether the lease wants a round even if no reader waits.
func (r *Role) TakeRenewal() bool {
	t := r.leadership.Load()
	return t != nil && t.LeaderLease.TakeRenewal()
}

// OutwaitLeaderLease returns once no earlier leader can read under a lease (LL3), or false if the
// leadership ends first. Its first entry must be applied, or the switch could be out of date.
func (r *Role) OutwaitLeaderLease(t *Leadership) bool {
	if !r.LeaseRecorded() {
		return true
	}
	r.shared.counters.leaseWaits.Add(1)
	t.outwaits.Store(true)
	t.LeaderLease.Review() // this node's setting may be off
	for {
		left := t.began + leaderlease.Hold - r.shared.Clock.Mono()
		if left <= 0 {
			return true
		}
		select {
		case <-time.After(left):
		case <-t.done:
			return false
		}
	}
}

// HoldsGets reports whether this replica will serve once it has waited for a predecessor's lease.
// Clients' gets wait with it. If they were refused, their backoff would prolong the failover.
func (r *Role) HoldsGets() bool {
	t := r.leadership.Load()
	return t != nil && t.outwaits.Load() && !t.ready.Load()
}
