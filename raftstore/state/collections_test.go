package state

import (
	"bytes"
	"maps"
	"slices"
	"testing"

	"github.com/ringfort/ringfort/internal/collection"
)

// listShard runs operations on one list.
type listShard struct {
	t *testing.T
	m *Machine
	s store
}

var listKey = []byte("list")

func newListShard(t *testing.T) listShard {
	return listShard{t, newMachine(t, fullRecord(), defaultLimits), createdStore(t, fullRecord())}
}

func (l listShard) at(time uint64, ops ...Op) []Result {
	_, term := l.m.Applied()
	return apply(l.t, l.m, l.s, Entry{Term: term, ShardTime: time, Ops: ops})
}

// records returns everything but the shard's own keys.
func (l listShard) records() store {
	rest := maps.Clone(l.s)
	maps.DeleteFunc(rest, func(key, _ string) bool { return key[keyHeader-1] == kindOwn })
	return rest
}

func onList(name string, args ...[]byte) Op {
	return Op{Kind: OpCollection, Key: listKey, Value: collection.NewCommand(name, args...).Encode()}
}

func TestRS5_OnlyUnusedRecordsAreReclaimed(t *testing.T) {
	l := newListShard(t)
	created := l.at(1, onList("rpush", make([][]byte, 3*reclaimRecords)...))[0]
	g, before := Garbage{Key: listKey, ID: collection.NewID(created.Version, 0)}, l.records()
	if l.at(1, g.Op()); !maps.Equal(l.records(), before) {
		t.Fatal("the records of a live list were reclaimed")
	}
	if l.at(1, Op{Kind: OpDelete, Key: listKey, Condition: IfPresent}); len(l.records()) != 3*reclaimRecords+1 {
		t.Fatalf("the delete left %d records, want all elements and a marker", len(l.records()))
	}
	if l.at(1, g.Op(), g.Op(), g.Op()); len(l.records()) != 0 {
		t.Errorf("%d records remain", len(l.records()))
	}
}

func TestRS6_ARetriedPopGetsItsElement(t *testing.T) {
	sizes := []int{1, 1 << 20}
	for size := maxDetail - 24; size <= maxDetail; size++ {
		sizes = append(sizes, size)
	}
	for _, size := range sizes {
		l, job, pop := newListShard(t), bytes.Repeat([]byte("j"), size), onList("lpop")
		pop.Request = RequestID{Number: 1, NotAfter: 100}
		l.at(1, onList("rpush", job), pop)
		var reclaims []Op
		for _, g := range l.m.Garbage() {
			reclaims = append(reclaims, g.Op())
		}
		l.at(100, reclaims...)
		if again := l.at(100, pop)[0]; !again.Repeated || !bytes.HasSuffix(again.Detail.Reply, job) {
			t.Errorf("the retry for %d bytes got a reply of %d", size, len(again.Detail.Reply))
		}
		if l.at(101, reclaims...); len(l.records()) != 0 {
			t.Errorf("%d records remain after the request has expired", len(l.records()))
		}
	}
}

func TestCO2_ACommandOverItsBudgetChangesNothing(t *testing.T) {
	l := newListShard(t)
	for range 3 {
		l.at(1, onList("rpush", make([]byte, 3<<20)))
	}
	before := l.records()
	txn := Op{Kind: OpTxn, Key: listKey, Txn: &Txn{Then: []Op{onList("rpush", nil), onList("lpop", []byte("3"))}}}
	results := l.at(1, append(slices.Repeat([]Op{txn}, 5), Op{Kind: OpDelete, Key: listKey, Chained: true})...)
	if first, last := results[0].Verdict, results[5].Verdict; first != OverBudget || last != Busy || !maps.Equal(l.records(), before) {
		t.Errorf("the first is %q and the last %q; %d of %d records remain", first, last, len(l.records()), len(before))
	}
}

func TestCO2_TheResolvesOfOneEntryHaveABudget(t *testing.T) {
	for rules, wantLast := range map[Rules]Verdict{0: Applied, Rules5: Busy} {
		l := newListShard(t)
		var resolves []Op
		for i := range byte(12) {
			push, pop := onList("rpush", make([]byte, 3<<20)), onList("lpop")
			push.Key, pop.Key = []byte{'a' + i}, []byte{'a' + i}
			l.at(1, push)
			txn, attempt := &Txn{Then: []Op{pop}}, AttemptID{i}
			vote := l.at(1, Op{Kind: OpStep, Key: push.Key, Txn: txn, Step: &Step{Kind: StepPrepare, Attempt: attempt}})[0]
			parts := []Part{{Slot: txn.Slots()[0], Version: vote.Version}}
			resolves = append(resolves, Op{Kind: OpStep, Step: &Step{Kind: StepResolve, Attempt: attempt, Parts: parts}})
		}
		_, term := l.m.Applied()
		applied := 0
		for _, want := range []Verdict{wantLast, Applied} {
			results := apply(t, l.m, l.s, Entry{Term: term, Rules: rules, Ops: resolves})
			if got := results[len(results)-1].Verdict; got != want {
				t.Errorf("rules %d: the last resolve is %q, want %q", rules, got, want)
			}
			for i := range results {
				applied += results[i].Step().Applied
			}
		}
		if applied != len(resolves) {
			t.Errorf("rules %d: %d of %d intents were applied", rules, applied, len(resolves))
		}
	}
}

func TestTX5_CommandsThatOnlyReadShareTheirLock(t *testing.T) {
	l := newListShard(t)
	for i, row := range []struct {
		command string
		want    Verdict
	}{{"llen", Applied}, {"llen", Applied}, {"lpop", Locked}} {
		txn := &Txn{Then: []Op{onList(row.command)}, Locking: Locking{Shared: true}}
		prepare := Op{Kind: OpStep, Key: listKey, Txn: txn, Step: &Step{Kind: StepPrepare, Attempt: AttemptID{byte(i)}}}
		if got := l.at(1, prepare)[0].Verdict; got != row.want {
			t.Errorf("%s is %q, want %q", row.command, got, row.want)
		}
	}
}
