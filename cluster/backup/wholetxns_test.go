package backup_test

import (
	"context"
	"encoding/binary"
	"fmt"
	"maps"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/backup/recording"
	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/cluster/backup/writing"
	"github.com/ringfort/ringfort/shardmap"
)

func newTxnID(rng *rand.Rand) (id [16]byte) {
	binary.BigEndian.PutUint64(id[:], rng.Uint64()|1)
	return id
}

func slotOfKey(key string) shardmap.Slot { return shardmap.SlotOf([]byte(key)) }

// wholeState is the specification of a restore. It applies the available changes of a log, except
// for those that follow a missing one in their slot or share a transaction with a missing one.
func wholeState(log []client.Changes, available func(client.Changes) bool) map[string]*adminv1.CutRecord {
	missingTxns := make(map[[16]byte]bool)
	for {
		state, missingSlots, known := make(map[string]*adminv1.CutRecord), make(map[shardmap.Slot]bool), len(missingTxns)
		for _, ch := range log {
			for _, e := range ch.Events {
				switch slot := slotOfKey(e.Key); {
				case !available(ch) || missingSlots[slot] || ch.TxnSlots > 0 && missingTxns[ch.TxnID]:
					missingSlots[slot], missingTxns[ch.TxnID] = true, true
				case e.Type == client.EventDelete:
					delete(state, e.Key)
				default:
					state[e.Key] = &adminv1.CutRecord{Key: []byte(e.Key), Value: e.Value, Version: ch.Version}
				}
			}
		}
		if len(missingTxns) == known {
			return state
		}
	}
}

// quarters is the number of slot ranges in a tape. A shard is one or more of them.
const quarters = 4

func quarterOf(key string) int { return int(slotOfKey(key)) / (shardmap.Slots / quarters) }

// tape is a backup location that a test fills with segments of its own choice.
type tape struct {
	*testing.T
	store locations.Storage
	now   time.Time
	base  *backup.Manifest
}

func newTape(t *testing.T) *tape {
	return &tape{T: t, store: newObjects()}
}

