package client

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// This file fetches the gets and scans of the last run at once, before a function runs again (docs/design/snapshots.md).
// The results are used only if they held at one moment, which then is that of the run.
//
// A hold lasts for a second, so a function that spends longer than that on round trips could never commit
// on a busy range (RG5). TestRG5_ATransactionWithManySmallScansCommitsBesideWrites has one with 2,000 scans.
//
// Each run records its reads as steps. Before the next one, a call is in one of these states:
//
//   - Fetching, at first. It fetches the steps, and the function uses the results that are still fresh.
//   - Suspended (runner.fetchedInVain), after a fetch that took longer than it saved. A run that outlasts
//     a hold leads back to fetching.
//   - Off (runner.noReadAhead) for the rest of the call, after fetched scans have made a run too large.
//
// The constants are estimates, and have not been tuned. Each bounds the work that a fetch can waste.

const (
	// maxScansAhead is half of the scans that a node runs at once.
	maxScansAhead = 32
	// A scan with more than maxItemsAhead spends its time on them rather than on its round trip.
	maxItemsAhead = 256
	// spareItemsAhead lets a range grow a little between two runs without the need for a second scan.
	spareItemsAhead = 8
	// minAheadWait is the least time for fetching, unless the deadline is near. The run does without whatever
	// has not arrived.
	minAheadWait = 100 * time.Millisecond
)

// readStep is one get of some keys, or one scan, of a run.
type readStep struct {
	keys  []string
	scan  *scanShape
	items int           // that the scan has passed
	took  time.Duration // until its first result, when it was last read by itself
}

// scanShape is equal for scans that return the same items, up to their limits.
type scanShape struct {
	verb                       verb
	keys                       Keys
	tree                       hierarchy
	reverse, keysOnly, anyType bool
}

func (s *scan) shape() scanShape {
	return scanShape{verb: s.verb, keys: s.keys, tree: s.tree, reverse: s.reverse, keysOnly: s.keysOnly, anyType: s.anyType()}
}

// readAhead has what was fetched before a run. A nil one has nothing.
type readAhead struct {
	client  *Client
	fetched instant
	// lasts says that its results do not get worse with age, because they are of one moment or no writer can reach them.
	lasts bool
	items map[string]aheadItem
	scans map[scanShape]*aheadScan
}

// aheadTimes decide whether a result is still worth using.
type aheadTimes struct {
	took  time.Duration // see readStep
	saves time.Duration // what this and all later reads took
}

type aheadItem struct {
	Item
	aheadTimes
}

type aheadScan struct {
	aheadTimes
	shape    scanShape
	limit    int
	items    []Item
	count    uint64
	complete bool
	position Token // zero if the scan has failed
}

// isFresh refuses a result that would leave other writers more time for a conflict than a new read would.
// A function that works first and then reads a busy key would otherwise never commit.
func (a *readAhead) isFresh(t aheadTimes) bool {
	return a.lasts || a.client.now()-a.fetched <= t.saves
}

func (a *readAhead) item(key string) (aheadItem, bool) {
	if a == nil {
		return aheadItem{}, false
	}
	item, ok := a.items[key]
	return item, ok && a.isFresh(item.aheadTimes)
}

// takeScan returns a result only once, because the function may change its values.
func (a *readAhead) takeScan(shape scanShape) *aheadScan {
	if a == nil {
		return nil
	}
	s := a.scans[shape]
	delete(a.scans, shape)
	if s == nil || !a.isFresh(s.aheadTimes) {
		return nil
	}
	return s
}

// readAheadAtomically fetches the keys of a run without scans as they are at one moment, so that a reader
// of busy keys does not starve.
func (tx *Tx) readAheadAtomically(ctx context.Context, last *Tx) error {
	var keys []string
	for _, selection := range selectionsOf(last) {
		keys = append(keys, selection.from)
	}
	slices.Sort(keys)
	tx.floor = tx.rounds.versionsSeen()
	items, err := tx.rounds.snapshot(ctx, keys)
	if err != nil {
		return err
	}
	tx.ahead = &readAhead{lasts: true, items: make(map[string]aheadItem, len(items))}
	for _, item := range items {
		tx.ahead.items[item.Key] = aheadItem{Item: item}
	}
	return nil
}

// readAhead fetches the steps of the last run. It ignores errors, because the function may not ask again.
// A step with a key that has had a conflict is left to the function, which may even write that key itself.
// So is a step that may not end in the time for fetching.
func (tx *Tx) readAhead(ctx context.Context, steps []readStep, contended []string, protected bool) {
	if len(steps) < 2 {
		return
	}
	a := &readAhead{client: tx.rounds.client, lasts: protected, items: make(map[string]aheadItem), scans: make(map[scanShape]*aheadScan)}
	began := a.client.now()
	deadline, _ := ctx.Deadline()
	longest := time.Until(deadline) / 4 // the function may no longer need a key that does not answer
	var keys []string
	var scans []*aheadScan
	var saves time.Duration
	for _, step := range slices.Backward(steps) {
		saves += step.took
		times := aheadTimes{step.took, saves}
		if 2*step.took > longest || slices.ContainsFunc(contended, step.reads) {
			continue
		}
		for _, key := range step.keys {
			keys, a.items[key] = append(keys, key), aheadItem{aheadTimes: times}
		}
		if step.scan != nil && step.items <= maxItemsAhead {
			scans = append(scans, &aheadScan{aheadTimes: times, shape: *step.scan, limit: step.items + spareItemsAhead})
		}
	}
	slices.Reverse(scans) // the first to be used has the longest to wait in any case
	ctx, cancel := context.WithTimeout(ctx, min(max(2*saves, minAheadWait), longest))
	defer cancel()
	tx.floor = tx.rounds.versionsSeen()
	items, oneMoment := a.fetch(ctx, tx.rounds, keys, scans)
	discarded := !oneMoment && !tx.reconcileAhead(ctx, a, items)
	a.fetched = a.client.now()
	if len(keys)+len(scans) > 0 {
		tx.aheadGain = began - a.fetched
	}
	if !discarded {
		tx.ahead = a
	}
}

