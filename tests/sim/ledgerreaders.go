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

// The names of the reads that writers make.
const (
	// soleWriter is a transaction whose keys nobody else writes.
	soleWriter      = "Begin of a sole writer"
	expiredSnapshot = "Snapshot of an expired key"
	expiredGet      = "follower's Get of an expired key"
)

// readerKind is one way to read several keys at one moment.
type readerKind struct {
	name string
	read func(a *actor, name string) error
	// mayConflict says that other writers can make it fail.
	mayConflict bool
}

var readerKinds = []readerKind{
	{name: "Scan", read: func(a *actor, name string) error { return a.pages(name, false) }},
	{name: "Scan in pages", read: func(a *actor, name string) error { return a.pages(name, true) }},
	{name: "Scan by slot", read: (*actor).scanBySlot},
	{name: "List", read: alone(func(r *ledgerReads) error { return r.list(r.prefixes[0], r.rng.IntN(2) == 0) })},
	{name: "Count", read: alone(func(r *ledgerReads) error { return r.count(r.prefixes[0]) })},
	{name: "GetMany", read: alone(func(r *ledgerReads) error { return r.get(possibleKeys(r.prefixes...)...) })},
	{name: "Snapshot", read: (*actor).snapshot},
	{name: "shared Snapshot", read: (*actor).sharedSnapshots},
	{name: "Begin", mayConflict: true, read: func(a *actor, name string) error { return a.transaction(name, false) }},
	{name: "Begin and Commit", mayConflict: true, read: func(a *actor, name string) error { return a.transaction(name, true) }},
	{name: "Update", read: (*actor).update},
	{name: "View", read: (*actor).view},

	{name: "HTTP scan", read: scanThrough((*actor).httpPage)},
	{name: "HTTP listing", read: listThrough((*actor).httpPage)},
	{name: "HTTP count", read: (*actor).httpCount},
	{name: "Keyspace scan", read: scanThrough((*actor).keyspacePage)},
	{name: "Keyspace listing", read: listThrough((*actor).keyspacePage)},

	{name: "Redis MGET", read: redisCommand(redisMGET)},
	{name: "Redis KEYS", read: redisCommand(redisKEYS)},
	{name: "Redis DBSIZE", read: redisCommand(redisDBSIZE)},
	{name: "Redis MULTI", read: (*actor).redisMulti},
	{name: "Redis script", read: (*actor).redisScript},
	{name: "Redis Cluster MGET", read: (*actor).redisClusterMGET},
}

// actor is one goroutine of a scenario, during one call.
type actor struct {
	*readerScenario
	ctx context.Context
	kv  *client.Client
	rng *rand.Rand
}

func (a *actor) anyClient() *client.Client { return a.clients[a.rng.IntN(len(a.clients))] }

// someLedgers returns the prefixes of one, two or all common ledgers.
func (a *actor) someLedgers() (prefixes []string) {
	n := []int{1, 2, 2, len(commonLedgers)}[a.rng.IntN(4)]
	for _, i := range a.rng.Perm(len(commonLedgers))[:n] {
		prefixes = append(prefixes, commonLedgers[i])
	}
	return prefixes
}

// during demands that all facts of a call held at one time during the call.
func (a *actor) during(name string, call func(*sighting) error) error {
	seen := a.newSighting(name, a.now())
	err := call(seen)
	seen.to = a.now()
	return err
}

// alone makes a reader of one call of the client.
func alone(read func(*ledgerReads) error) func(*actor, string) error {
	return func(a *actor, name string) error {
		return a.during(name, func(seen *sighting) error {
			return read(a.readsOf(seen, readableClient{a.ctx, a.kv}, a.rng.Uint64(), a.someLedgers()...))
		})
	}
}

// someRange draws a range that covers some ledgers, and a direction.
func (a *actor) someRange() *passage {
	prefixes := a.someLedgers()
	return newPassage(slices.Min(prefixes), prefixEnd(slices.Max(prefixes)), a.rng.IntN(3) == 0)
}

func (a *actor) scanBySlot(name string) error {
	p := a.someRange()
	linger := sync.OnceFunc(a.linger)
	return a.during(name, func(seen *sighting) error {
		for item, err := range a.kv.Scan(a.ctx, client.Range(p.from, p.to), append(p.options(0), client.BySlot())...) {
			if err != nil {
				return err
			}
			p.values[item.Key] += string(item.Value) // no state explains a key that comes twice
			linger()
		}
		seen.add(rangeFact(p.from, p.to, p.values))
		return nil
	})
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
	if len(prefixes) < len(commonLedgers) {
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
	atCommit.repeated = true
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

// runs is the function of an Update or a View. Every run must see one state, also if it is repeated.
type runs struct {
	*actor
	name     string
	began    tick
	seed     uint64
	prefixes []string
	last     *sighting
}

func (a *actor) newRuns(name string) *runs {
	return &runs{actor: a, name: name, began: a.now(), seed: a.rng.Uint64(), prefixes: a.someLedgers()}
}

// run mostly repeats the reads of the run before it.
func (r *runs) run(tx *client.Tx) error {
	if r.rng.IntN(4) == 0 {
		r.seed = r.rng.Uint64()
	}
	r.last = r.newSighting(r.name, r.began)
	err := r.readsOf(r.last, tx, r.seed, r.prefixes...).some()
	r.last.to = r.now()
	return err
}

func (a *actor) update(name string) error {
	r, writes := a.newRuns(name), a.rng.IntN(3) > 0
	err := a.kv.Update(a.ctx, func(tx *client.Tx) error {
		if writes {
			tx.Put(a.receipt(), nil)
		}
		return r.run(tx)
	})
	if err == nil && writes {
		a.noteCommit(r.last)
	}
	return err
}

func (a *actor) view(name string) error { return a.kv.View(a.ctx, a.newRuns(name).run) }

// pages scans a range. If it is paged, each page may have another client, and gets its token as text.
func (a *actor) pages(name string, paged bool) error {
	p := a.someRange()
	seen := a.newSighting(name, a.now())
	defer func() { seen.add(p.fact()) }()
	if !paged {
		err := a.page(p, seen, p.options(0))
		p.ended = err == nil
		return err
	}
	for token := (client.Token{}); ; {
		var report client.ScanReport
		limit := p.nextLimit()
		err := a.page(p, seen, append(p.options(limit), client.At(token), client.WithReport(&report)))
		if err != nil {
			return err
		}
		if report.Items < uint64(limit) {
			p.ended = true
			return nil
		}
		if token, err = client.ParseToken(report.Token().String()); err != nil {
			return err
		}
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
