package writes

import (
	"sync/atomic"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/lease"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
)

// Propose hands writes to the shard. See Write for how and when it is answered.
func (w *Writer) Propose(write *replica.Write) {
	c := &writeCall{Write: write}
	err := w.enqueue(c)
	if err == nil {
		return
	}
	if kverr.KindOf(err) == kverr.Overloaded {
		w.shared.counters.overloaded.Add(uint64(len(write.Ops)))
	}
	c.refuse(phaseWaiting, err)
}

func (w *Writer) enqueue(c *writeCall) (err error) {
	c.growing = growing(c.Ops)
	t := w.role.Leadership()
	switch {
	case len(c.Ops) == 0:
		return kverr.New(kverr.Invalid, "the write has no operations")
	case c.growing > replica.MaxGrowingOps:
		return kverr.New(kverr.TooLarge, "the write has %d operations that return or rewrite existing values; at most %d are allowed",
			c.growing, replica.MaxGrowingOps)
	case t == nil || w.role.Transferring():
		return w.role.Unavailable()
	}
	if err := w.applied.Frozen(); err != nil {
		return err
	}
	c.urgent, err = w.admission.Admit(c.Write, &t.Flow)
	if err != nil {
		return err
	}
	return w.queue.put(c)
}

func growing(ops []state.Op) (n int) {
	for i := range ops {
		if ops[i].Grows() {
			n++
		}
	}
	return n
}

// A call moves through these phases. Whoever swaps it out of a phase owns the
// next step, so Done runs exactly once and never while the caller's buffers are
// being read.
const (
	phaseWaiting  = iota // queued; the sweeper may answer it
	phaseBusy            // its buffers are being read; nobody else may answer it
	phaseProposed        // encoded; the apply loop or the sweeper may answer it
	phaseAnswered
)

// writeCall is one Write on its way.
type writeCall struct {
	*replica.Write
	phase   atomic.Int32
	bytes   int
	growing int    // see MaxGrowingOps
	urgent  bool   // it does not wait for flow control
	blocked []bool // by operation: it waits for cache leases and is not in the entry; nil for none
	// entry is nil unless the call is in an entry. It is set in phaseBusy.
	entry *entryProgress
}

// proposed is how many of the call's operations are in its entry.
func (c *writeCall) proposed() int {
	n := len(c.Ops)
	for _, blocked := range c.blocked {
		if blocked {
			n--
		}
	}
	return n
}

func (c *writeCall) appendProposed(ops []state.Op) []state.Op {
	if c.blocked == nil {
		return append(ops, c.Ops...)
	}
	for i, blocked := range c.blocked {
		if !blocked {
			ops = append(ops, c.Ops[i])
		}
	}
	return ops
}

func (c *writeCall) move(from, to int32) bool { return c.phase.CompareAndSwap(from, to) }

// refuse answers with err if the call is still in phase from.
func (c *writeCall) refuse(from int32, err error) bool {
	if !c.move(from, phaseAnswered) {
		return false
	}
	c.entry.copyTo(&c.Timeline)
	c.Done(nil, 0, err)
	return true
}

// answer completes a call with the results of its proposed operations.
func (c *writeCall) answer(results []state.Result, version uint64) {
	if c.move(phaseProposed, phaseAnswered) {
		c.entry.copyTo(&c.Timeline)
		c.Done(lease.WithBlocked(results, c.blocked), version, nil)
	}
}
