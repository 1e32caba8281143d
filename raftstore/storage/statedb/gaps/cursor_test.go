package gaps

import (
	"errors"
	"iter"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/ringfort/ringfort/internal/testing/testtier"
)

// moment is the model: which keys are live.
type moment [testKeys]bool

// first returns the first live key of [from, to) in some direction, or -1.
func (m *moment) first(from, to int, reverse bool) int {
	for i := from; i < to; i++ {
		n := i
		if reverse {
			n = to - 1 - (i - from)
		}
		if m[n] {
			return n
		}
	}
	return -1
}

// world has actors that take turns at random, at every point at which real goroutines could.
type world struct {
	testDB
	random *rand.Rand
	now    moment
	jumps  uint64
}

type actor func(w *world, pause func())

// write changes keys that other writers change too, as the builder of the key index does.
func (w *world) write(pause func()) {
	b := w.begin()
	defer b.batch.Close()
	pause()
	changes := make(map[int]bool)
	first := w.random.IntN(testKeys)
	for range 1 + w.random.IntN(30) {
		n := (first + w.random.IntN(40)) % testKeys
		changes[n] = w.random.IntN(8) == 0
		if changes[n] {
			b.set(n)
		} else {
			b.view.Delete(keyOf(n))
			w.check(b.batch.Delete(keyOf(n), nil))
		}
	}
	commit := func() error {
		pause()
		defer pause()
		for n, live := range changes {
			w.now[n] = live
		}
		return b.batch.Commit(pebble.NoSync)
	}
	switch w.random.IntN(100) {
	case 0: // it is discarded
	case 1:
		_ = b.view.Commit(func() error { return errors.ErrUnsupported })
	case 2:
		w.check(w.cache.Bypass(commit))
	default:
		w.check(b.view.Commit(commit))
	}
}

func (w *world) scan(pause func()) {
	view := w.cache.NewView()
	pause()
	w.move(&view, w.DB, w.now, pause)
}

// scanSnapshot reads one snapshot in several views.
func (w *world) scanSnapshot(pause func()) {
	view := w.cache.NewView()
	pause()
	snapshot, then := w.NewSnapshot(), w.now
	defer snapshot.Close()
	pause()
	shared := view.Share()
	for range w.random.IntN(8) {
		pause()
		w.move(new(shared.NewView()), snapshot, then, pause)
	}
}

// disturb flushes, or makes the journal lose what the open views need.
func (w *world) disturb(pause func()) {
	for range 300 {
		pause()
	}
	if w.random.IntN(2) == 0 {
		w.check(w.Flush())
	} else {
		w.fillJournal(journalBytes)
	}
}

// move compares random moves of a cursor with the model.
func (w *world) move(view *View, source pebble.Reader, model moment, pause func()) {
	it, err := source.NewIter(nil)
	w.check(err)
	defer func() { w.check(it.Close()) }()
	pause()
	c := view.NewCursor(it, keyOf(0), keyOf(testKeys))
	from, to := 0, testKeys
	for range 1 + w.random.IntN(4) {
		if w.random.IntN(3) == 0 {
			from = w.random.IntN(testKeys)
			to = from + w.random.IntN(testKeys-from+1)
			c.Bound(keyOf(from), keyOf(to))
		}
		if n := w.random.IntN(testKeys); c.Find(keyOf(n)) != model[n] {
			w.t.Errorf("finding key %d gives %t", n, !model[n])
		}
		w.walk(c, &model, from, to)
		pause()
		view.Publish()
	}
	w.jumps += view.Jumps()
}

// walk seeks, and then steps in a direction that sometimes changes.
func (w *world) walk(c *Cursor, model *moment, from, to int) {
	sought, reverse := w.random.IntN(testKeys+1), w.random.IntN(2) == 0
	seek := c.SeekGE
	if reverse {
		seek = c.SeekLT
	}
	found := seek(keyOf(sought))
	for range 40 {
		want := model.first(max(from, sought), to, false)
		if reverse {
			want = model.first(from, min(to, sought), true)
		}
		if found != (want >= 0) || found && !slices.Equal(c.Key(), keyOf(want)) {
			w.t.Errorf("from key %d in [%d, %d), reverse %t: got %t and %q, want key %d", sought, from, to, reverse, found, c.Key(), want)
		}
		if !found || w.t.Failed() {
			return
		}
		reverse = reverse != (w.random.IntN(10) == 0)
		if reverse {
			sought, found = want, c.Prev()
		} else {
			sought, found = want+1, c.Next()
		}
	}
}

