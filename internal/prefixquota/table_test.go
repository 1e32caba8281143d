package prefixquota

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/kverr"
)

func drawScope(t *rapid.T) Scope {
	parts := rapid.SliceOfN(rapid.SampledFrom([]string{"a", "b", "\xff", "~", " :", database.Marker}), 0, 3).Draw(t, "parts")
	return Scope{database.Number(rapid.IntRange(0, 2).Draw(t, "database")), strings.Join(parts, "")}
}

func TestATableFindsExactlyTheQuotasOfAKey(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var table Table
		for range rapid.IntRange(0, 12).Draw(t, "quotas") {
			table, _ = table.With(Quota{drawScope(t), 7, rapid.Bool().Draw(t, "evict")})
		}
		if decoded, err := Decode(table.Encode()); err != nil || !slices.Equal(decoded.Quotas(), table.Quotas()) {
			t.Fatalf("%v became %v: %v", table, decoded, err)
		}
		key := drawScope(t)
		key.Prefix += "a"
		stored := key.Database.Store([]byte(key.Prefix))
		var found []int
		for i := table.Innermost(stored); i != None; i = table.Parent(i) {
			found = append(found, i)
		}
		for i, q := range table.Quotas() {
			covers := q.Database == key.Database && strings.HasPrefix(key.Prefix, q.Prefix)
			inRange := slices.ContainsFunc(q.Ranges(), func(r database.Range) bool {
				return r.From <= string(stored) && (r.To == "" || string(stored) < r.To)
			})
			if slices.Contains(found, i) != covers || inRange != covers {
				t.Fatalf("%v covers %v: %v, but the lookup has %v, and its ranges say %v", q.Scope, key, covers, found, inRange)
			}
		}
	})
}

func TestLimitsOfTheTable(t *testing.T) {
	var table Table
	for _, q := range []Quota{{Scope{0, "a"}, 0, false}, {Scope{16, "a"}, 1, true}, {Scope{0, strings.Repeat("a", MaxPrefixBytes+1)}, 1, false}, {Scope{0, "a"}, MaxLimit + 1, false}} {
		if _, err := table.With(q); !errors.Is(err, kverr.Invalid) {
			t.Errorf("%v with %d bytes: %v", q.Scope, q.Limit, err)
		}
	}
	for i := range MaxQuotas {
		table, _ = table.With(Quota{Scope{0, fmt.Sprint(i)}, 1, false})
	}
	if _, err := table.With(Quota{Scope{0, "more"}, 1, false}); !errors.Is(err, kverr.Conflict) {
		t.Errorf("one quota too many: %v", err)
	}
	if changed, err := table.With(Quota{Scope{0, "7"}, 9, false}); err != nil || changed.Limit(Scope{0, "7"}) != 9 || table.Limit(Scope{0, "7"}) != 1 {
		t.Errorf("a change in a full table: %v", err)
	}
	for _, damaged := range []string{"0:YQ", "0:YQ:0", "0:!:1", "all:YQ:1", "0:YQ:1 0:YQ:2", "0:YQ:1:x", "0:YQ:evict"} {
		if _, err := Decode(damaged); !errors.Is(err, kverr.Format) {
			t.Errorf("%q: %v", damaged, err)
		}
	}
}

// Backups and standbys of later releases read this form.
func TestTheStoredForm(t *testing.T) {
	table := NewTable([]Quota{{Scope{3, ""}, 500, false}, {Scope{4, ""}, 9, true}, {Scope{0, "app/"}, 1024, false}})
	if got := table.Encode(); got != "0:YXBwLw:1024 3::500 4::9:evict" {
		t.Fatal(got)
	}
}

func TestALookupAllocatesNothing(t *testing.T) {
	prefix := strings.Repeat("long/", 20)
	table := NewTable([]Quota{{Scope{0, prefix}, 1, false}, {Scope{0, "z"}, 1, false}})
	key := []byte(prefix + "key")
	if n := testing.AllocsPerRun(10, func() { table.Innermost(key) }); n != 0 {
		t.Fatalf("%v allocations", n)
	}
}
