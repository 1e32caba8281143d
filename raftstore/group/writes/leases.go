package writes

import (
	"context"
	"time"

	"github.com/ringfort/ringfort/raftstore/group/admission"
	"github.com/ringfort/ringfort/raftstore/group/role"
	"github.com/ringfort/ringfort/raftstore/group/role/leaderlease"
	"github.com/ringfort/ringfort/raftstore/lease"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/storage/diskspace"
)

// prefixesTimeout is how long a change of the lease prefixes may wait in the write queue.
const prefixesTimeout = time.Second

// NewLeaseTable returns the table of cache leases for a new leadership.
func (w *Writer) NewLeaseTable() *lease.Table {
	return lease.NewTable(lease.Options{Shard: w.shard, Now: w.shared.Clock.Mono, ShardTime: w.role.ShardNow, ProposePrefixes: func() {
		w.Propose(&replica.Write{
			Ops: []state.Op{state.LeasePrefixesOp(nil)}, Deadline: time.Now().Add(prefixesTimeout),
			Done: func([]state.Result, uint64, error) {}, // the table asks again if it is lost
		})
	}})
}

// gate passes calls through the lease table (CL4). It answers those that are blocked completely, and
// returns the others with the ticket of the last.
func (w *Writer) gate(t *role.Leadership, calls []*writeCall) (admitted []*writeCall, ticket lease.Ticket) {
	admitted = calls[:0]
	for _, c := range calls {
		var own lease.Ticket
		if c.Indivisible {
			c.blocked, own = t.CacheLeases.AdmitAll(c.Ops)
		} else {
			c.blocked, own = t.CacheLeases.Admit(c.Ops)
		}
		if ticket = max(ticket, own); c.proposed() > 0 {
			admitted = append(admitted, c)
			continue
		}
		w.queue.release([]*writeCall{c})
		c.move(phaseBusy, phaseProposed)
		c.answer(nil, w.applied.Current().Version)
	}
	return admitted, ticket
}

// maySwitch reports whether the shard can take a switch now.
func (w *Writer) maySwitch() bool {
	return w.applied.Frozen() == nil && !w.admission.Quorum().Has(admission.QuorumFull) && w.engine.Space().Level() < diskspace.Critical
}

// proposeLeaseSwitch brings the switch in line with the setting. The proposer calls it, and only once
// the leadership is ready: before that, turning it off would cut short a successor's wait (LL3).
func (w *Writer) proposeLeaseSwitch(t *role.Leadership) {
	if !w.maySwitch() {
		return // it is always safe to leave the switch unchanged
	}
	id := w.shared.proposalCount.Add(1)
	if on, propose := t.LeaderLease.NextSwitch(id, w.role.MayLease(), w.role.LeaseRecorded); propose {
		w.role.Raft().Apply(state.LeaseSwitch{Term: t.Term, ID: id, On: on}.AppendTo(nil), 0) // its future may never resolve
	}
}

// GiveUpLeaderLease turns the switch off before a transfer, so that the successor need not wait. If
// that fails, it does wait.
func (w *Writer) GiveUpLeaderLease(ctx context.Context, t *role.Leadership) (resume func()) {
	resume = t.LeaderLease.Suspend()
	t.LeaderLease.Review()
	ctx, cancel := context.WithTimeout(ctx, leaderlease.Hold)
	defer cancel()
	_ = w.role.PollUntil(ctx, t, func() bool { return !w.maySwitch() || t.LeaderLease.Settled() && !w.role.LeaseRecorded() })
	return resume
}
