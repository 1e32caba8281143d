package sim

import (
	"context"
	"errors"
	"iter"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ringfort/ringfort/client"
)

// readable is the reads of a Tx, which a Snapshot has too.
type readable interface {
	GetMany(keys ...string) ([]client.GetResult, error)
	Scan(client.Keys, ...client.ScanOption) iter.Seq2[client.Item, error]
	List(prefix, separator string, opts ...client.ScanOption) iter.Seq2[client.Entry, error]
	Count(client.Keys) (uint64, error)
}

type readableSnapshot struct {
	ctx  context.Context
	snap *client.Snapshot
}

func (s readableSnapshot) GetMany(keys ...string) ([]client.GetResult, error) {
	return s.snap.GetMany(s.ctx, keys)
}

func (s readableSnapshot) Scan(keys client.Keys, opts ...client.ScanOption) iter.Seq2[client.Item, error] {
	return s.snap.Scan(s.ctx, keys, opts...)
}

func (s readableSnapshot) List(prefix, separator string, opts ...client.ScanOption) iter.Seq2[client.Entry, error] {
	return s.snap.List(s.ctx, prefix, separator, opts...)
}

func (s readableSnapshot) Count(keys client.Keys) (uint64, error) { return s.snap.Count(s.ctx, keys) }

// readableClient makes calls that each have their own moment.
type readableClient struct {
	ctx context.Context
	kv  *client.Client
}

func (c readableClient) GetMany(keys ...string) ([]client.GetResult, error) {
	return c.kv.GetMany(c.ctx, keys)
}

func (c readableClient) Scan(keys client.Keys, opts ...client.ScanOption) iter.Seq2[client.Item, error] {
	return c.kv.Scan(c.ctx, keys, opts...)
}

func (c readableClient) List(prefix, separator string, opts ...client.ScanOption) iter.Seq2[client.Entry, error] {
	return c.kv.List(c.ctx, prefix, separator, opts...)
}

func (c readableClient) Count(keys client.Keys) (uint64, error) { return c.kv.Count(c.ctx, keys) }

// ledgerReads draws reads of some ledgers, and adds each result to a sighting as soon as it is returned.
type ledgerReads struct {
	source   readable
	seen     *sighting
	rng      *rand.Rand
	prefixes []string
	// mayReadAll says that a scan may span all ledgers.
	mayReadAll bool
}

// readsOf draws the same reads from the same seed, so that a repeated run uses what was fetched ahead.
func (a *actor) readsOf(seen *sighting, source readable, seed uint64, prefixes ...string) *ledgerReads {
	return &ledgerReads{source, seen, rand.New(rand.NewPCG(seed, 0)), prefixes, len(prefixes) == len(commonLedgers)}
}

func (r *ledgerReads) some() error {
	for range 2 + r.rng.IntN(4) {
		if err := r.one(r.rng, 0); err != nil {
			return err
		}
	}
	return nil
}

func (r *ledgerReads) prefix(rng *rand.Rand) string { return r.prefixes[rng.IntN(len(r.prefixes))] }

// one reads once, in the loops of so many scans.
func (r *ledgerReads) one(rng *rand.Rand, depth int) error {
	if rng.IntN(4) == 0 {
		time.Sleep(between(rng, 0, 60*time.Millisecond))
	}
	prefix := r.prefix(rng)
	part := []string{prefix, directoryOf(ledgerKey(rng, prefix))}[rng.IntN(2)]
	switch kind := rng.IntN(8); {
	case kind == 0:
		return r.count(part)
	case kind == 1:
		return r.list(prefix, rng.IntN(2) == 0)
	case kind == 2 && depth == 0 && r.mayReadAll:
		return r.scan(rng, firstLedgerKey, lastLedgerKey, depth)
	case kind < 4 && depth < 2 && prefix != archive:
		return r.scan(rng, part, prefixEnd(part), depth)
	}
	keys := []string{ledgerKey(rng, prefix), ledgerKey(rng, r.prefix(rng)), ledgerKey(rng, prefix)}
	return r.get(keys[:[]int{1, 1, 2, 3}[rng.IntN(4)]]...)
}

func (r *ledgerReads) get(keys ...string) error {
	results, err := r.source.GetMany(keys...)
	for i, result := range results {
		if result.Err == nil || errors.Is(result.Err, client.ErrNotFound) {
			r.seen.add(keyFact(keys[i], string(result.Item.Value)))
		}
	}
	return err
}

func (r *ledgerReads) count(prefix string) error {
	n, err := r.source.Count(client.Prefix(prefix))
	if err == nil {
		r.seen.add(countFact(prefix, n))
	}
	return err
}

// The common ledgers, and no other keys, lie between these keys.
const firstLedgerKey, lastLedgerKey = "a", "{e}0"

func (r *ledgerReads) list(prefix string, reverse bool) error {
	var directories []string
	for entry, err := range r.source.List(prefix, "/", direction(reverse)...) {
		if err != nil {
			return err
		}
		directories = append(directories, entry.Key)
	}
	if reverse {
		slices.Reverse(directories)
	}
	r.seen.add(listFact(prefix, directories))
	return nil
}

// scan sometimes has a limit, and reads in its loop.
func (r *ledgerReads) scan(rng *rand.Rand, from, to string, depth int) error {
	p := newPassage(from, to, rng.IntN(3) == 0)
	limit := []int{0, 0, 1, 3}[rng.IntN(4)]
	inLoop := rand.New(rand.NewPCG(rng.Uint64(), 0)) // the number of items must not change the later reads
	nested := 3 * rng.IntN(2)
	defer func() { r.seen.add(p.fact()) }()
	for item, err := range r.source.Scan(client.Range(from, to), p.options(limit)...) {
		if err != nil {
			return err
		}
		p.pass(item)
		if nested == 0 || inLoop.IntN(2) == 0 {
			continue
		}
		nested--
		if err := r.one(inLoop, depth+1); err != nil {
			return err
		}
	}
	p.ended = limit == 0 || len(p.values) < limit
	return nil
}

func direction(reverse bool) []client.ScanOption {
	if reverse {
		return []client.ScanOption{client.Reverse()}
	}
	return nil
}

// passage is the part of a range that a loop has passed.
type passage struct {
	from, to       string
	reverse, ended bool
	last           string
	values         map[string]string
}

func newPassage(from, to string, reverse bool) *passage {
	return &passage{from: from, to: to, reverse: reverse, values: make(map[string]string)}
}

// options continue after the last item. A limit of 0 is none.
func (p *passage) options(limit int) []client.ScanOption {
	opts := direction(p.reverse)
	if limit > 0 {
		opts = append(opts, client.Limit(limit))
	}
	if p.last != "" {
		opts = append(opts, client.StartAfter(p.last))
	}
	return opts
}

// nextLimit grows, so that small ranges have several pages and large ones have few.
func (p *passage) nextLimit() int { return 2 + 8*len(p.values) }

func (p *passage) pass(item client.Item) {
	p.values[item.Key] = string(item.Value)
	if p.last != "" && (item.Key == p.last || item.Key < p.last != p.reverse) {
		p.values[item.Key] += " out of order" // no state has this value
	}
	p.last = item.Key
}

func (p *passage) fact() fact {
	switch {
	case p.ended:
		return rangeFact(p.from, p.to, p.values)
	case p.last == "":
		return rangeFact(p.from, p.from, nil)
	case p.reverse:
		return rangeFact(p.last, p.to, p.values)
	}
	return rangeFact(p.from, p.last+"\x00", p.values)
}
