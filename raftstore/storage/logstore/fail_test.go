package logstore

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/raftstore/storage/segments"
)

// faultyDisk fails the operations that match once it is broken.
type faultyDisk struct {
	vfs.FS
	broken atomic.Bool
}

func newFaultyDisk(base vfs.FS, match func(errorfs.Op) bool) *faultyDisk {
	d := &faultyDisk{}
	d.FS = errorfs.Wrap(base, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if d.broken.Load() && match(op) {
			return errorfs.ErrInjected
		}
		return nil
	}))
	return d
}

func isSync(op errorfs.Op) bool {
	return op.Kind == errorfs.OpFileSync || op.Kind == errorfs.OpFileSyncData
}

// deadly are options whose Fatal counts.
func deadly(t testing.TB, fs vfs.FS) (Options, *atomic.Int32) {
	o, deaths := options(t, fs), new(atomic.Int32)
	o.Fatal = func(error) { deaths.Add(1) }
	return o, deaths
}

// Every change that a broken disk meets kills the database once and is never
// answered to raft, with no matter which error.
func TestLS1_DiskErrorIsNeverAnAnswer(t *testing.T) {
	wal := func(op errorfs.Op) bool { return strings.HasSuffix(op.Path, ".log") }
	faults := map[string]func(errorfs.Op) bool{
		"wal sync":  func(op errorfs.Op) bool { return wal(op) && isSync(op) },
		"wal write": func(op errorfs.Op) bool { return wal(op) && op.Kind == errorfs.OpFileWrite },
		"mark": func(op errorfs.Op) bool {
			return strings.Contains(op.Path, highWaterName) && op.Kind == errorfs.OpFileWrite
		},
	}
	calls := map[string]func(*Group) error{
		"append":   func(g *Group) error { return g.StoreLogs(entries(21, 1, 5)) },
		"conflict": func(g *Group) error { return g.StoreLogs(entries(15, 1, 6)) },
		"truncate": func(g *Group) error { return g.DeleteRange(15, 20) },
		"term":     func(g *Group) error { return g.SetUint64([]byte(keyCurrentTerm), 9) },
		"vote":     func(g *Group) error { return castVote(g, 5, "a") },
	}
	for fault, match := range faults {
		for call, fn := range calls {
			if lowers := call == "conflict" || call == "truncate"; fault == "mark" && !lowers || call == "truncate" && fault != "mark" {
				continue // does not wait for that file
			}
			t.Run(fault+"/"+call, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					disk := newFaultyDisk(vfs.NewCrashableMem(), match)
					o, deaths := deadly(t, disk)
					d := mustOpen(t, o)
					g := createLog(t, d, 7)
					must(t, g.StoreLogs(entries(11, 10, 5)))
					time.Sleep(2 * markInterval) // the mark says 20
					disk.broken.Store(true)
					answered, ended := false, false
					go func() {
						defer func() { ended = true }()
						fn(g)
						answered = true
					}()
					time.Sleep(time.Minute)
					if answered || ended || deaths.Load() != 1 {
						t.Errorf("before close: answered %t, ended %t, %d deaths", answered, ended, deaths.Load())
					}
					var l raft.Log
					must(t, g.GetLog(14, &l)) // what needs no disk is still there
					if term, _ := lastVote(t, g); last(t, g) > 20 || currentTerm(t, g) > 5 || term > 0 {
						t.Error("LS2: what failed is visible")
					}
					if err := d.CreateLogs([]InitialLog{{8, 1, 10, 5}}); err == nil {
						t.Error("a creation on a dead database")
					}
					if err := d.Close(); !errors.Is(err, kverr.Internal) {
						t.Errorf("close says %v", err)
					}
					synctest.Wait()
					if answered || !ended {
						t.Errorf("after close: answered %t, ended %t", answered, ended)
					}
				})
			})
		}
	}
}

// An append that breaks L1 would become a hole at which raft panics at the next
// start, together with all other groups.
func TestL1_BrokenLogsStopTheDatabase(t *testing.T) {
	for name, fn := range map[string]func(*DB){
		"no log":       func(d *DB) { d.Group(9).StoreLogs(entries(1, 1, 1)) },
		"gap":          func(d *DB) { d.Group(7).StoreLogs(entries(22, 1, 5)) },
		"at boundary":  func(d *DB) { d.Group(7).StoreLogs(entries(10, 2, 5)) },
		"below":        func(d *DB) { d.Group(7).StoreLogs(entries(3, 1, 5)) },
		"unordered":    func(d *DB) { d.Group(7).StoreLogs(append(entries(21, 1, 5), entries(21, 1, 5)...)) },
		"hole":         func(d *DB) { d.Group(7).DeleteRange(12, 14) },
		"lost on disk": func(d *DB) { d.Group(7).GetLog(20, &raft.Log{}) },
	} {
		t.Run(name, func(t *testing.T) {
			o, deaths := deadly(t, vfs.NewMem())
			o.LogCacheBytes = -1
			d := mustOpen(t, o)
			must(t, createLog(t, d, 7).StoreLogs(entries(11, 10, 5)))
			if name == "lost on disk" {
				must(t, d.segments.Write([]segments.Change{{Kind: segments.DeleteEntries, Group: 7, Index: 20, End: 21}}))
			}
			died := make(chan bool)
			go func() { died <- neverAnswers(func() { fn(d) }) }()
			<-d.dead
			d.Close()
			if !<-died || deaths.Load() != 1 {
				t.Errorf("answered, or %d deaths", deaths.Load())
			}
		})
	}
}

