package state

import (
	"maps"
	"strings"
	"testing"

	"github.com/ringfort/ringfort/shardmap"
)

// homeEntries returns the entries of a transaction in its home shard. The begin gets version 1.
func homeEntries(value string) (begin, commit, forget []byte) {
	home, other := shardmap.SlotOf(keyIn(true)), shardmap.SlotOf(keyIn(false))
	entry := func(op Op) []byte {
		op.Kind, op.Step.Attempt, op.Step.Home = OpStep, AttemptID{1}, home
		return (&Entry{Term: initialTerm, Rules: Rules5, Ops: []Op{op}}).AppendTo(nil)
	}
	decision := &Step{Kind: StepCommit, Parts: []Part{{home, 1}, {other, 1}}, Branch: Branch{Written: 2}, Answer: Result{Verdict: Applied}}
	return entry(beginOf(1, plainPut(string(keyIn(true)), value), Part{Slot: other})),
		entry(Op{Step: decision}), entry(Op{Step: &Step{Kind: StepForget}})
}

// applyInBatches applies entries to a new shard. A batch ends after each entry whose bit is set in ends.
func applyInBatches(t *testing.T, ends int, entries ...[]byte) (s store, writes int) {
	m, s := newMachine(t, testRecord(), defaultLimits), createdStore(t, testRecord())
	b := newBatch(s)
	for i, data := range entries {
		var err error
		if index := initialIndex + uint64(i) + 1; IsSplit(data) {
			_, err = m.ApplySplit(b, index, initialTerm, data)
		} else {
			_, _, err = m.ApplyEntry(b, index, initialTerm, data)
		}
		if err == nil && (ends&(1<<i) != 0 || i == len(entries)-1) {
			err = m.Finish(b)
			writes += b.writes
			b.commit(s)
			b = newBatch(s)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return s, writes
}

func TestRS4_StoredIntentsAndRecordsDoNotDependOnBatching(t *testing.T) {
	begin, commit, forget := homeEntries("v")
	home := shardmap.SlotOf(keyIn(true))
	split := splitOf(testRecord(), home, initialTerm)
	for name, tc := range map[string]struct {
		entries          [][]byte
		owner            shardmap.Slot
		intents, records int
	}{
		"pending":   {[][]byte{begin}, 0, 1, 1},
		"committed": {[][]byte{begin, commit}, 0, 0, 1},
		"forgotten": {[][]byte{begin, commit, forget}, 0, 0, 0},
		"split off": {[][]byte{begin, split.AppendTo(nil)}, home, 1, 1},
	} {
		want, _ := applyInBatches(t, 0, tc.entries...)
		m, found, err := Load(want, tc.owner)
		if err != nil || !found {
			t.Fatalf("%s: found %t, %v", name, found, err)
		}
		if intents, records := m.OpenTxns(); len(intents) != tc.intents || len(records) != tc.records {
			t.Errorf("%s: %d intents and %d records are stored", name, len(intents), len(records))
		}
		for ends := range 1 << len(tc.entries) {
			if got, _ := applyInBatches(t, ends, tc.entries...); !maps.Equal(got, want) {
				t.Errorf("%s: the state differs if batches end at %03b", name, ends)
			}
		}
	}
}

func TestASmallTransactionWithinOneBatchWritesOnlyItsKeyAndThePosition(t *testing.T) {
	for size, want := range map[int]int{1: 2, maxHeldTxnBytes: 4} { // a large intent is written and deleted too
		begin, commit, forget := homeEntries(strings.Repeat("v", size))
		if _, got := applyInBatches(t, 0, begin, commit, forget); got != want {
			t.Errorf("with a value of %d bytes, the batch has %d records, want %d", size, got, want)
		}
	}
}
