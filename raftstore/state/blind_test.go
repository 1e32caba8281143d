package state

import (
	"testing"

	"github.com/ringfort/ringfort/shardmap"
)

func beginOf(attempt byte, leaf Op, others ...Part) Op {
	op := prepareOf(attempt, []Op{leaf})
	op.Step.Kind, op.Step.Home, op.Step.Parts = StepBegin, shardmap.SlotOf(leaf.Key), others
	return op
}

func TestAStepReadsOnlyIfItsResultDependsOnItsKeys(t *testing.T) {
	set, remove := plainPut("k", "new"), Op{Kind: OpDelete, Key: []byte("k")}
	prepareWith := func(change func(*Op)) Op {
		op := prepareOf(1, []Op{set})
		change(&op)
		return op
	}
	for name, tc := range map[string]struct {
		op    Op
		reads int
	}{
		"prepared put":        {prepareOf(1, []Op{set}), 0},
		"prepared delete":     {prepareOf(1, []Op{remove}), 0},
		"put in one shard":    {beginOf(1, set), 0},
		"delete in one shard": {beginOf(1, remove), 1},
		"measured":            {prepareWith(func(op *Op) { op.Measured = true }), 1},
		"compared":            {prepareWith(func(op *Op) { op.Txn.Compares = []Compare{{Kind: ComparePresent, Key: op.Key}} }), 1},
		"previous value":      {prepareWith(func(op *Op) { op.Txn.Then[0].Previous = true }), 1},
		"get in else":         {prepareWith(func(op *Op) { op.Txn.Else = []Op{{Kind: OpGet, Key: op.Key}} }), 1},
	} {
		l := newListShard(t)
		l.record(1, plainPut("k", "old"))
		if got := l.readsOf(Entry{ShardTime: 2, Ops: []Op{tc.op}}); got != tc.reads {
			t.Errorf("%s: %d reads, want %d", name, got, tc.reads)
		}
	}
}

func TestBeforeVersion5APrepareExpiresItsKeysUnderOneVersion(t *testing.T) {
	l := newListShard(t)
	puts := []Op{plainPut("a", "v"), plainPut("b", "v")}
	l.record(1, puts[0], puts[1], expireAt("a", 100), expireAt("b", 100))
	apply(t, l.m, l.s, Entry{ShardTime: 100, Rules: Rules4, Ops: []Op{prepareOf(1, puts)}})
	if got := l.m.Changes(); len(got) != 2 || got[0].Version != got[1].Version {
		t.Errorf("the changes are %+v", got)
	}
}

func TestRewritingAKeyWithinOneShardLeavesOneDeadline(t *testing.T) {
	l, set := newListShard(t), plainPut("k", "v")
	set.Expiry, set.TTL = ExpireAfter, 1e9
	for attempt := range byte(5) {
		l.record(1+uint64(attempt), beginOf(attempt, set))
	}
	deadlines := 0
	for key := range l.s {
		if _, _, _, ok := ParseDeadlineKey([]byte(key)); ok {
			deadlines++
		}
	}
	if deadlines != 1 {
		t.Errorf("the expiration index has %d entries", deadlines)
	}
}
