package logstore

import (
	"encoding/binary"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/internal/durable"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/storage/segments"
	"github.com/ringfort/ringfort/shardmap"
)

func TestL1_NewLogsAnswerTheirBoundary(t *testing.T) {
	fs := vfs.NewCrashableMem()
	d := openDisk(t, fs)
	g := createLog(t, d, 7)
	check := func(g *Group) {
		t.Helper()
		wantEntries(t, g, 10, nil)
		var l raft.Log
		must(t, g.GetLog(10, &l))
		if l.Index != 10 || l.Term != 5 || l.Type != LogBoundary || l.Data != nil {
			t.Errorf("boundary answers %+v", l)
		}
		if currentTerm(t, g) != 5 {
			t.Errorf("current term %d, want the first one", currentTerm(t, g))
		}
	}
	check(g)
	check(openDisk(t, crashed(fs)).Group(7))
	if d.Group(7) != g {
		t.Error("another pointer for the same group")
	}
	if _, ok := any(g).(raft.MonotonicLogStore); ok {
		t.Error("a monotonic log store makes raft wipe logs (#697)")
	}
}

func TestL1_TruncationMovesTheBoundary(t *testing.T) {
	fs := vfs.NewCrashableMem()
	d := openDisk(t, fs)
	g := createLog(t, d, 7)
	logs := append(entries(11, 10, 5), entries(21, 10, 6)...)
	must(t, g.StoreLogs(logs))
	must(t, g.DeleteRange(first(t, g), 20))
	wantEntries(t, g, 20, logs[9:])
	must(t, g.DeleteRange(first(t, g), 20)) // raft repeats itself when nothing came since
	must(t, g.DeleteRange(5, 8))
	wantEntries(t, g, 20, logs[9:])
	must(t, g.StoreLogs(entries(31, 1, 6))) // makes the truncation durable, too
	wantEntries(t, openDisk(t, crashed(fs)).Group(7), 20, append(logs[9:], entries(31, 1, 6)...))

	must(t, g.DeleteRange(first(t, g), 31)) // the whole log: no trailing entries
	wantEntries(t, g, 31, entries(31, 1, 6))
	must(t, g.StoreLogs(entries(32, 1, 7)))
	again := openDisk(t, crashed(fs))
	wantEntries(t, again.Group(7), 31, append(entries(31, 1, 6), entries(32, 1, 7)...))
	want := Info{Boundary: 31, BoundaryTerm: 6, FirstIndex: 31, LastIndex: 32, CurrentTerm: 5, Exists: true, Replica: 1}
	info := again.Info(7)
	if want.Bytes = info.Bytes; info != want {
		t.Errorf("info %+v", info)
	}
}

// A replicator reads the previous entry, then the entry. When the log is truncated up
// to that entry in between, the follower must still get the entry, not a blank
// of the same index and term.
func TestL1_TruncationBetweenPreviousAndEntry(t *testing.T) {
	g := createLog(t, openDisk(t, vfs.NewMem()), 7)
	logs := entries(11, 10, 5)
	must(t, g.StoreLogs(logs))
	var previous, entry raft.Log
	must(t, g.GetLog(14, &previous))
	must(t, g.DeleteRange(first(t, g), 15))
	must(t, g.GetLog(15, &entry))
	if entry.Type != raft.LogCommand || string(entry.Data) != string(logs[4].Data) {
		t.Errorf("would ship %+v for %+v", entry, *logs[4])
	}
}

func TestL1_ConflictingEndIsReplaced(t *testing.T) {
	fs := vfs.NewCrashableMem()
	d := openDisk(t, fs)
	g := createLog(t, d, 7)
	must(t, g.StoreLogs(entries(11, 10, 5)))
	must(t, g.DeleteRange(15, 20))
	wantEntries(t, g, 10, entries(11, 4, 5))
	must(t, g.StoreLogs(entries(15, 2, 6)))
	want := append(entries(11, 4, 5), entries(15, 2, 6)...)
	wantEntries(t, g, 10, want)
	wantEntries(t, openDisk(t, crashed(fs)).Group(7), 10, want)

	must(t, g.StoreLogs(entries(13, 1, 7))) // raft forgot the end without deleting it
	want = append(entries(11, 2, 5), entries(13, 1, 7)...)
	wantEntries(t, g, 10, want)
	wantEntries(t, openDisk(t, crashed(fs)).Group(7), 10, want)

	must(t, g.DeleteRange(11, 13)) // everything after the boundary
	wantEntries(t, g, 10, nil)
}

