package state

import (
	"bytes"
	"maps"
	"slices"
	"testing"

	"github.com/ringfort/ringfort/shardmap"
)

var buildListRanks = Op{Kind: OpBuildRanks, Key: listKey}

// newOldList returns a list from Rules4 with a gap, and a command that needs its index.
func newOldList(t *testing.T) (l listShard, deep Op) {
	l, values := newListShard(t), make([][]byte, 6000)
	values[1] = []byte("gap")
	l.at(1, onList("rpush", values...), onList("lrem", []byte("1"), values[1]))
	return l, onList("lset", []byte("3000"), []byte("new"))
}

func TestCO7_CommandsWaitForTheIndexInOrder(t *testing.T) {
	l, deep := newOldList(t)
	deep.Request = RequestID{Number: 1, NotAfter: 100}
	pop := onList("lpop")
	pop.Chained = true
	prepare := Op{Kind: OpStep, Key: listKey, Txn: &Txn{Then: []Op{{Kind: OpCollection, Key: listKey, Value: deep.Value}}}, Step: &Step{Kind: StepPrepare}}
	before := l.records()
	for i, res := range l.run(deep, pop, prepare) {
		if want := []Verdict{Unindexed, Busy, Unindexed}[i]; res.Verdict != want {
			t.Errorf("operation %d: %v, want %v", i, res.Verdict, want)
		}
	}
	awaited := slices.ContainsFunc(l.m.AwaitedRanks(), func(key []byte) bool { return bytes.Equal(key, listKey) })
	if !awaited || !maps.Equal(l.records(), before) {
		t.Fatal("a waiting command must ask for the index, and change nothing")
	}
	if res := l.run(buildListRanks, deep)[1]; res.Verdict != Applied || res.Repeated {
		t.Errorf("the retry after the build: %+v", res)
	}
}

func TestCO7_BuildingAnIndexIsNoChange(t *testing.T) {
	l, _ := newOldList(t)
	l.run(Op{Kind: OpExpire, Key: listKey, Expiry: ExpireAt, TTL: 5000})
	version := l.m.LastVersion()
	l.run(buildListRanks)
	v, err := DecodeValue([]byte(l.s[string(DataKey(nil, shardmap.SlotOf(listKey), listKey))]))
	if err != nil || v.Version != version || v.Expires != 5000 || len(l.m.Changes()) > 0 {
		t.Errorf("the key is now %+v (%v), with %d changes", v, err, len(l.m.Changes()))
	}
	if head, err := v.Head(); head.NeedsIndex() || err != nil {
		t.Errorf("the index was not built: %v", err)
	}
}

func TestCO7_NoIndexIsBuiltUnderALock(t *testing.T) {
	l, _ := newOldList(t)
	prepare := Op{Kind: OpStep, Key: listKey, Txn: &Txn{Then: []Op{onList("llen")}}, Step: &Step{Kind: StepPrepare}}
	if verdict := l.run(prepare, buildListRanks)[1].Verdict; verdict != Locked {
		t.Errorf("got %v, want %v", verdict, Locked)
	}
}

func TestCO7_ARefusedRenameAsksForTheIndexOfItsSource(t *testing.T) {
	l, deep := newOldList(t)
	deep.Key = []byte("{list}new")
	res := l.run(Op{Kind: OpTxn, Key: listKey, Txn: &Txn{Then: append(renameOf("list", "{list}new"), deep)}})[0]
	if awaited := l.m.AwaitedRanks(); res.Verdict != Unindexed || len(awaited) != 1 || !bytes.Equal(awaited[0], listKey) {
		t.Errorf("the verdict is %q, and the awaited keys are %q", res.Verdict, awaited)
	}
}
