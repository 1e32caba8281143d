package state

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/ringfort/ringfort/shardmap"
)

// record applies an entry that records all previous values, and returns its changes.
func (l listShard) record(time uint64, ops ...Op) []Change {
	apply(l.t, l.m, l.s, Entry{ShardTime: time, Rules: Rules5, Previous: PreviousPrefixes{AllKeys}.For(ops), Ops: ops})
	return l.m.Changes()
}

// readsOf applies an entry under Rules5, and returns how often that read the store.
func (l listShard) readsOf(e Entry) int {
	index, term := l.m.Applied()
	e.Term, e.Rules = term, Rules5
	b := newBatch(l.s)
	if _, _, err := l.m.ApplyEntry(b, index+1, term, e.AppendTo(nil)); err != nil {
		l.t.Fatal(err)
	}
	b.commit(l.s)
	return b.reads
}

func plainPut(key, value string) Op { return put(key, value, RequestID{}) }

func expireAt(key string, deadline uint64) Op {
	return Op{Kind: OpExpire, Key: []byte(key), Expiry: ExpireAt, TTL: deadline}
}

func TestEV1_EveryReplacementReportsTheExpiration(t *testing.T) {
	const key = "{k}a"
	for name, op := range map[string]Op{
		"put":         plainPut(key, "new"),
		"delete":      {Kind: OpDelete, Key: []byte(key)},
		"transaction": txnOf(plainPut(key, "new")),
		"prepare":     prepareOf(1, []Op{plainPut(key, "new")}),
		"collection":  onKey(key, "sadd", []byte("new")),
		"rename":      txnOf(renameOf("{k}b", key)...),
	} {
		for _, old := range []Op{plainPut(key, "old"), onKey(key, "rpush", []byte("old"))} {
			for _, restart := range []bool{false, true} {
				l := newListShard(t)
				l.record(1, old, expireAt(key, 100), plainPut("{k}b", "new"))
				if restart {
					l.m = reload(t, l.s, defaultLimits)
				}
				got := l.record(100, op)
				if len(got) == 0 || got[0].Kind != ChangeExpire || got[0].Version == l.m.LastVersion() {
					t.Errorf("%s after operation %d, restart %t: the changes are %+v", name, old.Kind, restart, got)
				}
			}
		}
	}
}

func TestEV1_AMergeBringsDeadlines(t *testing.T) {
	l, key := newListShard(t), string(keyIn(false))
	split := splitOf(l.m.Record(), 5061, initialTerm)
	applySplit(t, l.m, l.s, initialIndex+1, &split, initialTerm)
	right, _, err := Load(l.s, 5061)
	if err != nil {
		t.Fatal(err)
	}
	listShard{t, right, l.s}.record(1, plainPut(key, "old"), expireAt(key, 100))
	plan := Merge{Step: MergeFreeze, Left: l.m.Record(), Right: right.Record(), ShardTime: 2}
	applyMerge(t, right, l.s, initialIndex+3, plan, initialTerm)
	plan.Step = MergeCommit
	applyMerge(t, l.m, l.s, initialIndex+2, plan, initialTerm)
	if got := l.record(100, plainPut(key, "new")); got[0].Kind != ChangeExpire {
		t.Errorf("the changes are %+v", got)
	}
}

func TestAPlainPutReadsOnlyWhileItsSlotHasADueKey(t *testing.T) {
	l := newListShard(t)
	want := func(when string, time uint64, reads int) {
		t.Helper()
		puts := slices.Repeat([]Op{plainPut("{k}b", "v")}, 10)
		if got := l.readsOf(Entry{ShardTime: time, Previous: PreviousPrefixes{"other/"}, Ops: puts}); got != reads {
			t.Errorf("%s, ten puts read %d times, want %d", when, got, reads)
		}
	}
	want("in a new shard", 1, 0)
	l.record(1, plainPut("{k}a", "v"), expireAt("{k}a", 100), plainPut("elsewhere", "v"), expireAt("elsewhere", 2))
	want("before the deadline", 98, 0)
	l.m = reload(t, l.s, defaultLimits)
	want("after a restart", 99, 1)
	want("at the deadline", 100, 10)
	l.record(100, Op{Kind: OpSweep, Key: []byte("{k}a"), Deadline: 100})
	want("after the sweep", 101, 1)
	want("later", 1e9, 0)
}