func (t *tape) must(err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// fourShards is a cluster whose quarters are at versions of their own.
type fourShards struct {
	*memory
	versions [quarters]uint64
}

func (c fourShards) Cut(ctx context.Context) (*adminv1.CreateCutResponse, error) {
	cut, err := c.memory.Cut(ctx)
	cut.UnixUs = 0
	for i, s := range cut.GetShards() {
		s.Version = c.versions[i]
	}
	return cut, err
}

func (t *tape) backUp(records map[string]*adminv1.CutRecord, versions [quarters]uint64) {
	made, err := writing.Create(t.Context(), fourShards{&memory{id: "c", shards: quarters, records: records}, versions}, t.store, writing.Options{})
	t.must(err)
	t.base = made.Manifest
}

// recorder is a recording that receives and writes when the test says so.
type recorder struct {
	recording.Manual
	tape     *tape
	versions [quarters]uint64
}

func (t *tape) follow(from [quarters]uint64) *recorder {
	now := func() time.Time { t.now = t.now.Add(time.Second); return t.now }
	m, err := recording.NewManual(t.store, "c", tokenOf(t.T, from[:]), now)
	t.must(err)
	t.Cleanup(func() { t.must(m.Close()) })
	return &recorder{m, t, from}
}

// receive takes change sets, each of which lies in one quarter.
func (r *recorder) receive(sets ...client.Changes) {
	for _, ch := range sets {
		r.versions[quarterOf(ch.Events[0].Key)] = ch.Version
		ch.Token = tokenOf(r.tape.T, r.versions[:])
		r.tape.must(r.Take(r.tape.Context(), ch))
	}
}

// segment writes one with the given sets, and returns it.
func (r *recorder) segment(sets ...client.Changes) *backup.Segment {
	r.receive(sets...)
	s, err := r.Write(r.tape.Context(), time.UnixMicro(int64(slices.Max(r.versions[:]))))
	r.tape.must(err)
	return s
}

// oldSegment writes one as release 5cb3364 does.
func (r *recorder) oldSegment(sets ...client.Changes) {
	for _, ch := range sets {
		r.receive(client.Changes{Version: ch.Version, Events: ch.Events})
	}
	s := r.segment()
	s.TxnAware = false
	r.tape.must(r.Replace(r.tape.Context(), s))
}

func (t *tape) past(at time.Time) *backup.Past {
	p, _, err := backup.Followed(t.Context(), t.store, t.base)
	t.must(err)
	p.At = at
	return p
}

// txnModel is a cluster with clocks that disagree, whose shards split and merge while they apply
// the parts of transactions.
type txnModel struct {
	rng      *rand.Rand
	clock    uint64
	skew     [quarters]uint64
	shardOf  [quarters]int
	versions [quarters]uint64
	pending  []client.Changes // the unapplied events of each committed transaction
	log      []client.Changes // each in one quarter, as a watch delivers them after a merge
}

func (m *txnModel) step() {
	switch n := m.rng.IntN(10); {
	case n == 0:
		for q := 1; q < quarters; q++ {
			m.shardOf[q] = m.shardOf[q-1] + m.rng.IntN(2)
		}
	case n < 5 && len(m.pending) < 3:
		m.commit()
	default:
		m.applyPart()
	}
}

// commit adds a write of one to four keys. Some keys share a slot.
func (m *txnModel) commit() {
	ch, slots := client.Changes{}, make(map[shardmap.Slot]bool)
	for _, k := range m.rng.Perm(40)[:1+m.rng.IntN(4)] {
		e := client.Event{Type: client.EventDelete, Key: fmt.Sprintf("%d{%d}", k%2, k/2)}
		if m.rng.IntN(5) > 0 {
			e.Type, e.Value = client.EventPut, fmt.Append(nil, m.rng.Uint32())
		}
		ch.Events, slots[slotOfKey(e.Key)] = append(ch.Events, e), true
	}
	if len(slots) > 1 {
		ch.TxnID, ch.TxnSlots = newTxnID(m.rng), len(slots)
	}
	m.pending = append(m.pending, ch)
}

// applyPart applies what a pending transaction writes in one shard.
func (m *txnModel) applyPart() {
	if len(m.pending) == 0 {
		return
	}
	txn := &m.pending[m.rng.IntN(len(m.pending))]
	shard := m.shardOf[quarterOf(txn.Events[0].Key)]
	m.clock += 10
	version := m.clock + m.skew[shard]
	for q := range quarters {
		if m.shardOf[q] == shard {
			version = max(version, m.versions[q]+1)
		}
	}
	for q := range quarters {
		if m.shardOf[q] != shard {
			continue
		}
		m.versions[q] = version
		part := client.Changes{Version: version, TxnID: txn.TxnID, TxnSlots: txn.TxnSlots}
		txn.Events = slices.DeleteFunc(txn.Events, func(e client.Event) bool {
			if quarterOf(e.Key) == q {
				part.Events = append(part.Events, e)
			}
			return quarterOf(e.Key) == q
		})
		if len(part.Events) > 0 {
			m.log = append(m.log, part)
		}
	}
	m.pending = slices.DeleteFunc(m.pending, func(ch client.Changes) bool { return len(ch.Events) == 0 })
}

// record has two followers write most of the log, each shard at its own pace, and returns how far
// they came.
func (m *txnModel) record(tape *tape) (recorded [quarters]uint64) {
	followers := []*recorder{tape.follow([quarters]uint64{}), tape.follow([quarters]uint64{})}
	for range 6 {
		f := followers[m.rng.IntN(2)]
		for range m.rng.IntN(len(m.log)) {
			q := m.rng.IntN(quarters)
			next := func(ch client.Changes) bool { return quarterOf(ch.Events[0].Key) == q && ch.Version > f.versions[q] }
			if i := slices.IndexFunc(m.log, next); i >= 0 {
				f.receive(m.log[i])
				recorded[q] = max(recorded[q], f.versions[q])
			}
		}
		f.segment()
	}
	return recorded
}

// A restore contains whole transactions and as much as that allows, for any time, selection and
// memory limit, from overlapping segments that begin before the backup and end in mid-transaction.
func TestTransactionsAreRestoredWhole(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(1000))
	tape, wentBack := newTape(t), uint64(0)
	runs := max(1, *modelRuns/10)
	for seed := *modelSeed; seed < *modelSeed+runs; seed++ {
		m := &txnModel{rng: rand.New(rand.NewPCG(seed, 3))}
		for q := range quarters {
			m.shardOf[q], m.skew[q] = q, m.rng.Uint64N(50)
		}
		for i := 0; i < 15 || len(m.pending) > 0; i++ {
			m.step()
		}
		base := m.versions
		tape.store = newObjects()
		tape.backUp(wholeState(m.log, func(client.Changes) bool { return true }), base)
		for range 100 {
			m.step()
		}
		recorded := m.record(tape)
		for _, at := range []time.Time{backup.Latest, time.UnixMicro(m.rng.Int64N(int64(m.clock))), time.UnixMicro(m.rng.Int64N(int64(m.clock)))} {
			log := slices.Concat(m.log, m.pending) // pending changes have version 0
			want := wholeState(log, func(ch client.Changes) bool {
				q := quarterOf(ch.Events[0].Key)
				return ch.Version > 0 && ch.Version <= max(base[q], min(recorded[q], uint64(at.UnixMicro())))
			})
			only := restores.Selection{Prefix: []byte([]string{"", "1"}[m.rng.IntN(2)]), Slots: shardmap.Arc{From: shardmap.Slot(m.rng.IntN(2) * 5000), To: shardmap.Slots}}
			maps.DeleteFunc(want, func(key string, _ *adminv1.CutRecord) bool { return !only.Has([]byte(key)) })
			got := newMemory(1)
			o := restores.RestoreOptions{Only: only, IndexBytes: []int{0, 16 * restores.TxnBytes}[m.rng.IntN(2)]}
			done, err := restores.Restore(t.Context(), tape.past(at), tape.store, nil, got, o)
			tape.must(err)
			if same(t, got, &memory{records: want}); t.Failed() {
				t.Fatalf("at %d; repeat with -model.seed=%d -model.runs=1", at.UnixMicro(), seed)
			}
			wentBack += uint64(min(1, done.Txns.Omitted))
		}
	}
	if runs >= 10 && wentBack < runs {
		t.Errorf("only %d of %d restores had to go back", wentBack, 3*runs)
	}
}

