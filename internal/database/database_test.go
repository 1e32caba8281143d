package database

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringfort/ringfort/shardmap"
)

// keys are made of the pieces that are most likely to be confused.
var keys = rapid.Custom(func(t *rapid.T) string {
	pieces := []string{Marker, Marker[:5], Gap.From, Gap.To, prefixes[0], prefixes[1], prefixes[15], "{", "}", "a", "\x00", "\xff"}
	return strings.Join(rapid.SliceOfN(rapid.SampledFrom(pieces), 1, 4).Draw(t, "pieces"), "")
})

func TestDB1_DB2_StoredKeysKeepIdentitySlotAndOrder(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		a, b := []byte(keys.Draw(t, "a")), []byte(keys.Draw(t, "b"))
		for n := range Count {
			stored := n.Store(a)
			for other := range Count {
				if key, ok := other.Load(stored); ok != (other == n) || ok && !bytes.Equal(key, a) {
					t.Fatalf("database %d loads %q of database %d as %q, %t", other, a, n, key, ok)
				}
			}
			if !Valid(stored) || shardmap.SlotOf(stored) != shardmap.SlotOf(a) || bytes.Compare(stored, n.Store(b)) != bytes.Compare(a, b) {
				t.Fatalf("%q is invalid, or has changed its slot or its order", stored)
			}
		}
	})
}

func TestDB3_AStoredRangeHasOnlyTheKeysOfItsDatabase(t *testing.T) {
	has := func(r Range, key string) bool { return key >= r.From && (r.To == "" || key < r.To) }
	bounds := rapid.OneOf(keys, rapid.Just(""))
	rapid.Check(t, func(t *rapid.T) {
		r := Range{bounds.Draw(t, "from"), bounds.Draw(t, "to")}
		for _, key := range rapid.SliceOfN(keys, 8, 8).Draw(t, "keys") {
			for n := range Count {
				parts := n.StoreRange(r)
				for of := range Count {
					stored := string(of.Store([]byte(key)))
					if got := slices.ContainsFunc(parts, func(p Range) bool { return has(p, stored) }); got != (of == n && has(r, key)) {
						t.Fatalf("%q of database %d has %q: %t", parts, n, stored, got)
					}
				}
				if slices.ContainsFunc(parts, func(p Range) bool { return has(n.LoadRange(p), key) }) != has(r, key) {
					t.Fatalf("%q of database %d is not loaded as %q", parts, n, r)
				}
			}
		}
	})
}

func TestKeysThatStoreCannotProduceAreInvalid(t *testing.T) {
	for _, stored := range []string{"", Marker, Marker + "16abcd:k", Marker + "01abcd:k", prefixes[1], prefixes[0] + "k"} {
		if Valid([]byte(stored)) {
			t.Errorf("%q is valid", stored)
		}
	}
}