// run repeats each actor until they have had so many turns together, and then lets them finish.
func (w *world) run(turns int, actors ...actor) {
	var resumes []func() (struct{}, bool)
	for _, act := range actors {
		resume, stop := iter.Pull(func(yield func(struct{}) bool) {
			for yield(struct{}{}) {
				act(w, func() { yield(struct{}{}) })
			}
		})
		defer stop()
		resumes = append(resumes, resume)
	}
	for ; turns > 0 && !w.t.Failed(); turns-- {
		resumes[w.random.IntN(len(resumes))]()
	}
}

func TestGP1_CursorsAgreeWithTheModelAmidWrites(t *testing.T) {
	for seed := range uint64(testtier.Pick(t, 8, 8, 200)) {
		t.Run("", func(t *testing.T) { // named after its seed
			w := &world{testDB: open(t), random: rand.New(rand.NewPCG(seed, 3))}
			write, scan := (*world).write, (*world).scan
			w.run(12_000, write, write, scan, scan, (*world).scanSnapshot, (*world).disturb)
			if w.jumps < 500 && !t.Failed() {
				t.Errorf("the cursors have skipped only %d gaps", w.jumps)
			}
		})
	}
}

// Publish reads most of the journal before it takes the lock, and the actors above cannot pause there.
func TestGP1_APutJustBeforeAGapIsPublishedSplitsIt(t *testing.T) {
	d := open(t)
	for n := range testKeys {
		d.check(d.Delete(keyOf(n), pebble.NoSync))
	}
	r := d.newReader()
	r.keys(0, testKeys, false, testKeys)
	d.check(r.it.Close())
	var found set
	found.apply(*r.view.edits)
	checked := d.cache.journal.end.Load()

	b := d.begin()
	defer b.batch.Close()
	b.set(testKeys / 2)
	b.commit(func() {})
	d.cache.add(&found, checked, 0)

	r = d.newReader()
	defer r.close()
	if got := r.keys(0, testKeys, false, testKeys); len(got) != 1 || r.view.Jumps() == 0 {
		t.Errorf("got %q after %d jumps, want one key among gaps", got, r.view.Jumps())
	}
}

// One table has a key and the tombstones. The next one, with a second key, cannot be read.
func TestGP1_AFailedReadFindsNoGap(t *testing.T) {
	failing := &errorfs.Toggle{Injector: errorfs.ErrInjected.If(errorfs.Reads)}
	db, err := pebble.Open("", &pebble.Options{FS: errorfs.Wrap(vfs.NewMem(), failing), DisableWAL: true, DisableTableStats: true})
	if err != nil {
		t.Fatal(err)
	}
	d := testDB{db, t, NewCache()}
	defer func() { d.check(db.Close()) }()
	for _, n := range []int{0, testKeys} { // The second table is opened only after the first has ended.
		d.check(d.Set(keyOf(n), nil, pebble.NoSync))
		for dead := 1; n == 0 && dead < testKeys; dead++ {
			d.check(d.Delete(keyOf(dead), pebble.NoSync))
		}
		d.check(d.Flush())
	}
	r := d.newReader()
	c := r.view.NewCursor(r.it, keyOf(0), keyOf(2*testKeys))
	first := c.First()
	failing.On()
	if !first || c.Next() || c.Error() == nil || pointsOf(r.it) < minPoints {
		t.Fatalf("the cursor has passed %d records, and has the error %v", pointsOf(r.it), c.Error())
	}
	failing.Off()
	r.view.Publish()
	_ = r.it.Close() // It repeats the error.
	r = d.newReader()
	defer r.close()
	if got := r.keys(0, 2*testKeys, false, testKeys); len(got) != 2 {
		t.Errorf("got %q, want two keys", got)
	}
}