func TestEntriesKeepAllTheirParts(t *testing.T) {
	fs := vfs.NewCrashableMem()
	d := openDisk(t, fs)
	g := createLog(t, d, 7)
	logs := entries(11, 4, 5)
	logs[0].Type, logs[0].Data = raft.LogNoop, nil
	logs[1].Type, logs[1].Extensions = raft.LogConfiguration, []byte("ext")
	logs[2].Data, logs[2].Extensions = nil, []byte("ext only")
	logs[3].Data = make([]byte, 100<<10) // above what the cache or half a memtable takes
	must(t, g.StoreLogs(logs))
	wantEntries(t, g, 10, logs)
	wantEntries(t, openDisk(t, crashed(fs)).Group(7), 10, logs)
}

func TestL2_CreationIsOneSyncedBatch(t *testing.T) {
	fs := vfs.NewCrashableMem()
	d := openDisk(t, fs)
	created := []InitialLog{{1, 1, 10, 5}, {2, 1, 10, 5}, {3, 1, 40, 9}}
	before := d.Stats().Syncs
	must(t, d.CreateLogs(created))
	if n := d.Stats().Syncs - before; n != 1 {
		t.Errorf("%d syncs for one call", n)
	}
	must(t, d.CreateLogs(nil))
	again := openDisk(t, crashed(fs))
	if got := again.Groups(); !slices.Equal(got, []uint64{1, 2, 3}) {
		t.Errorf("groups %v", got)
	}
	for _, b := range created {
		want := Info{
			Boundary: b.Index, BoundaryTerm: b.Term, FirstIndex: b.Index, LastIndex: b.Index,
			CurrentTerm: b.Term, Exists: true, Replica: b.Replica,
		}
		if got := again.Info(b.Group); got != want {
			t.Errorf("group %d: %+v", b.Group, got)
		}
	}
	if got := again.Info(99); got != (Info{}) {
		t.Errorf("unknown group: %+v", got)
	}
}

func TestL2_CreationLowersNothing(t *testing.T) {
	fs := vfs.NewCrashableMem()
	d := openDisk(t, fs)
	g := d.Group(1) // a blank joiner votes before it has a log
	setTerm(t, g, 9)
	must(t, castVote(g, 9, "n2/r5"))
	must(t, d.CreateLogs([]InitialLog{{1, 1, 10, 5}}))
	for _, g := range []*Group{g, openDisk(t, crashed(fs)).Group(1)} {
		if term, cand := lastVote(t, g); currentTerm(t, g) != 9 || term != 9 || cand != "n2/r5" {
			t.Errorf("after creation: term %d, vote %d for %s", currentTerm(t, g), term, cand)
		}
	}
	must(t, g.StoreLogs(entries(11, 5, 9)))
	must(t, d.CreateLogs([]InitialLog{{1, 1, 10, 5}})) // repeated after a crash
	wantEntries(t, g, 10, entries(11, 5, 9))
}

