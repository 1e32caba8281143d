package gaps

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

type testDB struct {
	*pebble.DB
	t     *testing.T
	cache *Cache
}

func open(t *testing.T) testDB {
	db, err := pebble.Open("", &pebble.Options{FS: vfs.NewMem(), DisableWAL: true, MemTableSize: 32 << 20})
	if err != nil {
		t.Fatal(err)
	}
	d := testDB{db, t, NewCache()}
	t.Cleanup(func() { d.check(db.Close()) })
	return d
}

func (d testDB) check(err error) {
	if err != nil {
		d.t.Error(err)
	}
}

const testKeys = 200

// keyOf makes every odd key the direct successor of the one before it.
func keyOf(n int) []byte { return append(fmt.Appendf(nil, "%06d", n/2), make([]byte, n%2)...) }

type testBatch struct {
	testDB
	view  View
	batch *pebble.Batch
}

func (d testDB) begin() *testBatch { return &testBatch{d, d.cache.NewView(), d.NewIndexedBatch()} }

func (b *testBatch) set(n int) {
	b.view.Set(keyOf(n))
	b.check(b.batch.Set(keyOf(n), nil, nil))
}

func (b *testBatch) delete(n int) {
	b.view.DeleteCounted(keyOf(n))
	b.check(b.batch.Delete(keyOf(n), nil))
}

// commit calls meanwhile just before and after Pebble shows the batch.
func (b *testBatch) commit(meanwhile func()) {
	b.check(b.view.Commit(func() error {
		meanwhile()
		defer meanwhile()
		return b.batch.Commit(pebble.NoSync)
	}))
}

type reader struct {
	testDB
	view *View
	it   *pebble.Iterator
}

func (d testDB) read(view *View, from pebble.Reader) reader {
	it, err := from.NewIter(nil)
	d.check(err)
	return reader{d, view, it}
}

func (d testDB) newReader() reader { return d.read(new(d.cache.NewView()), d.DB) }

func (r reader) close() {
	r.view.Publish()
	r.check(r.it.Close())
}

func (r reader) keys(from, to int, reverse bool, limit int) (keys []string) {
	r.check(r.view.Walk(r.it, keyOf(from), keyOf(to), reverse, func(key, _ []byte) bool {
		keys = append(keys, string(key))
		return len(keys) < limit
	}))
	return keys
}

// compare checks a random walk and a lookup against the plain iterator.
func (r reader) compare(random *rand.Rand, first, end int) {
	from := first + random.IntN(end-first)
	to, reverse, limit := from+1+random.IntN(end-from), random.IntN(2) == 0, 1+random.IntN(20)
	var want []string
	r.it.SetBounds(keyOf(from), keyOf(to))
	for ok := r.it.First(); ok; ok = r.it.Next() {
		want = append(want, string(r.it.Key()))
	}
	if got := r.view.Find(r.it, keyOf(from)); got != slices.Contains(want, string(keyOf(from))) {
		r.t.Errorf("finding key %d gives %t", from, got)
	}
	if reverse {
		slices.Reverse(want)
	}
	want = want[:min(len(want), limit)]
	if got := r.keys(from, to, reverse, limit); !slices.Equal(got, want) {
		r.t.Errorf("[%d, %d), reverse %t: got %q, want %q", from, to, reverse, got, want)
	}
}

// change writes and reads random keys of a range in one batch, which may also fail or be discarded.
func (d testDB) change(random *rand.Rand, first, end int, meanwhile func()) {
	b := d.begin()
	defer b.batch.Close()
	for range 30 {
		switch n, action := first+random.IntN(end-first), random.IntN(20); {
		case action == 0:
			r := d.read(&b.view, b.batch)
			r.compare(random, first, end)
			d.check(r.it.Close())
		case action < 4:
			b.set(n)
		default:
			b.delete(n)
		}
	}
	switch random.IntN(30) {
	case 0:
	case 1:
		_ = b.view.Commit(func() error { return errors.ErrUnsupported })
	case 2:
		d.check(d.cache.Bypass(func() error {
			meanwhile()
			defer meanwhile()
			return b.batch.Commit(pebble.NoSync)
		}))
	default:
		b.commit(meanwhile)
	}
}

func TestGP1_GapsHideNoLiveKey(t *testing.T) {
	for seed := range uint64(4) {
		d, random := open(t), rand.New(rand.NewPCG(seed, 1))
		readers := []reader{d.newReader(), d.newReader(), d.newReader()}
		read := func() {
			for range 3 {
				r := &readers[random.IntN(len(readers))]
				r.compare(random, 0, testKeys)
				if random.IntN(2) == 0 {
					r.close()
					*r = d.newReader()
				}
			}
		}
		withGaps := 0
		for round := 0; round < 60 && !t.Failed(); round++ {
			d.change(random, 0, testKeys/2, func() { d.change(random, testKeys/2, testKeys, read) })
			read()
			withGaps += min(d.cache.current.Load().bytes, 1)
			if round == 20 {
				d.check(d.Flush())
			}
		}
		for _, r := range readers {
			r.close()
		}
		if withGaps < 30 {
			t.Errorf("only %d rounds ended with gaps", withGaps)
		}
	}
}

