package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/ringfort/ringfort/client"
)

// soleWriter is a transaction whose keys nobody else writes.
const soleWriter = "Begin of a sole writer"

// readerKind is one way to read several keys at one moment.
type readerKind struct {
	name string
	read func(a *actor, name string) error
	// mayConflict says that other writers can make it fail.
	mayConflict bool
}

var readerKinds = []readerKind{
	{name: "Snapshot", read: (*actor).snapshot},
	{name: "shared Snapshot", read: (*actor).sharedSnapshots},
	{name: "Begin", mayConflict: true, read: func(a *actor, name string) error { return a.transaction(name, false) }},
	{name: "Begin and Commit", mayConflict: true, read: func(a *actor, name string) error { return a.transaction(name, true) }},
	{name: "Update", read: func(a *actor, name string) error { return a.update(name, false) }},
	{name: "Update with ConsistentReads", read: func(a *actor, name string) error { return a.update(name, true) }},
	{name: "View", read: func(a *actor, name string) error { return a.view(name, false) }},
	{name: "View with ConsistentReads", read: func(a *actor, name string) error { return a.view(name, true) }},
	{name: "consistent scan", read: func(a *actor, name string) error { return a.pages(name, false) }},
	{name: "pages", read: func(a *actor, name string) error { return a.pages(name, true) }},
}

// actor is one goroutine of a scenario, during one call.
type actor struct {
	*readerScenario
	ctx context.Context
	kv  *client.Client
	rng *rand.Rand
}

func (a *actor) anyClient() *client.Client { return a.clients[a.rng.IntN(len(a.clients))] }

// someLedgers returns the prefixes of one, two or all ledgers.
func (a *actor) someLedgers() (prefixes []string) {
	n := []int{1, 2, 2, len(a.ledgers)}[a.rng.IntN(4)]
	for _, i := range a.rng.Perm(len(a.ledgers))[:n] {
		prefixes = append(prefixes, a.ledgers[i].prefix)
	}
	return prefixes
}

// linger lets writes and faults come between the reads of one moment.
func (a *actor) linger() { time.Sleep(between(a.rng, 0, 400*time.Millisecond)) }

// together runs n copies of the actor, each with its own random numbers.
func (a *actor) together(n int, do func(*actor) error) error {
	errs := make([]error, n)
	var all sync.WaitGroup
	for i := range n {
		other := *a
		other.rng = rand.New(rand.NewPCG(a.rng.Uint64(), 0))
		all.Go(func() { errs[i] = do(&other) })
	}
	all.Wait()
	return errors.Join(errs...)
}

func (a *actor) snapshot(name string) error { return a.readSnapshot(name, a.someLedgers(), 3) }

// sharedSnapshots begin during each other's openings, and are closed at different times.
func (a *actor) sharedSnapshots(name string) error {
	prefixes := a.someLedgers()
	return a.together(4, func(a *actor) error {
		time.Sleep(between(a.rng, 0, 20*time.Millisecond))
		return a.readSnapshot(name, prefixes, 1)
	})
}

// readSnapshot opens a snapshot for some concurrent readers, of which about half resume it from its token.
func (a *actor) readSnapshot(name string, prefixes []string, readers int) error {
	selections := []client.Keys{client.Range(firstLedgerKey, lastLedgerKey)}
	if len(prefixes) < len(a.ledgers) {
		selections = nil
		for _, prefix := range prefixes {
			selections = append(selections, client.Prefix(prefix))
		}
	}
	seen := a.newSighting(name, a.now())
	snap, err := a.kv.Snapshot(a.ctx, selections...)
	seen.to = a.now()
	if err != nil {
		return err
	}
	defer snap.Close() // it fails if a node is stalled
	return a.together(readers, func(a *actor) (err error) {
		source := readableSnapshot{a.ctx, snap}
		if a.rng.IntN(2) == 0 {
			source.snap, err = a.anyClient().ResumeSnapshot(a.ctx, snap.Token())
		}
		if err != nil {
			return err
		}
		a.linger()
		return a.readsOf(seen, source, a.rng.Uint64(), prefixes...).some()
	})
}

// receipt is a key that nobody reads.
func (a *actor) receipt() string { return fmt.Sprint("Receipt/", a.rng.IntN(100)) }

