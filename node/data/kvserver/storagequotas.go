package kvserver

import (
	"slices"

	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/prefixquota"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/kvop"
)

// This file enforces storage quotas (docs/design/users.md). The writes of all ports pass through it. While no quota is
// exceeded, it looks at none of them (QU3).

// SetFullQuotas replaces the quotas that refuse writes. With nil, there are none.
func (s *Server) SetFullQuotas(full *prefixquota.Full) { s.fullQuotas.Store(full) }

// refuseForQuotas refuses the writes that would add data under an exceeded quota. That is left to the
// shard's leader, so that a client gets the same answer through every node.
func refuseForQuotas(p *routing, t *shardBatch, in requestBatch) {
	if t.fullQuotas == nil || len(t.writes) == 0 {
		return
	}
	if t.group.Leases() == nil { // it does not lead
		return
	}
	t.writes = slices.DeleteFunc(t.writes, func(index int32) bool {
		op := in.ops[index]
		write := kvop.Write(op, state.RequestID{})
		exceeded, move := checkQuotas(t.fullQuotas, &write)
		if exceeded == nil || move || t.keepForRecall(index, op, exceeded.Refusal()) {
			return false
		}
		t.charge -= requestBytes(op, in.estimate)
		p.refuse(int(index), exceeded.Refusal(), redirect{shard: t.shard})
		return true
	})
}

// measureMoves makes the state machine refuse those moves under an exceeded quota that grow the data.
func (b *writeBatch) measureMoves() {
	if b.fullQuotas == nil {
		return
	}
	for i := range b.write.Ops {
		op := &b.write.Ops[i]
		_, move := checkQuotas(b.fullQuotas, op)
		op.Measured = move && !op.Prepaid
	}
}

// blameQuota replaces the refusal of a measured move, which would speak of a disk, with that of its quota.
func (b *batch) blameQuota(op *state.Op, err error) error {
	if b.fullQuotas == nil || kverr.KindOf(err) != kverr.NoSpace {
		return err
	}
	if exceeded, _ := checkQuotas(b.fullQuotas, op); exceeded != nil {
		return exceeded.Refusal()
	}
	return err
}

// checkQuotas returns the exceeded quota under which a client's operation may add data, or nil (QU1).
// Such an operation is refused unless it is a move, which the state machine then has to measure. It must
// write only under that quota, because what it removes elsewhere makes no room there (QU2).
func checkQuotas(full *prefixquota.Full, op *state.Op) (exceeded *prefixquota.Quota, move bool) {
	if op.RestoreFence != 0 { // a backup may hold more than its own quotas allow
		return nil, false
	}
	table, hit := full.Exceeded, prefixquota.None
	for leaf := range op.Leaves() {
		if hit == prefixquota.None && mayAdd(leaf) {
			hit = table.Innermost(leaf.Key)
		}
	}
	if hit == prefixquota.None {
		return nil, false
	}
	exceeded = &table.Quotas()[hit]
	farExceeded, hasAllowance := false, op.Prepaid
	for leaf := range op.Leaves() {
		staysInside := table.Covers(hit, leaf.Key)
		if mayAdd(leaf) {
			staysInside = table.Innermost(leaf.Key) == hit
			farExceeded = farExceeded || full.FarExceeded.Innermost(leaf.Key) != prefixquota.None
		}
		if !leaf.OnlyReads() && !staysInside {
			return exceeded, false
		}
		hasAllowance = hasAllowance || mayTake(leaf)
	}
	if farExceeded && hasAllowance {
		return exceeded, false
	}
	return exceeded, op.MayFit() || mayOnlyOverwrite(op)
}

// mayOnlyOverwrite reports whether all that an operation adds may replace elements, as heartbeats do. A low disk
// refuses such writes, because measuring one takes a log entry.
func mayOnlyOverwrite(op *state.Op) bool {
	for leaf := range op.Leaves() {
		if !mayAdd(leaf) {
			continue
		}
		if leaf.Kind != state.OpCollection {
			return false
		}
		switch collection.SpecOf(leaf.Value).Name {
		case "hset", "hmset", "hincrby", "hincrbyfloat", "zadd", "zincrby", "lset":
		default:
			return false
		}
	}
	return true
}

// mayTake reports whether the state machine may let an operation with this leaf add a little.
func mayTake(leaf *state.Op) bool {
	return leaf.Kind == state.OpDelete || leaf.Kind == state.OpCollection && collection.MayRemove(leaf.Value)
}

func mayAdd(leaf *state.Op) bool {
	if leaf.Kind == state.OpCollection {
		return collection.FlagsOf(leaf.Value)&collection.Adds != 0
	}
	return leaf.Kind == state.OpPut || leaf.Kind == state.OpAdd
}