func TestL2_CreationRefusals(t *testing.T) {
	fs := vfs.NewCrashableMem()
	d := openDisk(t, fs)
	must(t, d.CreateLogs([]InitialLog{{1, 1, 10, 5}}))
	must(t, d.Retire(3, 1))
	must(t, d.Quarantine(4, 1, "checksum of a block"))
	d = openDisk(t, crashed(fs))
	for name, c := range map[string]struct {
		created []InitialLog
		want    kverr.Kind
	}{
		"another index":      {[]InitialLog{{2, 1, 10, 5}, {1, 1, 11, 5}}, kverr.Conflict},
		"another term":       {[]InitialLog{{2, 1, 10, 5}, {1, 1, 10, 6}}, kverr.Conflict},
		"another replica":    {[]InitialLog{{2, 1, 10, 5}, {1, 2, 10, 5}}, kverr.Conflict},
		"no replica":         {[]InitialLog{{2, 0, 10, 5}}, kverr.Invalid},
		"retired":            {[]InitialLog{{2, 1, 10, 5}, {3, 1, 10, 5}}, kverr.Conflict},
		"in quarantine":      {[]InitialLog{{2, 1, 10, 5}, {4, 1, 10, 5}}, kverr.Conflict},
		"twice":              {[]InitialLog{{2, 1, 10, 5}, {2, 1, 10, 5}}, kverr.Invalid},
		"index 1 is shipped": {[]InitialLog{{2, 1, 1, 5}}, kverr.Invalid},
		"no term":            {[]InitialLog{{2, 1, 10, 0}}, kverr.Invalid},
	} {
		if err := d.CreateLogs(c.created); kverr.KindOf(err) != c.want {
			t.Errorf("%s: %v", name, err)
		}
		if d.Info(2).Exists {
			t.Fatalf("%s: group 2 was created in a refused call", name)
		}
	}
}

func TestOlderFormatIsRefused(t *testing.T) {
	fs := vfs.NewCrashableMem()
	d := mustOpen(t, options(t, fs))
	must(t, createLog(t, d, 7).StoreLogs(entries(11, 2, 5)))
	must(t, setRecord(d, formatKey, binary.BigEndian.AppendUint32(nil, storeFormat-1)))
	_, err := Open(options(t, crashed(fs)))
	if !errors.Is(err, kverr.Format) || !strings.Contains(err.Error(), "import it into a new cluster") {
		t.Errorf("opened with %v", err)
	}
	mustClose(t, d)
}

func TestLevelIsKept(t *testing.T) {
	fs := vfs.NewCrashableMem()
	d := mustOpen(t, options(t, fs))
	stored := func(d *DB) uint32 {
		return binary.BigEndian.Uint32(d.segments.Contents().Records[string(formatKey)])
	}
	if d.Level() != 1 || stored(d) != 3 { // what the first release compares
		t.Errorf("a new database has level %d, format %d", d.Level(), stored(d))
	}
	must(t, d.RaiseLevel(2))
	must(t, d.RaiseLevel(1))
	again := mustOpen(t, options(t, crashed(fs)))
	if d.Level() != 2 || again.Level() != 2 || stored(again) != 4 {
		t.Errorf("raised to level %d; after a crash it is %d, format %d", d.Level(), again.Level(), stored(again))
	}
	mustClose(t, d)
	mustClose(t, again)
}

func setEntry(d *DB, index uint64, value []byte) error {
	return writeRaw(d, segments.Change{Kind: segments.PutEntry, Group: 7, Index: index, Head: value})
}

func TestNewerFormatIsRefused(t *testing.T) {
	for name, change := range map[string]func(*DB) error{
		"store": func(d *DB) error {
			return setRecord(d, formatKey, binary.BigEndian.AppendUint32(nil, formatOf(shardmap.NewestLevel)+1))
		},
		"value":     func(d *DB) error { return setEntry(d, 12, []byte{valueFormat + 1, 0}) },
		"kind":      func(d *DB) error { return setRecord(d, recordKey(7, 9), []byte{valueFormat}) },
		"key space": func(d *DB) error { return setRecord(d, []byte{9, 9}, nil) },
		"high-water mark": func(d *DB) error {
			d.highWater.turn <- struct{}{}
			b := encodeHighWater(highWaterFile{})
			b[4] = migratedFormat + 1
			b = resum(b)
			return durable.ReplaceFile(d.opts.FS, testDir, highWaterName, b, func() {})
		},
	} {
		t.Run(name, func(t *testing.T) {
			fs := vfs.NewCrashableMem()
			d := mustOpen(t, options(t, fs))
			must(t, createLog(t, d, 7).StoreLogs(entries(11, 2, 5)))
			must(t, change(d))
			_, err := Open(options(t, crashed(fs)))
			if !errors.Is(err, kverr.Format) || !strings.Contains(err.Error(), "run the version that wrote it") {
				t.Errorf("opened with %v", err)
			}
			if name == "high-water mark" {
				<-d.highWater.turn
			}
			mustClose(t, d)
		})
	}
}

