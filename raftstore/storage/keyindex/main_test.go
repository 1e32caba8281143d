package keyindex

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/objstorage/objstorageprovider"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/internal/dbevents"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storage/statedb"
	"github.com/ringfort/ringfort/shardmap"
)

// Small arcs keep the number of jobs low. They meet within a word of Slots.
var low, high = shardmap.Arc{To: 300}, shardmap.Arc{From: 300, To: 700}

// node is an index on a disk that can crash. A test runs its jobs one by one.
type node struct {
	*Index
	t      testing.TB
	disk   *vfs.MemFS
	wanted Slots
	paused bool
	idle   bool
	// between runs whenever a job asks whether to pause: before it begins and after each chunk.
	between func()
}

func newNode(t testing.TB, wanted ...shardmap.Arc) *node {
	n := &node{t: t, disk: vfs.NewCrashableMem()}
	for _, arc := range wanted {
		n.wanted.Add(arc)
	}
	n.open()
	t.Cleanup(func() { n.must(n.db.Close()) })
	return n
}

func openDB(t testing.TB, disk vfs.FS, dir string, memTableBytes uint64) *statedb.DB {
	db, err := statedb.Open(statedb.Options{
		FS: disk, Dir: dir, MemTableBytes: memTableBytes, Logger: slog.New(slog.DiscardHandler), Events: new(dbevents.Counter),
		Fatal: func(err error) { t.Error(err) }, Flushed: func() {}, Damaged: func(pebble.DataCorruptionInfo) {},
	})
	if err != nil {
		t.Fatal(err)
	}
	return db
}

func (n *node) open() {
	db := openDB(n.t, n.disk, "", 256<<10)
	var err error
	n.Index, err = Open(Options{
		DB: db, Logger: slog.New(slog.DiscardHandler), Wanted: func() Slots { return n.wanted },
		Flush: func(ctx context.Context) error { return db.FlushUntil(ctx, nil) },
		Idle:  func() bool { return n.idle },
		Paused: func() bool {
			if n.between != nil {
				n.between()
			}
			return n.paused
		},
	})
	n.must(err)
}

func (n *node) must(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

func (n *node) crash() {
	left := n.disk.CrashClone(vfs.CrashCloneCfg{})
	n.must(n.db.Close())
	n.disk = left
	n.open()
}

// settle runs jobs until none is left.
func (n *node) settle() {
	n.t.Helper()
	for n.runJob() {
	}
}

func (n *node) runJob() bool {
	n.t.Helper()
	worked, err := n.step(n.t.Context())
	if !errors.Is(err, errInterrupted) {
		n.must(err)
	}
	return worked
}

// afterFirstChunk runs one job, and calls f once the job has read something.
func (n *node) afterFirstChunk(f func()) {
	calls := 0
	n.between = func() {
		if calls++; calls == 2 {
			f()
		}
	}
	n.runJob()
	if n.between = nil; calls < 2 {
		n.t.Fatal("no job ran")
	}
}

func dataKey(key string) []byte { return state.DataKey(nil, shardmap.SlotOf([]byte(key)), []byte(key)) }

// keysIn returns the first count keys with a prefix that hash into an arc.
func keysIn(arc shardmap.Arc, prefix string, count int) (keys []string) {
	for i := 0; len(keys) < count; i++ {
		if key := fmt.Sprint(prefix, i); arc.Contains(shardmap.SlotOf([]byte(key))) {
			keys = append(keys, key)
		}
	}
	return keys
}

func (n *node) apply(write func(*Batch)) {
	b := n.NewBatch()
	write(b)
	n.must(errors.Join(b.Commit(), b.Close()))
}

func (n *node) put(keys ...string) {
	n.apply(func(b *Batch) {
		for _, key := range keys {
			n.must(b.Set(dataKey(key), []byte("v")))
		}
	})
}

// install replaces an arc as a snapshot does, or removes it if there are no keys.
func (n *node) install(arc shardmap.Arc, keys ...string) {
	ctx := n.t.Context()
	from, to := state.Span(arc)
	n.must(n.db.Flush())
	if len(keys) == 0 {
		n.must(n.Remove(ctx, arc, func() error { return n.db.Excise(ctx, from, to) }))
		return
	}
	n.must(n.Replace(ctx, arc, func() error {
		return n.db.IngestAndExcise(ctx, []string{n.table(keys)}, from, to)
	}))
}

func (n *node) table(keys []string) (name string) {
	var stored []string
	for _, key := range keys {
		stored = append(stored, string(dataKey(key)))
	}
	slices.Sort(stored)
	f, err := n.disk.Create("snapshot", vfs.WriteCategoryUnspecified)
	n.must(err)
	w := sstable.NewWriter(objstorageprovider.NewFileWritable(f), sstable.WriterOptions{TableFormat: n.db.TableFormat()})
	for _, k := range stored {
		n.must(w.Set([]byte(k), []byte("v")))
	}
	n.must(w.Close())
	return "snapshot"
}

func (n *node) entries() (keys []string) {
	from, to := Span(nil, nil)
	n.must(statedb.Read(n.db).Scan(from, to, func(entry, _ []byte) error {
		keys = append(keys, string(UserKey(entry)))
		return nil
	}))
	return keys
}

func (n *node) wantEntries(keys ...[]string) {
	n.t.Helper()
	if got, want := n.entries(), slices.Sorted(slices.Values(slices.Concat(keys...))); !slices.Equal(got, want) {
		n.t.Fatalf("the index has %q, want %q", got, want)
	}
}

// checkIX1 tests the invariant in the current state and in the one that a crash would leave. It
// returns how many keys were covered.
func (n *node) checkIX1() (checked int) {
	n.t.Helper()
	for _, durable := range []bool{false, true} {
		it, err := n.db.NewIter(&pebble.IterOptions{OnlyReadGuaranteedDurable: durable})
		n.must(err)
		view := statedb.ReadIter(it)
		covered, err := Covered(view)
		n.must(err)
		missing := make(map[string]bool)
		for ok := it.First(); ok; ok = it.Next() { // data keys precede entries
			if slot, key, isData := state.ParseDataKey(it.Key()); isData && covered.Has(slot) {
				missing[string(key)] = true
				checked++
			} else if it.Key()[0] == entryPrefix {
				delete(missing, string(UserKey(it.Key())))
			}
		}
		n.must(it.Close())
		if len(missing) > 0 {
			n.t.Fatalf("covered keys have no entry (durable state: %t): %v", durable, missing)
		}
	}
	return checked
}
