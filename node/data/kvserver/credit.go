package kvserver

import (
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/eviction"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/kvop"
)

// This file charges the writes under an evicting quota, so that they wait while the node makes room (QU9).

// Credits returns how much the node may add under the evicting quotas. The caller renews them.
func (s *Server) Credits() *eviction.Credits { return s.credits }

// chargeFor returns the most that operations can add. Only the leader of their shard counts that.
func chargeFor(credits *eviction.Credits, group Group, ops []state.Op) (charge eviction.Charge) {
	if !credits.Active() || group.Leases() == nil {
		return charge
	}
	charge = credits.NewCharge()
	for i := range ops {
		addGrowth(&charge, &ops[i])
	}
	return charge
}

func addGrowth(charge *eviction.Charge, op *state.Op) {
	if op.RestoreFence != 0 { // nothing can be evicted from the shards that a restore has closed
		return
	}
	for leaf := range op.Leaves() {
		if mayAdd(leaf) {
			charge.Add(leaf.Key, len(database.Key(leaf.Key))+len(leaf.Value))
		}
	}
}

// separateCharged keeps the writes that may have to wait from delaying the others, unless their order matters.
func (s *Server) separateCharged(writes []int32, in requestBatch) (free, charged []int32) {
	if len(writes) < 2 || in.ordered || !s.credits.Active() {
		return writes, nil
	}
	for _, index := range writes {
		charge := s.credits.NewCharge()
		write := kvop.Write(in.ops[index], state.RequestID{})
		addGrowth(&charge, &write)
		if charge.Empty() {
			free = append(free, index)
		} else {
			charged = append(charged, index)
		}
	}
	return free, charged
}

// withinCredit returns how many of n writes may share a batch, so that batching does not overfill a small quota.
func (s *Server) withinCredit(n int, at func(int) *kvv1.Operation) int {
	if n < 2 || !s.credits.Active() || isRead(at(0)) {
		return n
	}
	charge := s.credits.NewCharge()
	for i := range n {
		write := kvop.Write(at(i), state.RequestID{})
		addGrowth(&charge, &write)
		if charge.Large() {
			return max(i, 1)
		}
	}
	return n
}