func TestDamagedRecordsAreCorruption(t *testing.T) {
	for name, change := range map[string]func(*DB) error{
		"short boundary": func(d *DB) error { return setRecord(d, recordKey(7, kindBoundary), []byte{valueFormat}) },
		"long term":      func(d *DB) error { return setRecord(d, recordKey(7, kindTerm), make([]byte, 30)) },
		"no boundary": func(d *DB) error {
			return writeRaw(d, segments.Change{Kind: segments.DeleteRecord, Head: recordKey(7, kindBoundary)})
		},
		"hole": func(d *DB) error {
			return writeRaw(d, segments.Change{Kind: segments.DeleteEntries, Group: 7, Index: 11, End: 12})
		},
		"bad format key": func(d *DB) error { return setRecord(d, formatKey, nil) },
		"empty entry":    func(d *DB) error { return setEntry(d, 12, []byte{valueFormat}) },
	} {
		t.Run(name, func(t *testing.T) {
			fs := vfs.NewCrashableMem()
			d := openDisk(t, fs)
			must(t, createLog(t, d, 7).StoreLogs(entries(11, 2, 5)))
			must(t, change(d))
			_, err := Open(options(t, crashed(fs)))
			var damage *CorruptError
			if !errors.As(err, &damage) && !errors.Is(err, kverr.Format) {
				t.Errorf("opened with %v", err)
			}
		})
	}
}

func TestOptionsAreChecked(t *testing.T) {
	good := options(t, vfs.NewMem())
	for _, spoil := range []func(*Options){
		func(o *Options) { o.Dir = "" }, func(o *Options) { o.Fatal = nil }, func(o *Options) { o.SyncPacing = -1 },
	} {
		o := good
		spoil(&o)
		if _, err := Open(o); !errors.Is(err, kverr.Invalid) {
			t.Errorf("opened with %v", err)
		}
	}
}

func TestCloseTwiceAndAfter(t *testing.T) {
	fs := vfs.NewMem()
	d := mustOpen(t, options(t, fs))
	g := createLog(t, d, 7)
	must(t, g.StoreLogs(entries(11, 3, 5)))
	mustClose(t, d)
	mustClose(t, d)
	if err := d.CreateLogs([]InitialLog{{8, 1, 10, 5}}); !errors.Is(err, kverr.Closed) {
		t.Errorf("creation after close: %v", err)
	}
	if !neverAnswers(func() { g.StoreLogs(entries(14, 1, 5)) }) {
		t.Error("raft was answered after close")
	}
	wantEntries(t, openDisk(t, fs).Group(7), 10, entries(11, 3, 5))
}

// neverAnswers runs fn in a goroutine and reports that it ended it.
func neverAnswers(fn func()) bool {
	answered, ended := false, make(chan struct{})
	go func() {
		defer close(ended)
		fn()
		answered = true
	}()
	<-ended
	return !answered
}

// Readers run beside truncations: what they find missing must be truncated by
// then, or it would be taken for damage and stop the node.
func TestReadersMeetTruncations(t *testing.T) {
	o := options(t, vfs.NewMem())
	o.LogCacheBytes = -1
	d := mustOpen(t, o)
	defer mustClose(t, d)
	g := createLog(t, d, 7)
	must(t, g.StoreLogs(entries(11, 1, 5)))
	stop := make(chan struct{})
	var wg sync.WaitGroup
	for range 2 {
		wg.Go(func() {
			var l raft.Log
			for {
				select {
				case <-stop:
					return
				default:
				}
				low, _ := g.FirstIndex()
				high, _ := g.LastIndex()
				for index := high; index >= low; index-- {
					if err := g.GetLog(index, &l); err != nil && !errors.Is(err, raft.ErrLogNotFound) {
						t.Errorf("entry %d: %v", index, err)
						return
					}
				}
			}
		})
	}
	for range 300 {
		end := last(t, g)
		must(t, g.StoreLogs(entries(end+1, 4, 5)))
		must(t, g.DeleteRange(end+3, end+4))
		must(t, g.DeleteRange(first(t, g), end+1))
	}
	close(stop)
	wg.Wait()
}

