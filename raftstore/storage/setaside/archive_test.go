package setaside

import (
	"errors"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/internal/dbformat"
	"github.com/ringfort/ringfort/internal/durable"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storage/statedb"
	"github.com/ringfort/ringfort/shardmap"
)

var given = Replica{ID: 7, Shard: 2, Slots: shardmap.Arc{To: shardmap.Slots}}

// fixture is a store with one replica, which has the key "applied" in its state and "logged" in its log.
type fixture struct {
	t       *testing.T
	disk    *vfs.MemFS
	log     *raft.InmemStore
	source  Source
	archive *Archive

	mu      sync.Mutex
	onWrite func(errorfs.Op) error
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func openArchive(t *testing.T, fs vfs.FS) *Archive {
	a, err := Open(Options{FS: fs, StoreDir: "/store", Logger: slog.New(slog.DiscardHandler),
		Room: func(uint64) bool { return true }, Fatal: func(err error) { t.Error(err) }})
	must(t, err)
	return a
}

func newFixture(t *testing.T) *fixture {
	f := &fixture{t: t, disk: vfs.NewCrashableMem(), log: raft.NewInmemStore()}
	fs := errorfs.Wrap(f.disk, errorfs.InjectorFunc(func(op errorfs.Op) error {
		f.mu.Lock()
		defer f.mu.Unlock()
		if f.onWrite == nil || op.Kind.ReadOrWrite() != errorfs.OpIsWrite {
			return nil
		}
		return f.onWrite(op)
	}))
	must(t, durable.MakeDir(fs, "/store", 0o700))
	db, err := pebble.Open("/store/state", &pebble.Options{FS: fs, DisableWAL: true, FormatMajorVersion: dbformat.Version})
	must(t, err)
	t.Cleanup(func() { must(t, db.Close()) })
	self := shardmap.NodeID(strings.Repeat("1", 40))
	rec := shardmap.Record{Shard: given.Shard, Arc: given.Slots, ArcEpoch: 1, MemberEpoch: 1,
		Replicas: []shardmap.Replica{{ID: given.ID, Node: self, Role: shardmap.Voter}}}
	batch, key, value := statedb.Wrap(db).NewBatch(), []byte("applied"), state.Value{Version: 1}
	must(t, state.Create(batch, rec, 1, 1, []byte{1}))
	must(t, batch.Set(state.DataKey(nil, shardmap.SlotOf(key), key), value.AppendTo(nil)))
	must(t, errors.Join(batch.Commit(), batch.Close(), db.Flush()))
	f.append(nil) // the applied entry
	f.append(put("logged", 1))
	f.source = Source{Self: self, State: db, Log: func(shardmap.ShardID, shardmap.ReplicaID) Log { return f.log }}
	f.archive = openArchive(t, fs)
	return f
}

func put(key string, bytes int) []byte {
	e := state.Entry{Term: 1, ShardTime: 10, Ops: []state.Op{{Kind: state.OpPut, Key: []byte(key), Value: make([]byte, bytes)}}}
	return e.AppendTo(nil)
}

func (f *fixture) append(data []byte) {
	last, err := f.log.LastIndex()
	must(f.t, errors.Join(err, f.log.StoreLog(&raft.Log{Index: last + 1, Term: 1, Data: data})))
}

func (f *fixture) save() error { return f.archive.Save(f.t.Context(), f.source, given) }

func (f *fixture) intercept(onWrite func(errorfs.Op) error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.onWrite = onWrite
}

func wantKeys(t *testing.T, a *Archive, want ...string) {
	t.Helper()
	var got []string
	must(t, a.Read(given.ID, func(r Replica, data statedb.Reader) error {
		start, end := state.Span(r.Slots)
		return data.Scan(start, end, func(k, _ []byte) error {
			if _, key, is := state.ParseDataKey(k); is {
				got = append(got, string(key))
			}
			return nil
		})
	}))
	slices.Sort(got)
	if !slices.Equal(got, want) {
		t.Errorf("the replica has %q, want %q", got, want)
	}
}

func wantNothing(t *testing.T, a *Archive) {
	t.Helper()
	if files, _ := a.o.FS.List("/store/" + archiveDir); len(files) > 0 || len(a.List()) > 0 {
		t.Errorf("the archive has the files %q and the replicas %v", files, a.List())
	}
}

func TestRC7_ACrashLeavesAWholeReplicaOrNone(t *testing.T) {
	f, rng := newFixture(t), rand.New(rand.NewPCG(1, 1))
	var crashes []*vfs.MemFS
	f.intercept(func(errorfs.Op) error {
		for _, percent := range []int{0, 50, 100} {
			crashes = append(crashes, f.disk.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: percent, RNG: rng}))
		}
		return nil
	})
	must(t, f.save())
	wantKeys(t, openArchive(t, f.disk.CrashClone(vfs.CrashCloneCfg{})), "applied", "logged")
	must(t, f.archive.Discard(given.ID))
	wantNothing(t, openArchive(t, f.disk.CrashClone(vfs.CrashCloneCfg{})))
	f.intercept(nil)
	for _, disk := range crashes {
		if a := openArchive(t, disk); len(a.List()) > 0 {
			wantKeys(t, a, "applied", "logged")
		} else {
			wantNothing(t, a)
		}
	}
}

func TestOnlyALongLogNeedsRoom(t *testing.T) {
	f, room := newFixture(t), false
	f.archive.o.Room = func(uint64) bool { return room }
	must(t, f.save())
	must(t, f.archive.Discard(given.ID))

	for range 20 {
		f.append(put("more", flushBytes/16))
	}
	if err := f.save(); !errors.Is(err, kverr.NoSpace) {
		t.Fatalf("without room: %v", err)
	}
	wantNothing(t, f.archive)
	room = true
	must(t, f.save())
	wantKeys(t, f.archive, "applied", "logged", "more")
}

func TestRC7_AFailedFlushFailsTheSave(t *testing.T) {
	f := newFixture(t)
	f.intercept(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpCreate && strings.HasSuffix(op.Path, ".sst") {
			return syscall.ENOSPC
		}
		return nil
	})
	if err := f.save(); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("on a full disk: %v", err)
	}
	wantNothing(t, f.archive)
	f.intercept(nil)
	must(t, f.save())
	wantKeys(t, f.archive, "applied", "logged")
}

func TestADamagedLogIsAppliedAsFarAsPossible(t *testing.T) {
	f := newFixture(t)
	f.append(put("torn", 100)[:60])
	must(t, f.save())
	wantKeys(t, f.archive, "applied", "logged")
	if r := f.archive.List()[0]; len(r.Warnings) != 1 {
		t.Errorf("want one warning: %+v", r)
	}
}

func TestRC7_ADamagedDescriptionDoesNotCostTheData(t *testing.T) {
	f := newFixture(t)
	must(t, f.save())
	must(t, durable.ReplaceFile(f.disk, f.archive.path(given.ID, ""), descriptionFile, []byte("{"), func() {}))
	a := openArchive(t, f.disk)
	if _, err := f.disk.Stat(a.path(given.ID, stateDir)); err != nil || len(a.List()) != 1 {
		t.Errorf("the archive lists %v: %v", a.List(), err)
	}
}

func TestAReplicaIsNotDiscardedWhileItIsRead(t *testing.T) {
	f := newFixture(t)
	must(t, f.save())
	err := f.archive.Read(given.ID, func(Replica, statedb.Reader) error { return f.archive.Discard(given.ID) })
	if !errors.Is(err, kverr.Conflict) {
		t.Errorf("got %v, want a conflict", err)
	}
}
