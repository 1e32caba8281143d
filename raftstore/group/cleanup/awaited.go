package cleanup

import (
	"bytes"
	"slices"
	"sync"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
)

// Expire removes keys that a linearizable read has found expired, or waits with the others who found
// them. It then calls then, which must not block, with nil or the reason why the keys may remain.
func (r *Replica) Expire(sweeps []state.Op, deadline time.Time, then func(error)) {
	mine := r.awaited.join(sweeps, then)
	if len(mine) == 0 {
		return
	}
	if others := time.Now().Add(proposalTimeout); deadline.Before(others) {
		deadline = others
	}
	r.env.Propose(&replica.Write{Ops: mine, Deadline: deadline, Done: func(results []state.Result, _ uint64, err error) {
		switch {
		case slices.ContainsFunc(results, func(res state.Result) bool { return res.Verdict == state.Locked }):
			err = kverr.New(kverr.Deadline, "shard %d: an expired key is locked by a transaction", r.env.ID)
		case kverr.KindOf(err) == kverr.OutcomeUnknown:
			err = kverr.New(kverr.Unavailable, "shard %d: the removal of an expired key was proposed, but its outcome is not known yet", r.env.ID)
		}
		r.awaited.finish(mine, err)
	}})
}

// awaitedSweeps keeps one sweep in flight per key, however many readers a hot key has when it expires.
// It needs no limit of its own, since each sweep has a reader that was admitted.
type awaitedSweeps struct {
	mu      sync.Mutex
	readers map[sweepID][]*reader
}

// sweepID includes the deadline, because a key that was written again needs another sweep.
type sweepID struct {
	key      string
	deadline uint64
}

// reader waits for the sweeps of all the expired keys that it has found.
type reader struct {
	left int
	err  error // the first; see outweighs
	then func(error)
}

// join has then called when all sweeps have ended, and returns those that were not in flight yet. The
// caller must propose them and call finish.
func (a *awaitedSweeps) join(sweeps []state.Op, then func(error)) (mine []state.Op) {
	r := &reader{left: len(sweeps), then: then}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.readers == nil {
		a.readers = make(map[sweepID][]*reader)
	}
	for _, sweep := range sweeps {
		id := sweepID{string(sweep.Key), sweep.Deadline}
		if a.readers[id] == nil {
			sweep.Key = bytes.Clone(sweep.Key) // it may outlive the read that it is borrowed from
			mine = append(mine, sweep)
		}
		a.readers[id] = append(a.readers[id], r)
	}
	return mine
}

// finish reports the outcome of sweeps to their readers.
func (a *awaitedSweeps) finish(sweeps []state.Op, err error) {
	var finished []*reader
	a.mu.Lock()
	for _, sweep := range sweeps {
		id := sweepID{string(sweep.Key), sweep.Deadline}
		for _, r := range a.readers[id] {
			if r.err == nil || outweighs(err, r.err) {
				r.err = err
			}
			r.left--
			if r.left == 0 {
				finished = append(finished, r)
			}
		}
		delete(a.readers, id)
	}
	a.mu.Unlock()
	for _, r := range finished {
		r.then(r.err)
	}
}

// outweighs reports whether an error tells a reader more than one that it was told of
// another key. A read goes on after one of kind NoSpace, and tries again after Deadline;
// after every other it must not be answered as though its leader led.
func outweighs(err, than error) bool { return err != nil && !readGoesOn(err) && readGoesOn(than) }

func readGoesOn(err error) bool {
	kind := kverr.KindOf(err)
	return kind == kverr.NoSpace || kind == kverr.Deadline
}