// noteCommit demands that the reads of a transaction with writes still held during its commit.
func (a *actor) noteCommit(seen *sighting) {
	atCommit := a.newSighting("the commit of "+seen.reader, seen.to)
	atCommit.facts, atCommit.to = seen.facts, a.now()
}

func (a *actor) transaction(name string, writes bool) error {
	seen := a.newSighting(name, a.now())
	tx, err := a.kv.Begin(a.ctx)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	err = a.readsOf(seen, tx.Tx, a.rng.Uint64(), a.someLedgers()...).some()
	seen.to = a.now()
	if err != nil {
		return err
	}
	if !writes {
		return tx.Commit()
	}
	tx.Put(a.receipt(), nil)
	if err := tx.Commit(); err != nil {
		return err
	}
	a.noteCommit(seen)
	return nil
}

// runs is the function of an Update or a View.
type runs struct {
	*actor
	name       string
	consistent bool
	began      tick
	seed       uint64
	prefixes   []string
	last       *sighting
}

func (a *actor) newRuns(name string, consistent bool) *runs {
	return &runs{actor: a, name: name, consistent: consistent, began: a.now(), seed: a.rng.Uint64(), prefixes: a.someLedgers()}
}

// run mostly repeats the reads of the run before it.
func (r *runs) run(tx *client.Tx) error {
	r.dropUnconfirmed()
	if r.rng.IntN(4) == 0 {
		r.seed = r.rng.Uint64()
	}
	r.last = r.newSighting(r.name, r.began)
	err := r.readsOf(r.last, tx, r.seed, r.prefixes...).some()
	r.last.to = r.now()
	return err
}

// dropUnconfirmed forgets a run that was allowed to see anything.
func (r *runs) dropUnconfirmed() {
	if r.last != nil && !r.consistent {
		r.last.facts = nil
	}
}

// end takes the result of the call. Without ConsistentReads, the moment may be that of the validation.
func (r *runs) end(err error) error {
	if err != nil {
		r.dropUnconfirmed()
	} else if !r.consistent {
		r.last.to = r.now()
	}
	return err
}

func (a *actor) update(name string, consistent bool) error {
	r, writes := a.newRuns(name, consistent), a.rng.IntN(3) > 0
	var opts []client.WriteOption
	if consistent {
		opts = append(opts, client.ConsistentReads())
	}
	err := a.kv.Update(a.ctx, func(tx *client.Tx) error {
		if writes {
			tx.Put(a.receipt(), nil)
		}
		return r.run(tx)
	}, opts...)
	if err == nil && writes {
		a.noteCommit(r.last)
	}
	return r.end(err)
}

func (a *actor) view(name string, consistent bool) error {
	r := a.newRuns(name, consistent)
	var opts []client.ReadOption
	if consistent {
		opts = append(opts, client.ConsistentReads())
	}
	return r.end(a.kv.View(a.ctx, r.run, opts...))
}

// pages scans a range. If it is paged, each page may have another client, and gets its token as text.
func (a *actor) pages(name string, paged bool) error {
	prefixes := a.someLedgers()
	p := newPassage(slices.Min(prefixes), prefixEnd(slices.Max(prefixes)), a.rng.IntN(3) == 0)
	seen := a.newSighting(name, a.now())
	defer func() { seen.add(p.fact()) }()
	limit, moment := 0, client.Consistent()
	for {
		if paged {
			limit = 2 + 8*len(p.values)
		}
		var report client.ScanReport
		err := a.page(p, seen, append(p.options(limit), moment, client.WithReport(&report)))
		if err != nil {
			return err
		}
		if !paged || report.Items < uint64(limit) {
			p.ended = true
			return nil
		}
		token, err := client.ParseToken(report.Token().String())
		if err != nil {
			return err
		}
		moment = client.At(token)
	}
}

// page lingers after its first item, by which the first page must have its moment.
func (a *actor) page(p *passage, seen *sighting, opts []client.ScanOption) error {
	fixMoment := func() {
		if seen.to == 0 {
			seen.to = a.now()
		}
	}
	defer fixMoment()
	linger := sync.OnceFunc(a.linger)
	for item, err := range a.anyClient().Scan(a.ctx, client.Range(p.from, p.to), opts...) {
		if err != nil {
			return err
		}
		fixMoment()
		p.pass(item)
		linger()
	}
	return nil
}