// The disk fails under raft itself, in each of its writes: the process must live
// (raft panics when the term cannot be stored) and raft must be stoppable.
func TestLS1_RaftSurvivesADeadDatabase(t *testing.T) {
	for _, after := range []int32{1, 2, 3, 4, 5, 6} { // which sync of the WAL fails, over three elections and writes
		synctest.Test(t, func(t *testing.T) {
			var syncs atomic.Int32
			disk := newFaultyDisk(vfs.NewCrashableMem(), func(op errorfs.Op) bool {
				return strings.HasSuffix(op.Path, ".log") && isSync(op) && syncs.Add(1) > after
			})
			o, deaths := deadly(t, disk)
			d := mustOpen(t, o)
			createLog(t, d, 7)
			disk.broken.Store(true)
			n := startRaft(t, d, 7, "n1", nil, raft.Configuration{Servers: []raft.Server{{ID: "n1", Address: "n1"}}})
			time.Sleep(10 * time.Second)
			n.raft.Apply([]byte("x"), time.Second)
			time.Sleep(10 * time.Second)
			if deaths.Load() != 1 {
				t.Errorf("%d deaths after %d syncs", deaths.Load(), syncs.Load())
			}
			stopped := n.raft.Shutdown()
			d.Close()
			must(t, stopped.Error())
		})
	}
}

// raftNode is a raft on our store, with a state machine in memory and the
// snapshot that every group begins with.
type raftNode struct {
	raft  *raft.Raft
	trans *raft.InmemTransport
	fsm   *memoryFSM
}

type memoryFSM struct {
	mu   sync.Mutex
	list []string
}

func (f *memoryFSM) Apply(l *raft.Log) any {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.list = append(f.list, string(l.Data))
	return nil
}

func (f *memoryFSM) applied() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.list)
}

func (f *memoryFSM) Snapshot() (raft.FSMSnapshot, error) { return nothing{}, nil }
func (f *memoryFSM) Restore(r io.ReadCloser) error       { return r.Close() }

type nothing struct{}

func (nothing) Persist(s raft.SnapshotSink) error { return s.Close() }
func (nothing) Release()                          {}

// startRaft starts a replica; trans may be nil for a new one.
func startRaft(t testing.TB, d *DB, group uint64, id string, trans *raft.InmemTransport, conf raft.Configuration) *raftNode {
	t.Helper()
	n := &raftNode{fsm: &memoryFSM{}, trans: trans}
	if trans == nil {
		_, n.trans = raft.NewInmemTransport(raft.ServerAddress(id))
	}
	snaps := raft.NewInmemSnapshotStore()
	sink, err := snaps.Create(raft.SnapshotVersionMax, 10, 5, conf, 10, n.trans)
	must(t, err)
	must(t, sink.Close())
	c := raft.DefaultConfig()
	c.LocalID, c.Logger = raft.ServerID(id), hclog.NewNullLogger()
	c.NoSnapshotRestoreOnStart, c.ShutdownOnRemove, c.TrailingLogs = true, false, 5
	n.raft, err = raft.NewRaft(c, n.fsm, d.Group(group), d.Group(group), snaps, n.trans)
	must(t, err)
	return n
}

