package state

import (
	"fmt"
	"testing"

	"github.com/ringfort/ringfort/internal/collection"
)

// A vote runs the commands of all slots on one budget, and a commit runs each slot alone. If the cost of
// another slot decided how a range is removed, the ZSCAN after it would have two different replies.
func TestCO6_ACommitRemovesARangeAsItsVoteDid(t *testing.T) {
	l := newListShard(t)
	for i := range 200 {
		l.run(onList("zadd", []byte("0"), fmt.Append(nil, i)))
	}
	var leaves []Op
	for i := range 5 { // more than half of the budget
		key := fmt.Sprint("{other}", i)
		l.run(onKey(key, "sadd", make([]byte, 7<<19)))
		pop := collection.NewCommand("spop")
		pop.Expect = collection.AnySuccess
		leaves = append(leaves, Op{Kind: OpCollection, Key: []byte(key), Value: pop.Encode()})
	}
	scan := collection.NewCommand("zscan", []byte("0"))
	leaves = append(leaves, onList("zremrangebyrank", []byte("0"), []byte("99")), onList("zscan", scan.Args...))
	txn, last := &Txn{Then: leaves}, len(leaves)-1
	prepare := Op{Kind: OpStep, Key: leaves[0].Key, Txn: txn, Step: &Step{Kind: StepPrepare}}
	resolve := func(version uint64) (applied int) {
		parts := []Part{{txn.Slots()[0], version}, {txn.Slots()[1], version}}
		return l.run(Op{Kind: OpStep, Step: &Step{Kind: StepResolve, Parts: parts}})[0].Step().Applied
	}

	page, err := collection.DecodeReply(l.run(prepare)[0].Step().Vote.Then.Detail.Leaves[last].Reply)
	if err != nil {
		t.Fatal(err)
	}
	resolve(0) // aborts
	scan.Expect = page.Digest()
	leaves[last].Value = scan.Encode()
	voted := l.run(prepare)[0]
	if verdict := voted.Step().Vote.Then.Verdict; verdict != Applied {
		t.Fatalf("the vote is %q", verdict)
	}
	if n := resolve(voted.Version); n != 2 {
		t.Errorf("%d of 2 slots were written", n)
	}
}

// A view reads a head on the leader, and its records on any replica that has reached the same shard version.
func TestCO6_CO7_AHeadChangesOnlyWithTheVersionOfItsShard(t *testing.T) {
	check := func(name string, l listShard, step Op) {
		key := DataKey(nil, SlotFor(l.m.record.Shard, listKey), listKey)
		head, version := l.s[string(key)], l.m.LastVersion()
		l.run(step)
		if l.s[string(key)] == head || l.m.LastVersion() == version {
			t.Errorf("a step of %s must change both the head and the shard's version", name)
		}
	}
	trimmed, marker := newTrimmedShard(t)
	check("a purge", trimmed, marker.Op())
	old, _ := newOldList(t)
	check("a build", old, buildListRanks)
}
