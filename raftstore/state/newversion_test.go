package state

import (
	"reflect"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

func drawVersionedLeaf(t *rapid.T) Op {
	leaf := rapid.SampledFrom([]Op{
		{Kind: OpPut, Value: []byte("2")}, {Kind: OpPut, Value: []byte("3"), Expiry: KeepExpiry},
		{Kind: OpPut, Value: []byte("4"), Expiry: ExpireAfter, TTL: 2e9}, {Kind: OpDelete}, {Kind: OpDelete, Condition: IfPresent},
		{Kind: OpAdd, Delta: 1}, {Kind: OpExpire}, {Kind: OpExpire, Expiry: ExpireAfter, TTL: 1e9}, {Kind: OpGet},
	}).Draw(t, "leaf")
	leaf.Key = []byte(rapid.SampledFrom([]string{"{t}ephemeral", "{t}expiring", "{t}absent"}).Draw(t, "key"))
	return leaf
}

func TestGC5_NewVersionsActLikeConsecutiveTransactions(t *testing.T) {
	txn := func(leaves []Op) Op { return Op{Kind: OpTxn, Key: leaves[0].Key, Txn: &Txn{Then: leaves}} }
	rapid.Check(t, func(rt *rapid.T) {
		var separate, leaves []Op
		for i, write := range rapid.SliceOfN(rapid.SliceOfN(rapid.Custom(drawVersionedLeaf), 1, 3), 1, 8).Draw(rt, "writes") {
			separate = append(separate, txn(slices.Clone(write)))
			write[0].NewVersion = i > 0
			leaves = append(leaves, write...)
		}
		outcome := func(ops ...Op) []any {
			m, s := createRapid(rt, fullRecord())
			apply(t, m, s, Entry{ShardTime: 1000, Ops: []Op{
				ephemeralPut("{t}ephemeral", new(KeyOwner)),
				{Kind: OpPut, Key: []byte("{t}expiring"), Value: []byte("1"), Expiry: ExpireAfter, TTL: 3e9},
			}})
			results := apply(t, m, s, Entry{ShardTime: 2000, Ops: ops})
			byKey := make(map[string][]Change)
			for _, c := range m.Changes() {
				byKey[string(c.Key)] = append(byKey[string(c.Key)], c)
			}
			return []any{s, byKey, results[len(ops)-1].Version, m.position.LastVersion, m.RegistrationChanges()}
		}
		if got, want := outcome(txn(leaves)), outcome(separate...); !reflect.DeepEqual(got, want) {
			rt.Fatalf("the outcome is %v, want %v", got, want)
		}
	})
}

func TestAFailingLeafUndoesEarlierVersions(t *testing.T) {
	m, s := newMachine(t, fullRecord(), defaultLimits), make(store)
	add := Op{Kind: OpAdd, Key: []byte("k"), Delta: 1, NewVersion: true}
	op := Op{Kind: OpTxn, Key: add.Key, Txn: &Txn{Then: []Op{put("k", "text", RequestID{}), add}}}
	if res := apply(t, m, s, Entry{Ops: []Op{op}})[0]; res.Verdict != NotANumber || len(m.Changes())+len(s.data(t)) > 0 {
		t.Errorf("the verdict is %q, with the changes %v and the keys %v", res.Verdict, m.Changes(), s.data(t))
	}
	if add.Validate() == nil {
		t.Error("an operation outside a transaction may start a new version")
	}
}