// A flipped bit or a missing byte in any record, or in its key, is refused at
// start: each of them decides who votes or what a log is.
func TestDamagedRecordsAreRefused(t *testing.T) {
	fs := vfs.NewCrashableMem()
	d := mustOpen(t, options(t, fs))
	must(t, createLog(t, d, 7).StoreLogs(entries(11, 3, 5)))
	must(t, castVote(d.Group(7), 5, "a"))
	must(t, d.MarkIngest(7, 40, 6))
	must(t, d.Retire(8, 3))
	must(t, d.Quarantine(9, 4, "bad"))
	stored := d.segments.Contents().Records
	mustClose(t, d)
	records := map[string][]byte{
		"boundary": recordKey(7, kindBoundary), "term": recordKey(7, kindTerm), "vote": recordKey(7, kindVote),
		"marker":    recordKey(7, kindIngest),
		"tombstone": memberKey(kindRetired, Member{8, 3}), "quarantine": memberKey(kindQuarantined, Member{9, 4}),
	}
	for name, key := range records {
		t.Run(name, func(t *testing.T) {
			damage := func(what string, storedKey, value []byte) {
				hurt := crashed(fs)
				d := mustOpen(t, options(t, hurt))
				must(t, writeRaw(d, segments.Change{Kind: segments.DeleteRecord, Head: key}))
				must(t, setRecord(d, storedKey, value))
				mustClose(t, d)
				d, err := Open(options(t, hurt))
				if err == nil {
					mustClose(t, d)
				}
				var lost *CorruptError
				if !errors.As(err, &lost) && !errors.Is(err, kverr.Format) {
					t.Errorf("%s: opened with %v", what, err)
				}
			}
			flipped := func(b []byte, i int) []byte {
				b = bytes.Clone(b)
				b[i] ^= 1
				return b
			}
			value := stored[string(key)]
			for i := range key {
				damage(fmt.Sprintf("bit in byte %d of the key", i), flipped(key, i), value)
			}
			for i := range value {
				damage(fmt.Sprintf("bit in byte %d of %d", i, len(value)), key, flipped(value, i))
			}
			damage("last byte", key, value[:len(value)-1])
			damage("one byte more", key, append(bytes.Clone(value), 0))
			damage("empty", key, nil)
		})
	}
}

// A body of the wrong length is refused also where its checksum is right.
func TestRecordsOfAnotherLengthAreRefused(t *testing.T) {
	for name, c := range map[string]struct{ key, body []byte }{
		"short boundary":            {recordKey(7, kindBoundary), numbers(10, 5)},
		"long term":                 {recordKey(7, kindTerm), numbers(5, 5)},
		"short vote":                {recordKey(7, kindVote), []byte{1}},
		"long marker":               {recordKey(7, kindIngest), numbers(40, 6, 1)},
		"long tombstone":            {memberKey(kindRetired, Member{8, 3}), []byte{1}},
		"old marker":                {recordKey(7, kindIngest), numbers(10, 5)},
		"tombstone of what is here": {memberKey(kindRetired, Member{7, 1}), nil},
		"marker without a boundary": {recordKey(9, kindIngest), numbers(10, 5)},
	} {
		t.Run(name, func(t *testing.T) {
			fs := vfs.NewCrashableMem()
			d := mustOpen(t, options(t, fs))
			must(t, createLog(t, d, 7).StoreLogs(entries(11, 3, 5)))
			must(t, setRecord(d, c.key, seal(c.key, c.body)))
			left := crashed(fs)
			mustClose(t, d)
			d, err := Open(options(t, left))
			if err == nil {
				mustClose(t, d)
			}
			var damage *CorruptError
			if !errors.As(err, &damage) {
				t.Errorf("opened with %v", err)
			}
		})
	}
}

// A flipped byte in what an acknowledged change wrote to the WAL is refused, or
// costs nothing.
func TestL3_FlippedByteOfAChange(t *testing.T) {
	testtier.Require(t, testtier.Gate)
	for _, c := range changes() {
		if c.lazy {
			continue
		}
		t.Run(c.name, func(t *testing.T) {
			fs := vfs.NewCrashableMem()
			o := options(t, fs)
			d := mustOpen(t, o)
			g := createLog(t, d, 7)
			must(t, g.StoreLogs(entries(11, 5, 5)))
			must(t, castVote(g, 5, "a"))
			must(t, c.setup(d))
			old, err := describe(d)
			must(t, err)
			before := walEnd(t, fs)
			must(t, c.call(d))
			must(t, d.highWater.write()) // a second later
			want, err := describe(d)
			must(t, err)
			disk := crashed(fs)
			mustClose(t, d)
			wal := newestWAL(t, disk)
			after := walEnd(t, disk)
			if after <= before {
				t.Fatalf("the change wrote nothing: %d to %d", before, after)
			}
			refused := 0
			for at := before; at < after; at++ {
				hurt := crashed(disk)
				b := readFile(t, hurt, wal)
				b[at] ^= 0x10
				writeFile(t, hurt, wal, b)
				o.FS = hurt
				d, err := Open(o)
				if err != nil {
					refused++
					continue
				}
				got, err := describe(d)
				if err != nil || got != want && !(c.heals && got == old) {
					t.Errorf("byte %d of %d..%d flipped: %v\n%s\nwant\n%s", at, before, after, err, got, want)
				}
				mustClose(t, d)
			}
			if refused == 0 && !c.heals {
				t.Error("no flip was refused")
			}
		})
	}
}

// walEnd is where the zeros begin that end the newest log.
func walEnd(t testing.TB, fs vfs.FS) int {
	t.Helper()
	return len(bytes.TrimRight(readFile(t, fs, newestWAL(t, fs)), "\x00"))
}
