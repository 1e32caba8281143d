package rangecheck

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ringfort/ringfort/internal/keyrange"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/data/watchhub"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/txn/locks"
	"github.com/ringfort/ringfort/shardmap"
)

// This file is the check of one node's replicas (RG1).

// Replica is a replica on this node.
type Replica interface {
	Record() shardmap.Record
	Locks() *locks.Table
	// Tail begins after the last change that was applied here.
	Tail() (watchhub.Reader, error)
}

// Current is a replica that has become current for the slots that it had at an epoch.
type Current struct {
	Replica
	Slots shardmap.Arc
	Epoch uint64
	// ScanTime is at least the shard time by which any earlier linearizable scan has hidden expired keys.
	ScanTime uint64
}

// hasReached reports whether a scan may have hidden a key that expires in some slots at a time. The history
// shows that only when the key is removed (EV1).
func (r Current) hasReached(expiration replica.ArcVersion) bool {
	return expiration.Arc.Overlaps(r.Slots) && expiration.Version <= r.ScanTime
}

var errResized = kverr.New(kverr.Unavailable, "the shard was split or merged during the check")

// localCheck is one node's part of a check.
type localCheck struct {
	*Request
	checker   *Checker
	waitUntil time.Time
	fileBytes int
	work      int
}

// checkReplicas checks as many of the slots as it can. The error says why it has left some out.
func (c *Checker) checkReplicas(ctx context.Context, req *Request, slots []shardmap.Arc) (res Result, refusal error) {
	spec := &replica.NodeReadSpec{Slots: slots}
	if req.viewed != nil { // a view can be ahead of the lock table
		spec.Level, spec.MinVersions = replica.Session, req.viewed
	}
	replicas, err := c.opts.CurrentReplicas(ctx, spec)
	if err != nil {
		return res, err
	}
	l := localCheck{Request: req, checker: c, waitUntil: time.Now().Add(req.LockWait)}
	defer func() { res.HistoryBytes = l.fileBytes }()
	// The locks of all replicas are noted first, so that the waits for them overlap.
	inWindow, windowDeadline := make([][]*locks.Lock, len(replicas)), time.Now().Add(maxWindowWait)
	for i := 0; i < len(replicas) && len(req.WindowSlots) > 0; i++ {
		inWindow[i] = replicas[i].Locks().WritersIn(nil, nil)
	}
	for i, r := range replicas {
		for _, arc := range slots {
			if !arc.Overlaps(r.Slots) {
				continue
			}
			part := r
			part.Slots = shardmap.Arc{From: max(arc.From, r.Slots.From), To: min(arc.To, r.Slots.To)}
			one, err := l.checkReplica(ctx, part)
			if one.Verdict == Unchanged && len(req.WindowSlots) > 0 {
				one.checked[0].Version = windowEnd(part, inWindow[i], windowDeadline)
			}
			res.add(one)
			if one.Verdict == Changed || kverr.KindOf(err) == kverr.Invalid {
				return res, err
			}
			refusal = cmp.Or(refusal, err)
		}
	}
	return res, refusal
}

// checkReplica notes the locks before it reads the history, because a change is recorded before its
// lock is released. Later locks belong to transactions that are ordered after this check.
func (l *localCheck) checkReplica(ctx context.Context, r Current) (Result, error) {
	writers, condition := l.writersIn(r)
	res, err := l.evaluate(ctx, r, writers)
	if err != nil || res.Verdict != Unchanged || len(writers) == 0 {
		return res, err
	}
	if l.outranks(writers) {
		switch err := awaitLocks(r, writers, l.waitUntil); {
		case err == nil:
			return l.evaluate(ctx, r, nil)
		case errors.Is(err, locks.ErrMoved):
			return Result{}, errResized
		}
	}
	res.Verdict, res.Condition = Locked, condition
	return res, nil
}

func awaitLocks(r Current, writers []*locks.Lock, deadline time.Time) error {
	released := make(chan error, 1)
	r.Locks().Await(writers, deadline, func(err error) { released <- err })
	return <-released
}