func TestGP1_ViewsAreSafeOnSeveralGoroutines(t *testing.T) {
	d := open(t)
	var running sync.WaitGroup
	for i := range 4 {
		running.Go(func() {
			random := rand.New(rand.NewPCG(uint64(i), 2))
			for range 100 {
				r := d.newReader()
				d.change(random, i*testKeys/4, (i+1)*testKeys/4, func() {})
				r.compare(random, 0, testKeys)
				r.close()
			}
		})
	}
	running.Wait()
}

// withGap returns a database that knows one gap, from the first key to beyond the last.
func withGap(t *testing.T) testDB {
	d := open(t)
	b := d.begin()
	for n := range testKeys {
		b.delete(n)
	}
	b.commit(func() {})
	r := d.newReader()
	r.keys(0, 1e6, false, 1)
	r.close()
	if d.cache.current.Load().empty() {
		t.Fatal("the walk found no gap")
	}
	return d
}

func TestGP1_GapsFromTheStartOfABypassAreNotKept(t *testing.T) {
	d := withGap(t)
	expect := func(want int) {
		r := d.newReader()
		defer r.close()
		if got := r.keys(0, testKeys, false, 1); len(got) != want {
			t.Errorf("got %q, want %d keys", got, want)
		}
	}
	d.check(d.cache.Bypass(func() error {
		expect(0)
		defer expect(1)
		return d.Set(keyOf(7), nil, pebble.NoSync)
	}))
}

// Publish reads most of the journal before it takes the lock, and a commit may come in between.
func TestGP1_AGapLosesTheKeysThatAreSetWhileItIsPublished(t *testing.T) {
	d := open(t)
	var found set
	found.add(span{keyOf(0), keyOf(testKeys)})
	position := d.cache.journal.end.Load()
	b := d.begin()
	b.set(7)
	b.commit(func() {})
	d.cache.add(&found, position, 0)
	if view := d.cache.NewView(); view.Absent(keyOf(7)) || !view.Absent(keyOf(8)) {
		t.Error("the gap was not split at the key")
	}
}

func TestTheMemoryOfGapsIsBounded(t *testing.T) {
	d := withGap(t)
	b := d.begin()
	for n := range maxBytes / spanOverhead {
		b.set(2 * n)
	}
	b.commit(func() {})
	if now := d.cache.current.Load(); now.bytes > maxBytes || len(d.cache.unfinished) > 0 {
		t.Errorf("the cache holds %d bytes of gaps, and %d commits", now.bytes, len(d.cache.unfinished))
	}
}

func TestAnOldViewDoesNotKeepTheJournalGrowing(t *testing.T) {
	d := withGap(t)
	r := d.newReader()
	defer r.close()
	for range 100 {
		d.fillJournal(journalBytes / 40)
	}
	held := 0
	for _, c := range *d.cache.journal.chunks.Load() {
		held += len(c.data)
	}
	if held > journalBytes || held < journalBytes/2 {
		t.Errorf("the journal holds %d bytes, want about %d", held, journalBytes)
	}
}

// fillJournal announces a key that no test reads.
func (d testDB) fillJournal(bytes int) {
	view := d.cache.NewView()
	view.Set(make([]byte, bytes))
	d.check(view.Commit(func() error { return nil }))
}

func TestWritersDoNotPayForManyGapsForEver(t *testing.T) {
	for count, wantKept := range map[int]bool{100: true, 2000: false} {
		d := testDB{t: t, cache: withGaps(count)}
		d.cache.debt.Store(freeJumps - 10)
		for range 100 {
			d.fillJournal(bytesPerJump / 4)
		}
		if kept := !d.cache.current.Load().empty(); kept != wantKept {
			t.Errorf("%d gaps are kept: %t", count, kept)
		}
	}
}

func TestABusyQueueKeepsItsGap(t *testing.T) {
	d := withGap(t)
	d.cache.debt.Store(freeJumps - 10)
	for n := testKeys; n < 2*testKeys; n++ {
		for _, write := range []func(*testBatch, int){(*testBatch).set, (*testBatch).delete} {
			b := d.begin()
			write(b, n)
			b.commit(func() {})
		}
		r := d.newReader()
		r.keys(0, 1e6, false, 1)
		r.close()
		if passed := d.cache.Points() - testKeys; passed > 0 {
			t.Fatalf("after %d messages, the walks have passed %d records", n-testKeys, passed)
		}
	}
}

func TestGapsAreForgottenAfterManyJumps(t *testing.T) {
	d := withGap(t)
	r, jumps := d.newReader(), 0
	defer r.close()
	for ; !d.cache.current.Load().empty() && jumps < 2*freeJumps; jumps++ {
		r.keys(0, 1, false, 1)
	}
	if want := freeJumps + testKeys + 1; jumps != want {
		t.Errorf("the gap lasted for %d jumps, want %d", jumps, want)
	}
}
