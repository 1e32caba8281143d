package client_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/kvtest"
)

func begin(t *testing.T, c *client.Client, opts ...client.WriteOption) *client.Transaction {
	t.Helper()
	tx, err := c.Begin(t.Context(), opts...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(tx.Rollback)
	return tx
}

func TestATransactionCommitsOnceOrNotAtAll(t *testing.T) {
	c, ctx := kvtest.NewServer(t, kvtest.WithShards(3)).Client(), t.Context()
	putOnes(t, c, "a")
	canceled, cancel := context.WithCancel(ctx)
	abandoned, err := c.Begin(canceled)
	if err != nil {
		t.Fatal(err)
	}
	cancel()
	var e client.Explanation
	first, second, reader := begin(t, c), begin(t, c, client.Explain(&e)), begin(t, c)
	rolledBack, guarded, invalid := begin(t, c), begin(t, c, client.WithGuard(client.KeyAbsent("a"))), begin(t, c)
	for _, tx := range []*client.Transaction{first, second} {
		add(tx.Tx, "a", 1)
	}
	number(reader.Tx, "a")
	for _, tx := range []*client.Transaction{second, rolledBack, guarded, invalid, abandoned} {
		tx.Put("b", nil)
	}
	invalid.Put("", nil)
	rolledBack.Rollback()
	for i, tc := range []struct{ got, want error }{
		{first.Commit(), nil}, {first.Commit(), client.ErrTxDone}, {second.Commit(), client.ErrConflict}, {reader.Commit(), nil},
		{rolledBack.Commit(), client.ErrTxDone}, {guarded.Commit(), client.ErrConditionFailed},
		{invalid.Commit(), client.ErrInvalid}, {abandoned.Commit(), client.ErrCanceled},
	} {
		if !errors.Is(tc.got, tc.want) {
			t.Errorf("case %d: got %v, want %v", i, tc.got, tc.want)
		}
	}
	_, getErr := first.Get("a")
	_, scanErr := pairsOf(rolledBack.Scan(client.All()))
	if !errors.Is(getErr, client.ErrTxDone) || !errors.Is(scanErr, client.ErrTxDone) {
		t.Errorf("reads after the end: %v; %v", getErr, scanErr)
	}
	if got, err := pairsOf(c.Scan(ctx, client.All())); fmt.Sprint(got) != "[a=2]" || err != nil || e.Conflict != "a" {
		t.Errorf("the store has %v, %v, and the conflict was on %q", got, err, e.Conflict)
	}
}

// history is a store that remembers all its states.
type history struct {
	t      *testing.T
	c      *client.Client
	rng    *rand.Rand
	states []map[string]string
}

func (h *history) key() string { return fmt.Sprintf("%c/%d", 'a'+h.rng.IntN(4), h.rng.IntN(3)) }

// write changes one or two keys at once.
func (h *history) write() {
	next := maps.Clone(h.states[len(h.states)-1])
	var ops []client.Op
	for _, key := range slices.Compact([]string{h.key(), h.key()}) {
		next[key] = fmt.Sprint(len(h.states))
		ops = append(ops, client.OpPut(key, []byte(next[key])))
		if h.rng.IntN(3) == 0 {
			delete(next, key)
			ops[len(ops)-1] = client.OpDelete(key)
		}
	}
	if _, err := h.c.Txn().Then(ops...).Commit(h.t.Context(), client.CrossSlot()); err != nil {
		h.t.Fatal(err)
	}
	h.states = append(h.states, next)
}

// observer reads at random between writes, and fails if no state explains all that it has seen.
type observer struct {
	*history
	tx    *client.Tx
	first int // the oldest state that it may see
	facts []func(state map[string]string) bool
	reads int
	quiet bool // it writes nothing, which would wait for the hold of its own run
}

func (o *observer) saw(what string, fact func(map[string]string) bool) {
	o.facts, o.reads = append(o.facts, fact), o.reads+1
	explains := func(state map[string]string) bool {
		return !slices.ContainsFunc(o.facts, func(holds func(map[string]string) bool) bool { return !holds(state) })
	}
	if !slices.ContainsFunc(o.states[o.first:], explains) {
		o.t.Fatalf("read %d, %s, has shown a state that never existed", o.reads, what)
	}
}

func keysBetween(state map[string]string, from, to string) (n int) {
	for key := range state {
		if from <= key && key < to {
			n++
		}
	}
	return n
}

func (o *observer) read(choices *rand.Rand, nested bool) error {
	if !o.quiet && o.rng.IntN(3) == 0 {
		o.write()
	}
	key := func() string { return fmt.Sprintf("%c/%d", 'a'+choices.IntN(4), choices.IntN(3)) }
	prefix := key()[:2]
	switch kind := choices.IntN(5); {
	case kind == 0:
		n, err := o.tx.Count(client.Prefix(prefix))
		if err == nil {
			o.saw("a count", func(s map[string]string) bool { return keysBetween(s, prefix, prefix+"z") == int(n) })
		}
		return err
	case kind == 1 && !nested:
		return o.scan(choices, prefix)
	}
	results, err := o.tx.GetMany([]string{key(), key()}[:1+choices.IntN(2)]...)
	for _, r := range results {
		o.saw("a get", func(s map[string]string) bool { return s[r.Item.Key] == string(r.Item.Value) })
	}
	return err
}

func (o *observer) scan(choices *rand.Rand, prefix string) error {
	next := prefix
	for item, err := range o.tx.Scan(client.Prefix(prefix)) {
		if err != nil {
			return err
		}
		from := next
		o.saw("a scan", func(s map[string]string) bool {
			return s[item.Key] == string(item.Value) && keysBetween(s, from, item.Key) == 0
		})
		next = item.Key + "\x00"
		if err := o.read(choices, true); err != nil {
			return err
		}
	}
	o.saw("the end of a scan", func(s map[string]string) bool { return keysBetween(s, next, prefix+"z") == 0 })
	return nil
}

// Whether a result that was fetched ahead is used depends on time, and so do all later draws.
func TestRG9_ReadsBetweenWritesShowOneState(t *testing.T) { synctest.Test(t, readBetweenWrites) }

func readBetweenWrites(t *testing.T) {
	c := kvtest.NewServer(t, kvtest.WithShards(3)).Client()
	h := &history{t: t, c: c, rng: rand.New(rand.NewPCG(1, 1)), states: []map[string]string{{}}}
	finished, conflicts := 0, 0
	for seed := range uint64(450) {
		first, runs := len(h.states)-1, 0
		observe := func(tx *client.Tx) error {
			runs++
			o := &observer{history: h, tx: tx, first: first, quiet: seed%9 == 0 && runs > 2}
			choices := rand.New(rand.NewPCG(seed, 2)) // each run reads alike
			for range 5 {
				if err := o.read(choices, false); err != nil {
					conflicts++
					return err
				}
			}
			finished++
			return nil
		}
		var err error
		switch seed % 9 {
		case 0:
			err = c.Update(t.Context(), observe, client.ConsistentReads())
		case 1, 2:
			err = c.View(t.Context(), observe, client.ConsistentReads())
		default:
			tx := begin(t, c)
			err = observe(tx.Tx)
			if committed := tx.Commit(); !errors.Is(committed, err) {
				t.Fatalf("seed %d: the reads have ended with %v, and the commit with %v", seed, err, committed)
			}
			if errors.Is(err, client.ErrConflict) {
				err = nil
			}
		}
		if err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
	if finished < 250 || conflicts < 20 {
		t.Errorf("%d runs have finished, and %d have had a conflict", finished, conflicts)
	}
}

func TestRG9_AQuietKeyJoinsTheMomentOfEarlierReads(t *testing.T) {
	for written, want := range map[string]error{"": nil, "{t}a": nil, "{t}b": nil, "{t}a {t}b": client.ErrConflict} {
		c := kvtest.NewServer(t).Client()
		putOnes(t, c, "{t}a", "{t}b")
		tx := begin(t, c)
		number(tx.Tx, "{t}first") // the shard has a floor only after a second read
		number(tx.Tx, "{t}a")
		putOnes(t, c, strings.Fields(written)...)
		if _, err := tx.Get("{t}b"); !errors.Is(err, want) {
			t.Errorf("after writes of %q: got %v, want %v", written, err, want)
		}
	}
}

func TestATransactionDoesNotReadQuietKeysAgain(t *testing.T) {
	const keys = 200
	c := kvtest.NewServer(t, kvtest.WithShards(3)).Client()
	for i := range keys {
		putOnes(t, c, fmt.Sprint("k", i))
	}
	tx, before := begin(t, c), c.Stats().Operations
	for i := range keys {
		number(tx.Tx, fmt.Sprint("k", i))
	}
	if sent := c.Stats().Operations - before; sent > keys+keys/4 || tx.Commit() != nil {
		t.Errorf("%d gets have taken %d operations", keys, sent)
	}
}

func TestRG3_ListCountAndDeleteRangeSeeTheWritesOfTheirRun(t *testing.T) {
	c, rng := kvtest.NewServer(t, kvtest.WithShards(3)).Client(), rand.New(rand.NewPCG(1, 1))
	model := make(map[string]bool)
	draw := func() string { return fmt.Sprint("d/", rng.IntN(4), []string{"", "/", "/a", "/b/c"}[rng.IntN(4)]) }
	under := func(prefix string) []string {
		return slices.DeleteFunc(slices.Sorted(maps.Keys(model)), func(key string) bool { return !strings.HasPrefix(key, prefix) })
	}
	list := func(tx *client.Tx) {
		limit, reverse := 1+rng.IntN(8), rng.IntN(2) == 0
		opts := []client.ScanOption{client.Limit(limit)}
		var got, want []string
		for _, key := range under("d/") {
			want = append(want, key[:min(len(key), len("d/0/"))])
		}
		want = slices.Compact(want)
		if reverse {
			opts = append(opts, client.Reverse())
			slices.Reverse(want)
		}
		for entry, err := range tx.List("d/", "/", opts...) {
			if err != nil || entry.IsPrefix != strings.HasSuffix(entry.Key, "/") {
				t.Fatalf("%+v: %v", entry, err)
			}
			got = append(got, entry.Key)
		}
		if want := want[:min(limit, len(want))]; !slices.Equal(got, want) {
			t.Fatalf("reverse %t: got %v, want %v", reverse, got, want)
		}
	}
	step := func(tx *client.Tx) {
		key := draw()
		want, n := under(key), uint64(0)
		var err error
		switch rng.IntN(8) {
		case 0, 1, 2:
			tx.Put(key, nil)
			model[key] = true
			return
		case 3:
			tx.Delete(key)
			delete(model, key)
			return
		case 4:
			n, err = tx.DeleteRange(client.Prefix(key))
			maps.DeleteFunc(model, func(other string, _ bool) bool { return strings.HasPrefix(other, key) })
		case 5:
			n, err = tx.Count(client.Prefix(key))
		default:
			list(tx)
			return
		}
		if int(n) != len(want) || err != nil {
			t.Fatalf("%d keys begin with %s, %v; want %v", n, key, err, want)
		}
	}
	for i := range 100 {
		steps := func(tx *client.Tx) error {
			for range 8 {
				step(tx)
			}
			return nil
		}
		opts := []client.WriteOption{client.ConsistentReads()}[:i%2]
		if err := c.Update(t.Context(), steps, opts...); err != nil {
			t.Fatal(err)
		}
	}
}

func TestRG3_ListCountAndDeleteRangeHaveNoPhantoms(t *testing.T) {
	for name, read := range map[string]func(*client.Tx){ // Commit reports their errors
		"count":  func(tx *client.Tx) { _, _ = tx.Count(client.Prefix("d/")) },
		"delete": func(tx *client.Tx) { _, _ = tx.DeleteRange(client.Prefix("d/")) },
		"list": func(tx *client.Tx) {
			for range tx.List("d/", "/", client.Limit(1)) {
			}
		},
	} {
		c := kvtest.NewServer(t, kvtest.WithShards(3)).Client()
		putOnes(t, c, "d/a/1")
		tx := begin(t, c)
		read(tx.Tx)
		tx.Put("out", nil)
		if _, err := c.Delete(t.Context(), "d/a/1"); err != nil {
			t.Fatal(err)
		}
		if err := tx.Commit(); !errors.Is(err, client.ErrConflict) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestAViewHasNoLimitsOfACommit(t *testing.T) {
	c := kvtest.NewServer(t, kvtest.WithShards(3)).Client()
	keys := []string{"absent"}
	for i := range 10 {
		keys = append(keys, fmt.Sprint("k", i))
		mustPut(t, c, keys[i+1], strings.Repeat("v", 1<<20-100))
	}
	runs := 0
	err := c.View(t.Context(), func(tx *client.Tx) error {
		runs++
		_, err := tx.GetMany(keys...)
		mustPut(t, c, "absent", "")
		return err
	})
	if err != nil || runs != 1 {
		t.Errorf("after %d runs: %v", runs, err)
	}
}
