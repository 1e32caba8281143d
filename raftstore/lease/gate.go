package lease

import (
	"context"
	"hash/maphash"
	"iter"
	"slices"
	"time"

	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
)

// reserveFor is how long a key gets no new callbacks while its blocked write has not come back.
// Without this, readers could starve writers.
const reserveFor = time.Second

// Ticket numbers the calls of Admit. Zero means that nothing was tracked.
type Ticket uint64

// inFlight knows which keys may have a write between Admit and Applied. Keys that share a bucket are
// not told apart, which at worst postpones a lease.
type inFlight struct {
	admitted, applied Ticket
	lastWrite         *[1024]Ticket // by hash of the key
	lastFlush         Ticket
	flushWaitsUntil   time.Duration // no callbacks are added before this, unless a flush is admitted
}

var seed = maphash.MakeSeed()

func (f *inFlight) bucket(name []byte) *Ticket {
	if f.lastWrite == nil {
		f.lastWrite = new([1024]Ticket)
	}
	return &f.lastWrite[maphash.Bytes(seed, name)%uint64(len(f.lastWrite))]
}

func (f *inFlight) writing(name []byte) bool { return max(*f.bucket(name), f.lastFlush) > f.applied }

// Admit is the gate in front of the log (CL4). It revokes the callbacks on the keys of ops and returns
// which operations must be left out of the entry, or nil if none. It also fills in the contents of an
// OpLeasePrefixes, which must be alone in ops.
//
// One goroutine calls it, in the order of the log. The ticket goes to Applied.
func (t *Table) Admit(ops []state.Op) (blocked []bool, ticket Ticket) {
	changesPrefixes := len(ops) == 1 && ops[0].Kind == state.OpLeasePrefixes
	if !changesPrefixes && !t.active.Load() {
		return nil, 0
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.opts.Now()
	t.admitted++
	if changesPrefixes {
		ops[0] = state.LeasePrefixesOp(t.beginPrefixChange(now))
		return nil, t.admitted
	}
	for i := range ops {
		if t.admit(&ops[i], now) {
			continue
		}
		if blocked == nil {
			blocked = make([]bool, len(ops))
		}
		blocked[i] = true
	}
	return blocked, t.admitted
}

// WithBlocked returns a result for each operation of a call to Admit, given the results of those that
// were not blocked.
func WithBlocked(results []state.Result, blocked []bool) []state.Result {
	if blocked == nil {
		return results
	}
	all := make([]state.Result, len(blocked))
	for i := range all {
		if all[i].Verdict = replica.Blocked; !blocked[i] {
			all[i], results = results[0], results[1:]
		}
	}
	return all
}

// AdmitAll is Admit for operations that must stay together: it blocks all of them or none.
func (t *Table) AdmitAll(ops []state.Op) (blocked []bool, ticket Ticket) {
	if !t.active.Load() {
		return nil, 0
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.opts.Now()
	t.admitted++
	free := true
	for i := range ops {
		free = t.revokeFor(&ops[i], now) && free
	}
	if !free {
		return slices.Repeat([]bool{true}, len(ops)), t.admitted
	}
	for i := range ops {
		t.markInFlight(&ops[i])
	}
	return nil, t.admitted
}

func (t *Table) admit(op *state.Op, now time.Duration) bool {
	free := t.revokeFor(op, now)
	if free {
		t.markInFlight(op)
	}
	return free
}

// revokeFor revokes the callbacks on the keys of an operation, and reports whether it may be proposed.
func (t *Table) revokeFor(op *state.Op, now time.Duration) bool {
	free := !t.Closed() // its callbacks are gone, but not its holders' leases
	if isFlush(op) {
		return t.revokeForFlush(op.Step.Flush, now) && free
	}
	for name := range t.guardedKeys(op) {
		k := t.keyWithLiveCallbacks(name, now)
		if k != nil {
			t.revoke(k, now)
		}
		free = free && k == nil && !t.inGrace(name, now)
	}
	return free
}

func (t *Table) markInFlight(op *state.Op) {
	if isFlush(op) {
		t.lastFlush, t.flushWaitsUntil = t.admitted, 0
	}
	for name := range t.guardedKeys(op) {
		*t.bucket(name) = t.admitted
		if k := t.keys[string(name)]; k != nil {
			t.unreserve(k)
		}
	}
}

// Applied reports that the entry with a ticket, and so every earlier one, is applied and visible to
// reads. stored are the shard's prefixes after it.
func (t *Table) Applied(ticket Ticket, stored []string) {
	if ticket == 0 {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.applied = max(t.applied, ticket)
	if t.changing != 0 && t.applied >= t.changing {
		t.settlePrefixes(stored)
	}
}

// Wait returns when an operation that Admit has blocked should be proposed again, or ctx's error.
func (t *Table) Wait(ctx context.Context, op *state.Op) error {
	for {
		cleared, limit := t.obstacle(op)
		if limit <= 0 {
			return nil
		}
		timer := time.NewTimer(limit)
		select {
		case <-cleared:
		case <-timer.C:
		case <-t.closed:
		case <-ctx.Done():
		}
		timer.Stop()
		if err := ctx.Err(); err != nil {
			return err
		}
	}
}

// obstacle returns a signal and a time after which an operation may be free, or zero if it is.
func (t *Table) obstacle(op *state.Op) (cleared <-chan struct{}, limit time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.Closed() {
		return nil, 0
	}
	now := t.opts.Now()
	if isFlush(op) {
		return nil, t.flushObstacle(now)
	}
	for name := range t.guardedKeys(op) {
		if t.inGrace(name, now) {
			return nil, t.graceEnd - now
		}
		if k := t.keyWithLiveCallbacks(name, now); k != nil && k.revoked > 0 {
			limit = Hold
			for _, c := range k.callbacks {
				limit = min(limit, c.lease.expires-now)
			}
			return k.cleared, limit
		}
	}
	return nil, 0
}

// inGrace reports whether a key may be leased by an earlier leadership (CL6).
func (t *Table) inGrace(name []byte, now time.Duration) bool {
	if now >= t.graceEnd {
		return false
	}
	_, inherited := covering(t.inherited, name)
	return inherited
}

// keyWithLiveCallbacks drops the expired leases on a key, and returns the key if any are left.
func (t *Table) keyWithLiveCallbacks(name []byte, now time.Duration) *key {
	k := t.keys[string(name)]
	if k == nil {
		return nil
	}
	for i := len(k.callbacks) - 1; i >= 0; i-- { // backwards, since a removal moves the last one
		t.live(k.callbacks[i].lease, now)
	}
	if len(k.callbacks) == 0 {
		return nil
	}
	return k
}

func (t *Table) reserve(k *key, now time.Duration) {
	k.quietUntil, t.quiet[k] = now+reserveFor, struct{}{}
}

func (t *Table) unreserve(k *key) {
	k.quietUntil = 0
	delete(t.quiet, k)
	t.prune(k)
}

// guardedKeys yields the keys under a leased prefix that an operation may write. A sweep writes none
// of interest, because those were revoked in advance (CL9). A transaction over several slots passes
// the gate when it prepares; from then on its locks keep reads, and so new leases, waiting.
func (t *Table) guardedKeys(op *state.Op) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		visit := func(op *state.Op) bool {
			if op.Kind == state.OpGet || op.Kind == state.OpSweep || op.Kind == state.OpReclaim || op.Kind == state.OpUnindex || op.Kind == state.OpBuildRanks || op.Kind == state.OpVerify || op.Kind == state.OpStep {
				return true
			}
			_, guarded := covering(t.guarded, op.Key)
			return !guarded || yield(op.Key)
		}
		if op.Txn == nil {
			visit(op)
			return
		}
		for _, branch := range [...][]state.Op{op.Txn.Then, op.Txn.Else} {
			for i := range branch {
				if !visit(&branch[i]) {
					return
				}
			}
		}
	}
}