// writersIn returns the locks of other transactions that may write in the ranges, and one such range.
func (l *localCheck) writersIn(r Current) (writers []*locks.Lock, condition int) {
	if !r.Locks().Busy() {
		return nil, 0
	}
	var ranges []keyrange.Range
	var conditions []int
	for i, cond := range l.Conditions {
		if keys, ok := cond.InSlots(r.Slots); ok && l.untilIn(keys.Slots) == unbounded {
			ranges, conditions = append(ranges, keys), append(conditions, i)
		}
	}
	set, seen := keyrange.NewSet(ranges), make(map[*locks.Lock]bool)
	for _, lock := range r.Locks().WritersIn(nil, nil) {
		if seen[lock] || lock.Attempt == l.Attempt {
			continue
		}
		seen[lock] = true
		if lock.Flush != nil {
			if i := slices.IndexFunc(ranges, func(keys keyrange.Range) bool { return reaches(lock.Flush, keys) }); i >= 0 {
				writers, condition = append(writers, lock), conditions[i]
			}
		}
		for key, writes := range lock.Claims() {
			if i, found := set.Find(key); writes && found {
				writers, condition = append(writers, lock), conditions[i]
				break
			}
		}
	}
	return writers, condition
}

// outranks lets only one of the transactions that block each other wait.
func (l *localCheck) outranks(writers []*locks.Lock) bool {
	return !slices.ContainsFunc(writers, func(lock *locks.Lock) bool { return bytes.Compare(lock.Attempt[:], l.Attempt[:]) < 0 })
}

// tailOf fails if the replica's locks and buffer may belong to other slots by now.
func tailOf(r Current) (watchhub.Reader, error) {
	tail, err := r.Tail()
	if err != nil {
		return nil, err
	}
	buffered := tail.Record().Arc
	if r.Record().ArcEpoch != r.Epoch || r.Slots.From < buffered.From || r.Slots.To > buffered.To {
		return nil, errResized
	}
	return tail, nil
}

// evaluate looks for a change, or for a key that none of the writers may delete.
func (l *localCheck) evaluate(ctx context.Context, r Current, writers []*locks.Lock) (Result, error) {
	if res, err := l.findExpired(ctx, r); err != nil || res.Verdict == Changed { // first, so that the history has any removal
		return res, err
	}
	tail, err := tailOf(r)
	if err != nil {
		return Result{}, err
	}
	res := Result{Verdict: Unchanged, checked: []replica.ArcVersion{{Arc: r.Slots, Version: tail.UpTo()}}}
	var searches []search
	for i, cond := range l.Conditions {
		if slices.ContainsFunc(cond.FirstExpirations, r.hasReached) {
			res.add(Result{Verdict: Changed, Condition: i})
		}
		keys, ok := cond.InSlots(r.Slots)
		if !ok || res.Verdict == Changed {
			continue
		}
		if cond.Empty && len(cond.Since) == 0 {
			verdict, err := l.checker.findKey(ctx, keys, tail.UpTo(), writers)
			if err != nil {
				return Result{}, err
			}
			res.add(Result{Verdict: verdict, Condition: i})
		}
		for _, since := range cond.Since { // several apply after a merge
			if part, ok := keys.InSlots(since.Arc); ok {
				upTo := min(tail.UpTo(), l.untilIn(part.Slots))
				searches = append(searches, search{condition: i, keys: part, after: since.Version, upTo: upTo, onlyPuts: cond.Empty})
			}
		}
	}
	found, err := l.findChange(ctx, tail, searches)
	if err != nil {
		return Result{}, err
	}
	res.add(found)
	if len(l.Shared) > 0 && res.Verdict == Unchanged {
		if found, err = l.findChangeSinceShared(ctx, tail, r.Slots); err != nil {
			return Result{}, err
		}
		res.add(found)
	}
	return res, nil
}
