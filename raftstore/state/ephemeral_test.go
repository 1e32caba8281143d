package state

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringfort/ringfort/shardmap"
)

func ephemeralPut(key string, owner *KeyOwner) Op {
	return Op{Kind: OpPut, Key: []byte(key), Value: []byte("1"), Expiry: WithOwner, TTL: 2e6, KeyOwner: owner}
}

// ownedKeys is the model: the keys that exist, each with its registration or nil.
type ownedKeys map[string]*Registration

// follow applies an operation that has no transaction, and reports whether its condition held.
func (keys ownedKeys) follow(op *Op, version uint64) bool {
	key := string(op.Key)
	r, exists := keys[key]
	owned := r != nil && op.KeyOwner != nil && r.Owner == *op.KeyOwner
	switch {
	case op.Condition == IfOwned && !owned, op.Condition == IfAbsentOrOwned && exists && !owned:
		return false
	case op.Kind == OpDelete, op.Kind == OpEvict && r != nil && r.Version == op.IfVersion:
		delete(keys, key)
	case op.Expiry == WithOwner:
		keys[key] = &Registration{Key: key, Owner: *op.KeyOwner, TTL: MinEphemeralTTL, Version: version}
	case op.Kind == OpAdd, op.Expiry == KeepExpiry:
		keys[key] = r
	case op.Kind == OpPut:
		keys[key] = nil
	}
	return true
}

func drawOwnedOp(t *rapid.T) Op {
	key := rapid.SampledFrom([]string{"bar", "foo"}).Draw(t, "key")
	owner := &KeyOwner{User: Owner(rapid.IntRange(0, 1).Draw(t, "user")), ID: [16]byte{rapid.ByteMax(1).Draw(t, "id")}}
	register := ephemeralPut(key, owner)
	register.Condition = rapid.SampledFrom([]Condition{Always, IfOwned, IfAbsentOrOwned}).Draw(t, "condition")
	leaf := rapid.SampledFrom([]Op{
		{Kind: OpPut, Value: []byte("2")}, {Kind: OpPut, Value: []byte("3"), Expiry: KeepExpiry}, {Kind: OpDelete},
		{Kind: OpAdd, Delta: 1}, {Kind: OpExpire}, {Kind: OpExpire, Expiry: ExpireAfter, TTL: 1e9},
	}).Draw(t, "leaf")
	leaf.Key = register.Key
	return rapid.SampledFrom([]Op{
		register, register, leaf, {Kind: OpTxn, Key: leaf.Key, Txn: &Txn{Then: []Op{leaf}}},
		{Kind: OpDelete, Key: leaf.Key, Condition: IfOwned, KeyOwner: owner},
		(&Registration{Key: key, Version: rapid.Uint64Range(1, 8).Draw(t, "version")}).Eviction(),
	}).Draw(t, "op")
}

// check compares the model with the values, and with the registrations in memory and on disk.
func (keys ownedKeys) check(t *rapid.T, s store, machines ...*Machine) {
	for _, m := range machines {
		if wrong := wrongShares(m); wrong != "" {
			t.Fatal(wrong)
		}
	}
	for _, m := range machines {
		arc := m.Record().Arc
		loaded, _, err := Load(s, arc.From)
		if err != nil {
			t.Fatal(err)
		}
		if m.ephemeral.bytes != loaded.ephemeral.bytes {
			t.Fatalf("the registrations count %d bytes, but %d after a restart", m.ephemeral.bytes, loaded.ephemeral.bytes)
		}
		for _, key := range []string{"bar", "foo"} {
			slot := shardmap.SlotOf([]byte(key))
			want, exists := keys[key]
			raw, found, _ := s.Get(DataKey(nil, slot, []byte(key)))
			if v, _ := DecodeValue(raw); found != exists || v.Ephemeral != (want != nil) {
				t.Fatalf("%s: found %t with %+v, want %t with %v", key, found, v, exists, want)
			}
			if !arc.Contains(slot) {
				want = nil
			}
			for _, got := range []*Registration{m.ephemeral.byKey[key], loaded.ephemeral.byKey[key]} {
				if fmt.Sprint(got) != fmt.Sprint(want) {
					t.Fatalf("%s in slots %v is registered as %v, want %v", key, arc, got, want)
				}
			}
		}
	}
}

func TestEK1_EK2_RegistrationsFollowTheModel(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		m, s := createRapid(rt, fullRecord())
		keys, announced := ownedKeys{}, ownedKeys{}
		for _, op := range rapid.SliceOfN(rapid.Custom(drawOwnedOp), 1, 20).Draw(rt, "ops") {
			res := apply(t, m, s, Entry{Ops: []Op{op}})[0]
			if op.Txn != nil {
				op = op.Txn.Then[0]
			}
			if held := keys.follow(&op, res.Version); held != (res.Verdict == Applied) {
				rt.Fatalf("%+v: %v", op, res.Verdict)
			}
			keys.check(rt, s, m)
			for _, c := range m.RegistrationChanges() {
				if was := announced[c.Key]; c.Ended && was != c.Registration || !c.Ended && was != nil {
					rt.Fatalf("change %v (ended: %t) follows registration %v", c.Registration, c.Ended, was)
				}
				if announced[c.Key] = c.Registration; c.Ended {
					delete(announced, c.Key)
				}
			}
			if !maps.Equal(announced, m.ephemeral.byKey) {
				rt.Fatalf("the changes add up to %v, want %v", announced, m.ephemeral.byKey)
			}
		}
		index, _ := m.Applied()
		split := splitOf(m.Record(), shardmap.Slots/2, initialTerm)
		applySplit(rt, m, s, index+1, &split, initialTerm)
		right := loadRapid(rt, s, split.Child)
		keys.check(rt, s, m, right)

		plan := Merge{Step: MergeFreeze, Left: m.Record(), Right: right.Record(), ShardTime: 1000}
		applyMerge(rt, right, s, index+2, plan, initialTerm)
		plan.Step = MergeCommit
		applyMerge(rt, m, s, index+2, plan, initialTerm)
		keys.check(rt, s, m)
		if m.Record().Arc != fullRecord().Arc || len(s.without(appendRegistrationKey(nil, split.Child.Arc.From, ""))) != len(s) {
			rt.Fatal("the merge has left something of the right shard")
		}
	})
}

func TestEphemeralKeysAreBounded(t *testing.T) {
	for _, tc := range []struct{ keyBytes, fit int }{{8, MaxEphemeralKeys}, {MaxKeyBytes, MaxEphemeralKeyBytes / MaxKeyBytes}} {
		m, s := newMachine(t, fullRecord(), defaultLimits), make(store)
		var ops []Op
		for i := range tc.fit + 1 {
			ops = append(ops, ephemeralPut(fmt.Sprintf("%0*d", tc.keyBytes, i), &KeyOwner{}))
		}
		ops = append(ops, ops[0], Op{Kind: OpDelete, Key: ops[0].Key}, ops[tc.fit])
		results := apply(t, m, s, Entry{Ops: ops})
		refused := results[tc.fit].Verdict
		if refused != EphemeralFull || !strings.Contains(refused.String(), "32768") ||
			slices.ContainsFunc(slices.Delete(results, tc.fit, tc.fit+1), func(r Result) bool { return r.Verdict != Applied }) {
			t.Errorf("keys of %d bytes: number %d must be the only one refused, and got %q", tc.keyBytes, tc.fit+1, refused)
		}
	}
}
