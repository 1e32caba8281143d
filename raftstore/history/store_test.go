package history

import (
	"cmp"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"reflect"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/raftstore/history/changes"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

var (
	ring  = shardmap.Arc{To: shardmap.Slots}
	left  = shardmap.Arc{To: shardmap.Slots / 2}
	right = shardmap.Arc{From: left.To, To: ring.To}
)

// fixture is a store, and a record of all that was appended to it.
type fixture struct {
	*Store
	t        testing.TB
	limit    atomic.Int64
	now      atomic.Uint64
	appended []state.Change
	// compressible replaces the random values that are added with repeated bytes.
	compressible bool
}

const keep = 24 * time.Hour

func newFixture(t testing.TB, fs vfs.FS) *fixture { return newFixtureIn(t, fs, "history") }

func newFixtureIn(t testing.TB, fs vfs.FS, dir string) *fixture {
	f := &fixture{t: t}
	f.limit.Store(1 << 30)
	f.open(fs, dir)
	t.Cleanup(func() { f.Close() })
	return f
}

func (f *fixture) open(fs vfs.FS, dir string) {
	s, err := Open(Options{
		FS: fs, Dir: dir, Logger: slog.New(slog.DiscardHandler),
		Limits: func() Limits { return Limits{Keep: keep, Bytes: f.limit.Load()} },
		Now:    func(shardmap.Arc) uint64 { return f.now.Load() },
	})
	f.must(err)
	f.Store = s
}

func (f *fixture) restart(fs vfs.FS) {
	f.Close()
	f.open(fs, f.dir.path)
}

func (f *fixture) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

// puts returns one change for each version of a span. The values are random, so they keep their size on disk.
func puts(span Span, prefix string, valueBytes int) (made []state.Change) {
	random := rand.NewChaCha8([32]byte{byte(span.After), byte(span.After >> 8)})
	for version, n := span.After+1, span.After; version <= span.UpTo; n++ {
		if key := fmt.Appendf(nil, "%s%d", prefix, n); span.Slots.Contains(shardmap.SlotOf(key)) {
			value := make([]byte, valueBytes)
			_, _ = random.Read(value)
			made = append(made, state.Change{Kind: state.ChangePut, Version: version, Key: key, Value: value})
			version++
		}
	}
	return made
}

func (f *fixture) add(span Span, made []state.Change) {
	for i := 0; i < len(made) && f.compressible; i++ {
		made[i].Value = slices.Repeat([]byte{byte(made[i].Version)}, len(made[i].Value))
	}
	f.appended = append(f.appended, made...)
	f.Append(span, []changes.Entry{changes.NewEntry(made, nil)})
}

// fill appends values of 1 KiB, one at a time.
func (f *fixture) fill(span Span, prefix string) {
	for _, c := range puts(span, prefix, 1<<10) {
		f.add(Span{span.Slots, c.Version - 1, c.Version}, []state.Change{c})
	}
}

// readAll fails the test unless each page has exactly the appended changes up to its version.
func (f *fixture) readAll(q Query) error {
	f.t.Helper()
	for q.After < q.UpTo {
		page, err := f.Read(f.t.Context(), q)
		if err != nil {
			return err
		}
		if !q.has(page.UpTo) || !slices.IsSortedFunc(page.Changes, byVersion) {
			f.t.Fatalf("the page of %s ends at %d, or is out of order", q.Span, page.UpTo)
		}
		if intersection(page.Slots, q.Slots) != q.Slots || intersection(page.Slots, cmp.Or(q.Around, q.Slots)) != page.Slots {
			f.t.Fatalf("the page of %s in %s covers the slots %s", q.Span, q.Around, page.Slots)
		}
		want := f.expected(Query{Span: Span{page.Slots, q.After, page.UpTo}, Ranges: q.Ranges})
		if slices.SortStableFunc(page.Changes, bySlot); !reflect.DeepEqual(page.Changes, want) {
			f.t.Fatalf("the page of %s up to %d has %d changes, which are not the %d appended", q.Span, page.UpTo, len(page.Changes), len(want))
		}
		q.After = page.UpTo
	}
	return nil
}

func byVersion(a, b state.Change) int { return int(a.Version - b.Version) }

func bySlot(a, b state.Change) int { return int(shardmap.SlotOf(a.Key)) - int(shardmap.SlotOf(b.Key)) }

func (f *fixture) expected(q Query) (want []state.Change) {
	for _, c := range f.appended {
		inRange := func(r Range) bool { return r.From <= string(c.Key) && (r.To == "" || string(c.Key) < r.To) }
		if q.has(c.Version) && q.Slots.Contains(shardmap.SlotOf(c.Key)) && (q.Ranges == nil || slices.ContainsFunc(q.Ranges, inRange)) {
			want = append(want, c)
		}
	}
	slices.SortStableFunc(want, bySlot)
	return want
}

// wantHistory checks that the history of the slots is exactly the span.
func (f *fixture) wantHistory(span Span) {
	f.t.Helper()
	if floor := f.Floor(span.Slots, span.UpTo); floor != span.After {
		f.t.Fatalf("the floor is %d, want a history of %s", floor, span)
	}
	f.must(f.readAll(Query{Span: span}))
}

// fetchFrom fills all gaps that another store can fill.
func (f *fixture) fetchFrom(peer *fixture, slots shardmap.Arc, upTo uint64) error {
	f.appended = peer.appended
	for range 1000 {
		gaps := f.Gaps(slots, upTo)
		if len(gaps) == 0 {
			return nil
		}
		part, found := peer.Newest(gaps[0])
		if !found {
			return nil
		}
		err := f.Import(f.t.Context(), part, func(after uint64) ([]byte, error) {
			frames, _, err := peer.Export(f.t.Context(), Span{part.Slots, after, part.UpTo})
			return frames, err
		})
		if err != nil {
			return err
		}
	}
	return fmt.Errorf("fetching slots %s does not end", slots)
}

func (f *fixture) bytesOnDisk() (sum int64) {
	names, err := f.dir.fs.List(f.dir.path)
	f.must(err)
	for _, name := range names {
		info, err := f.dir.fs.Stat(f.dir.fs.PathJoin(f.dir.path, name))
		f.must(err)
		sum += info.Size()
	}
	return sum
}