func TestStableStoreAnswersLikeRaftExpects(t *testing.T) {
	g := openDisk(t, vfs.NewMem()).Group(1)
	if v := currentTerm(t, g); v != 0 {
		t.Errorf("current term of a blank group: %d", v)
	}
	candidate, err := g.Get([]byte(keyLastVoteCand))
	if err != nil || candidate != nil { // raft compares with nil
		t.Errorf("vote of a blank group: %q, %v", candidate, err)
	}
	if g.db.Info(1).Exists {
		t.Error("reading made the group exist")
	}
	for name, err := range map[string]error{
		"set":        g.Set([]byte("other"), nil),
		"set uint64": g.SetUint64([]byte("other"), 1),
	} {
		if err == nil {
			t.Errorf("%s of an unknown key was accepted", name)
		}
	}
}

func TestTermsAreDurableAndNeverFall(t *testing.T) {
	fs := vfs.NewCrashableMem()
	d := openDisk(t, fs)
	g := d.Group(1)
	setTerm(t, g, 6)
	if got := currentTerm(t, openDisk(t, crashed(fs)).Group(1)); got != 6 {
		t.Errorf("after a crash the term is %d", got)
	}
	before := d.Stats().Syncs
	setTerm(t, g, 6) // NewRaft does
	if d.Stats().Syncs != before {
		t.Error("an equal term was written again")
	}
	if err := g.SetUint64([]byte(keyCurrentTerm), 5); err == nil {
		t.Error("the term fell")
	}
	if got := currentTerm(t, g); got != 6 {
		t.Errorf("the term is %d after a refusal", got)
	}
}

// Raft writes a vote as two calls. A crash between them must leave the old vote
// whole: the new term beside the old candidate is a grant to that candidate, in
// a term where it never asked and without a look at its log.
func TestS3_CrashBetweenTheTwoVoteWrites(t *testing.T) {
	fs := vfs.NewCrashableMem()
	d := openDisk(t, fs)
	g := createLog(t, d, 1)
	setTerm(t, g, 6)
	must(t, castVote(g, 6, "a"))
	setTerm(t, g, 7)
	must(t, g.SetUint64([]byte(keyLastVoteTerm), 7))
	between := crashed(fs)
	must(t, g.Set([]byte(keyLastVoteCand), []byte("b")))
	after := crashed(fs)

	if term, cand := lastVote(t, openDisk(t, between).Group(1)); term != 6 || cand != "a" {
		t.Errorf("between the writes: voted in term %d for %q", term, cand)
	}
	if term, cand := lastVote(t, openDisk(t, after).Group(1)); term != 7 || cand != "b" {
		t.Errorf("after both: voted in term %d for %q", term, cand)
	}
}

func TestS3_VoteIsOneSync(t *testing.T) {
	d := openDisk(t, vfs.NewMem())
	g := createLog(t, d, 1)
	before := d.Stats().Syncs
	must(t, castVote(g, 5, "a"))
	if n := d.Stats().Syncs - before; n != 1 {
		t.Errorf("a vote took %d syncs", n)
	}
}

func TestS3_VoteRefusals(t *testing.T) {
	for name, vote := range map[string]func(*Group) error{
		"second candidate in a term": func(g *Group) error { return castVote(g, 6, "b") },
		"older term":                 func(g *Group) error { return castVote(g, 5, "a") },
		"term not begun":             func(g *Group) error { return castVote(g, 8, "a") },
		"candidate without a term":   func(g *Group) error { return g.Set([]byte(keyLastVoteCand), []byte("a")) },
	} {
		g := createLog(t, openDisk(t, vfs.NewMem()), 1)
		setTerm(t, g, 7)
		must(t, castVote(g, 6, "a"))
		if vote(g) == nil {
			t.Errorf("%s: accepted", name)
		}
		if term, cand := lastVote(t, g); term != 6 || cand != "a" {
			t.Errorf("%s: voted in term %d for %q", name, term, cand)
		}
		must(t, castVote(g, 6, "a")) // the same again is no second vote
	}
}