// put returns a change set that writes its version to some keys. txn is 0 or the id of a
// transaction on two slots. The keys a and e are in the last quarter, b and c in the first two.
func put(version uint64, txn byte, keys ...string) client.Changes {
	ch := client.Changes{Version: version}
	for _, key := range keys {
		ch.Events = append(ch.Events, client.Event{Type: client.EventPut, Key: key, Value: fmt.Append(nil, version)})
	}
	if txn != 0 {
		ch.TxnID, ch.TxnSlots = [16]byte{txn}, 2
	}
	return ch
}

func TestWhatARestoreReportsAboutTransactions(t *testing.T) {
	const later = 100_000_000 // beyond unawareMargin
	omitted := func(n, earliest int64) restores.TxnReport {
		return restores.TxnReport{Omitted: n, Earliest: time.UnixMicro(earliest).UTC()}
	}
	divided := func(f *recorder) {
		f.segment(put(5, 0, "a"), put(10, 1, "a"), put(12, 0, "a"), put(13, 0, "c"), put(20, 1, "b"))
	}
	for name, tc := range map[string]struct {
		base    [quarters]uint64
		record  func(*recorder)
		at      int64
		prefix  string
		partial bool
		want    string
		report  restores.TxnReport
	}{
		"whole":                 {record: divided, at: 20, want: "a=12 b=20 c=13"},
		"divided":               {record: divided, at: 19, want: "a=5 c=13", report: omitted(2, 10)},
		"divided, one prefix":   {record: divided, at: 19, prefix: "a", want: "a=5", report: omitted(2, 10)},
		"divided, other prefix": {record: divided, at: 19, prefix: "c", want: "c=13"},
		"divided on request":    {record: divided, at: 19, partial: true, want: "a=12 c=13"},
		"a part in the backup": {
			base:   [quarters]uint64{10},
			record: func(f *recorder) { f.segment(put(10, 1, "b"), put(20, 1, "a")) },
			at:     30, want: "a=20",
		},
		"older follower without transactions": {
			record: func(f *recorder) { f.oldSegment(put(10, 0, "a"), put(20, 0, "b")) },
			at:     15, want: "a=10",
		},
		"older follower with a transaction in one shard": {
			record: func(f *recorder) { f.oldSegment(put(10, 1, "a", "e")) },
			at:     15, want: "a=10 e=10", report: restores.TxnReport{Unchecked: true},
		},
		"follower upgraded during a transaction": {
			record: func(f *recorder) { f.oldSegment(put(10, 1, "a")); f.segment(put(20, 1, "b")) },
			at:     30, want: "a=10 b=20", report: restores.TxnReport{Unchecked: true},
		},
		"follower upgraded long before": {
			record: func(f *recorder) {
				f.oldSegment(put(10, 1, "a"))
				f.segment(put(20, 1, "b"), put(later, 2, "b"))
			},
			at: later, want: "a=10 b=20", report: omitted(1, later),
		},
	} {
		t.Run(name, func(t *testing.T) {
			tape, got := newTape(t), newMemory(1)
			tape.backUp(nil, tc.base)
			tc.record(tape.follow([quarters]uint64{}))
			p := tape.past(time.UnixMicro(tc.at))
			p.PartialTxns = tc.partial
			done, err := restores.Restore(t.Context(), p, tape.store, nil, got, restores.RestoreOptions{Only: restores.Selection{Prefix: []byte(tc.prefix)}})
			tape.must(err)
			var keys []string
			for _, key := range slices.Sorted(maps.Keys(got.records)) {
				keys = append(keys, fmt.Sprintf("%s=%s", key, got.records[key].GetValue()))
			}
			if state := strings.Join(keys, " "); state != tc.want || done.Txns != tc.report {
				t.Errorf("restored %q with %+v, want %q with %+v", state, done.Txns, tc.want, tc.report)
			}
		})
	}
}

// An older kvctl refuses the new format, so a cluster without such transactions must not get it.
func TestOnlySegmentsWithTransactionsHaveTheNewFormat(t *testing.T) {
	f := newTape(t).follow([quarters]uint64{})
	got := []int{f.segment(put(1, 0, "a")).Format, f.segment(put(2, 1, "a")).Format, f.segment(put(3, 0, "a")).Format}
	if want := []int{1, 2, 1}; !slices.Equal(got, want) {
		t.Errorf("formats %v, want %v", got, want)
	}
}