// mayFitWithoutReadAhead reports whether the last run may have been too large only because it had fetched
// scans ahead. Such a scan counts twice if the function reads further than what was fetched.
func (r *runner) mayFitWithoutReadAhead(err error) bool {
	if r.noReadAhead || r.last == nil {
		return false
	}
	err = cmp.Or(err, r.last.err) // a run also checks its size as it reads
	if !errors.Is(err, ErrTooLarge) || errors.Is(err, ErrInDoubt) {
		return false
	}
	return slices.ContainsFunc(r.last.scans, func(s *txScan) bool { return s.ahead })
}

// reads reports whether the step has read the key or the range that a conflict has named.
func (step readStep) reads(name string) bool {
	if step.scan != nil {
		return rangeName(step.scan.keys) == name
	}
	_, found := slices.BinarySearch(step.keys, name)
	return found
}

// fetch keeps the results that have arrived, and returns those of the keys. oneMoment says that all results
// are known to have held together.
func (a *readAhead) fetch(ctx context.Context, r *rounds, keys []string, scans []*aheadScan) (items []Item, oneMoment bool) {
	var next, size atomic.Int64
	var workers sync.WaitGroup
	for range min(len(scans), maxScansAhead) {
		workers.Go(func() {
			for i := next.Add(1) - 1; i < int64(len(scans)) && ctx.Err() == nil; i = next.Add(1) - 1 {
				scans[i].fetch(ctx, r, &size)
			}
		})
	}
	items, calls, err := r.get(ctx, unread(keys))
	workers.Wait()
	if err != nil {
		clear(a.items)
	}
	for _, item := range items {
		a.items[item.Key] = aheadItem{item, a.items[item.Key].aheadTimes}
	}
	for _, s := range slices.Backward(scans) { // of equal scans, the first remains
		if !s.position.IsZero() {
			a.scans[s.shape] = s
		}
	}
	return items, len(a.scans) == 0 && showOneMoment(calls)
}

// newScan begins a scan that its caller checks, and ends even if there is an error. A count has no limit.
func (r *rounds) newScan(ctx context.Context, shape scanShape, limit int) (*scan, error) {
	return r.client.newScan(ctx, shape.verb, shape.keys, []ScanOption{scanOption(func(c *scanConfig) {
		c.tree, c.reverse = shape.tree, shape.reverse
		c.keysOnly, c.inTx = shape.keysOnly, true
		c.removesExpired, c.expirations = r.verb != verbView, r.expirations
		c.session = r.session
		if shape.anyType {
			c.used |= optAnyType
		}
		if shape.verb != verbCount {
			c.limit = uint64(limit)
		}
	})})
}

// fetch runs the scan, unless the items of all scans already have the size of a transaction's reads.
func (a *aheadScan) fetch(ctx context.Context, r *rounds, size *atomic.Int64) {
	if size.Load() > maxTxnRead {
		return
	}
	s, err := r.newScan(ctx, a.shape, a.limit)
	defer s.end(&err)
	switch {
	case err != nil:
	case s.count:
		err = s.runCount()
	default:
		err = s.run(func(item Item, _ error) bool {
			a.items = append(a.items, item)
			return size.Add(int64(len(item.Key)+len(item.Value)+itemOverhead)) <= maxTxnRead
		})
	}
	a.count, a.complete = s.given, err == nil
	if err == errStop {
		err = nil
	}
	if err == nil {
		a.position = s.position
	}
}

// reconcileAhead reports whether all results held at one moment, which then is that of the run.
func (tx *Tx) reconcileAhead(ctx context.Context, a *readAhead, items []Item) bool {
	var scans []txScan
	for _, s := range a.scans {
		if len(a.scans) > 1 && tx.rounds.expirations.reachedBy(s.position.expiredBy) { // it may hide what another shows
			return false
		}
		read := scanOf(s.shape.keys, s.position)
		if !s.complete {
			read.keys = s.shape.tree.upTo(read.keys, s.items[len(s.items)-1].Key, s.shape.reverse)
		}
		scans = append(scans, read)
		tx.rounds.sawPosition(s.position)
	}
	floor := tx.rounds.versionsSeen()
	if found, err := tx.rounds.findChanged(ctx, items, scans); found.name != "" || err != nil {
		return false
	}
	tx.floor = floor
	return true
}
