package state

import (
	"math"
	"slices"
	"testing"

	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/txnsize"
	"github.com/ringfort/ringfort/shardmap"
)

// A proposer panics at an entry that is too large, so the limits of a transaction must exclude one.
func TestTheLargestTransactionFitsAnEntry(t *testing.T) {
	leaf := Op{Kind: OpPut, Key: make([]byte, MaxKeyBytes), Value: make([]byte, MaxValueBytes), Expiry: ExpireAt, TTL: MaxVersion}
	const place, answerFlags = 3, 1 // in a StepDecide
	overhead := len(leaf.appendTo(nil, 0, nil)) - len(leaf.Key) - len(leaf.Value) + place + answerFlags
	if overhead > txnsize.EncodedPartBytes {
		t.Errorf("a leaf takes %d bytes beside its data", overhead)
	}
	step := Op{Kind: OpStep, Key: leaf.Key, Step: &Step{Kind: StepDecide, Parts: make([]Part, shardmap.Slots)}}
	if size := EntryOverhead + OpSize(&step) + maxDetail + txnsize.MaxBulkBytes; size > MaxEntryBytes {
		t.Errorf("an entry can have %d bytes", size)
	}
}

func TestTheCollectionsOfOneTransactionHaveDistinctIDs(t *testing.T) {
	seen := map[collection.ID]bool{spillID(MaxVersion): true}
	for _, n := range []int{0, 1, math.MaxUint16 - 1, math.MaxUint16, math.MaxUint16 + 1, 2 * math.MaxUint16, MaxTxnOps} {
		id := createdID(MaxVersion, n)
		if seen[id] {
			t.Errorf("key %d has the ID of another", n)
		}
		seen[id] = true
	}
}

func TestCO1_OnlyNewEntriesHaveTheHigherLimits(t *testing.T) {
	push, values := onList("rpush", make([]byte, 3<<20)), manyPuts("{k}%d", 3, 3<<20)
	pushes := Op{Kind: OpTxn, Key: listKey, Txn: &Txn{Then: []Op{push, push, push}}}
	compare := txnOf(Op{Kind: OpDelete, Key: values[0].Key})
	for _, put := range values {
		compare.Txn.Compares = append(compare.Txn.Compares, Compare{Kind: CompareVersionGreater, Key: put.Key})
	}
	for rules, want := range map[Rules][]Verdict{Rules4: {OverBudget, TxnTooLarge, OverBudget}, Rules5: {Applied, Applied, OverBudget}} {
		l := newListShard(t)
		l.at(1, values...)
		l.at(1, push, push, push)
		l.at(1, push, push)
		_, term := l.m.Applied()
		var got []Verdict
		for _, res := range apply(t, l.m, l.s, Entry{Term: term, Rules: rules, Ops: []Op{pushes, compare, onList("lpop", []byte("5"))}}) {
			got = append(got, res.Verdict)
		}
		if !slices.Equal(got, want) {
			t.Errorf("rules %d: the verdicts are %q, want %q", rules, got, want)
		}
	}
}

func TestCO1_OnlyRules6AllowALargeMember(t *testing.T) {
	add := onList("zadd", []byte("1"), make([]byte, collection.MaxNameBytes+1))
	for rules, want := range map[Rules]Verdict{Rules5: OverBudget, Rules6: Applied} {
		l := newListShard(t)
		_, term := l.m.Applied()
		entry, err := DecodeEntry((&Entry{Term: term, Rules: rules, Ops: []Op{add}}).AppendTo(nil))
		if err != nil {
			t.Fatal(err)
		}
		if got := apply(t, l.m, l.s, entry)[0].Verdict; got != want {
			t.Errorf("rules %d: the verdict is %q, want %q", rules, got, want)
		}
		intent, err := (&Intent{Version: 1, Rules: rules, Txn: Txn{Then: []Op{onList("lpop")}}}).owned()
		if err != nil || intent.Rules != rules {
			t.Errorf("rules %d: the stored intent is %v, with the error %v", rules, intent, err)
		}
	}
}
