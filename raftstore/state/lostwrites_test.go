package state

import (
	"testing"

	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/mvcc"
	"github.com/ringfort/ringfort/shardmap"
)

func createNamespace(name string) Op {
	return Op{Kind: OpCollection, Key: database.NamespaceKey(name), Value: collection.NamespaceCommand(&mvcc.Create{}).Encode()}
}

func isCopied(t *testing.T, s store, name string) bool {
	t.Helper()
	key := database.NamespaceKey(name)
	head, err := (&Garbage{Key: key}).Head(newBatch(s), shardmap.SlotOf(key))
	if err != nil || head.Type != collection.Namespace {
		t.Fatalf("namespace %s is a %v: %v", name, head.Type, err)
	}
	return head.NamespaceState().Copied
}

// applyOwn applies an entry of its own in a batch that can read.
func applyOwn(t *testing.T, m *Machine, s store, data []byte) {
	t.Helper()
	index, term := m.Applied()
	b := newBatch(s)
	var err error
	if IsDiscard(data) {
		_, err = m.ApplyDiscard(b, index+1, term, data)
	} else {
		_, err = m.ApplyMerge(b, s, index+1, term, data)
	}
	if err != nil || m.Finish(b) != nil {
		t.Fatal(err, m.err)
	}
	b.commit(s)
}

func TestNS4_ADiscardMarksAllNamespaces(t *testing.T) {
	names := []string{"a", "b", "c", "d"}
	m, s := newMachine(t, fullRecord(), defaultLimits), make(store)
	for _, name := range names { // with other keys on both sides in the slot
		tag := "{" + name + "/}"
		apply(t, m, s, Entry{Ops: []Op{createNamespace(name), put("a"+tag, "", RequestID{}), put("\xff"+tag, "", RequestID{})}})
	}
	applyOwn(t, m, s, Discard{ShardTime: 5000}.AppendTo(nil))
	for _, name := range names {
		if !isCopied(t, s, name) {
			t.Errorf("namespace %s is not marked", name)
		}
	}
}

func TestNS4_AFrozenShardMarksItsNamespacesWhenItThaws(t *testing.T) {
	for _, discards := range []bool{false, true} {
		_, right, s, plan := parts(t)
		step := func(step MergeStep) {
			plan.Step = step
			plan.Term = initialTerm
			applyOwn(t, right, s, plan.AppendTo(nil))
		}
		step(MergeThaw)
		name := "n"
		for !right.Record().Arc.Contains(shardmap.SlotOf(database.NamespaceKey(name))) {
			name += "n"
		}
		apply(t, right, s, Entry{Ops: []Op{createNamespace(name)}})
		plan.Right = right.Record()
		step(MergeFreeze)
		frozen := s.dump()
		if discards {
			applyOwn(t, right, s, Discard{ShardTime: 5000}.AppendTo(nil))
		}
		if s.dump() != frozen {
			t.Error("the frozen shard has written")
		}
		step(MergeThaw)
		if got := isCopied(t, s, name); got != discards {
			t.Errorf("the mark is %t, want %t", got, discards)
		}
	}
}

func TestNS4_ADiscardAfterAMergeMarksTheNamespacesThatWereTakenIn(t *testing.T) {
	left, right, s, plan := parts(t)
	step := func(m *Machine, step MergeStep) {
		plan.Step = step
		plan.Term = initialTerm
		applyOwn(t, m, s, plan.AppendTo(nil))
	}
	step(right, MergeThaw)
	name := "n"
	for !right.Record().Arc.Contains(shardmap.SlotOf(database.NamespaceKey(name))) {
		name += "n"
	}
	apply(t, right, s, Entry{Ops: []Op{createNamespace(name)}})
	plan.Right = right.Record()
	step(right, MergeFreeze)
	applyOwn(t, right, s, Discard{ShardTime: 5000}.AppendTo(nil))
	step(left, MergeCommit)
	if isCopied(t, s, name) {
		t.Error("the merge depends on a discard that other replicas may apply after it")
	}
	applyOwn(t, left, s, Discard{ShardTime: 5000}.AppendTo(nil))
	if !isCopied(t, s, name) {
		t.Error("the namespace is not marked")
	}
}

func TestAReplayCannotFlushNamespaces(t *testing.T) {
	m, s := newStandby(t)
	r := Replay{Round: Round{Number: 1}, To: ReplayPoint{Slot: shardmap.Slots}, Ops: []Op{{Kind: OpFlush, Key: FlushKey(database.Namespaces, 0)}}}
	if got := applyEncodedReplay(t, m, s, r.Encode()).Verdict; got != Faulted {
		t.Errorf("the verdict is %v", got)
	}
}