// The model of TestRS3_MachineDoesWhatTheModelDoes has no collections, renames, sections or intents.
func TestEV2_PreviousValuesAreWhatTheLastChangeLeft(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	l, drawn := newListShard(t), contents{}
	held := map[string]Value{}
	for round := range 200 {
		var leaves []Op
		for i := range 1 + rng.IntN(6) {
			more := drawn.draw(rng, 10*round+i)
			more[0].NewVersion = i > 0 && rng.IntN(2) == 0
			leaves = append(leaves, more...)
		}
		op := txnOf(leaves...)
		if round%2 == 0 {
			for i := range leaves {
				leaves[i].NewVersion = false
			}
			l.record(1, prepareOf(1, leaves))
			voted := []Part{{Slot: shardmap.SlotOf(op.Key), Version: l.m.LastVersion()}}
			op = Op{Kind: OpStep, Step: &Step{Kind: StepResolve, Attempt: AttemptID{1}, Parts: voted, Branch: Branch{Written: 1}}}
		}
		for _, c := range l.record(1, op) {
			was := held[string(c.Key)]
			want := &was
			if was.Collection {
				want = nil
			}
			if diff := cmp.Diff(want, c.Previous, cmpopts.EquateEmpty()); diff != "" {
				t.Fatalf("round %d, key %s:\n%s", round, c.Key, diff)
			}
			held[string(c.Key)] = map[ChangeKind]Value{
				ChangePut:        {Version: c.Version, Expires: c.Expires, Data: c.Value},
				ChangeDeadline:   {Version: c.Version, Expires: c.Expires, Data: was.Data, Collection: was.Collection},
				ChangeCollection: {Collection: true},
			}[c.Kind]
		}
	}
}

func TestEV2_ASmallEntryRecordsABoundedAmount(t *testing.T) {
	const size, fit = 1 << 20, MaxPreviousBytes >> 20
	l := newListShard(t)
	stored := string((&Value{Version: 1, Data: make([]byte, size)}).AppendTo(nil))
	var deletes []Op
	for i := range 3000 {
		key := fmt.Append(nil, i)
		l.s[string(DataKey(nil, shardmap.SlotOf(key), key))] = stored
		deletes = append(deletes, Op{Kind: OpDelete, Key: key})
	}
	for ops := range slices.Chunk(deletes, 2000) {
		if reads := l.readsOf(Entry{Previous: PreviousPrefixes{AllKeys}, Ops: ops}); reads != fit+1 || len(l.m.Changes()) != len(ops) {
			t.Fatalf("%d deletes made %d changes with %d reads", len(ops), len(l.m.Changes()), reads)
		}
		for i, c := range l.m.Changes() {
			if (c.Previous != nil) != (i < fit) {
				t.Fatalf("delete %d holds %d bytes", i, c.Bytes())
			}
		}
	}
}

func TestOnlyEntriesThatNeedThemCarryPrefixes(t *testing.T) {
	longest := append(slices.Repeat(PreviousPrefixes{strings.Repeat("x", 248)}, 4), "user")
	if got := longest.For([]Op{plainPut("use", "")}); got != nil {
		t.Errorf("an unrelated entry carries %q", got)
	}
	e := Entry{Rules: Rules5, Previous: longest.For([]Op{txnOf(plainPut("a", ""), plainPut("user1", ""))})}
	data := e.AppendTo(nil)
	if got, err := DecodeEntry(data); err != nil || !slices.Equal(got.Previous, longest) || len(data) > EntryOverhead+maxPrefixListBytes {
		t.Errorf("%d bytes decode to %q, %v", len(data), got.Previous, err)
	}
	if append(longest, "x").Validate() == nil {
		t.Error("a longer list is valid")
	}
}
