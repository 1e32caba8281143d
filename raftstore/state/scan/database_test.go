package scan

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringfort/ringfort/internal/database"
)

func TestDB3_AScanOfADatabaseIsAScanOfItsKeysAlone(t *testing.T) {
	databases := []database.Number{0, 1, 2, 15}
	starts := rapid.SampledFrom([]string{"", database.Marker, database.Gap.From, database.Gap.To, string(database.Number(1).Bound(nil))})
	rapid.Check(t, func(t *rapid.T) {
		c, stored := drawNodeCase(t), data{}
		own := make(map[database.Number]data)
		for _, db := range databases {
			own[db] = data{}
			drawn := drawData(t)
			for _, key := range slices.Sorted(maps.Keys(drawn)) {
				name := starts.Draw(t, "start") + key
				own[db][name], stored[string(db.Store([]byte(name)))] = drawn[key], drawn[key]
			}
		}
		c.data, c.index, c.spec.Locked = stored, slices.Collect(maps.Keys(stored)), nil
		c.spec.After = append([]byte(starts.Draw(t, "start of after")), c.spec.After...)
		for _, db := range databases {
			spec := drawSpec(t, allSlots)
			spec.Database, c.spec.Database = &db, &db
			check := func(s *Scan, want []Item) {
				got, _, err := run(s, drawBounds(t))
				if err != nil {
					t.Fatal(err)
				}
				mustEqual(t, "database "+db.String(), got, want)
			}
			check(newBounded(t, spec, stored.store(allSlots)), own[db].expect(spec))
			check(c.begin(t, c.spec, c.parts), own[db].expectOf(c.spec, c.parts))
		}
	})
}

func TestDB3_AScanSeeksPastOtherDatabases(t *testing.T) {
	d := fill(5000, func(i int) string { return string(database.Number(1).Store(fmt.Appendf(nil, "{t}%d", i))) })
	maps.Copy(d, fill(2, func(i int) string { return []string{"a{t}", "\xff{t}"}[i] }))
	for _, reverse := range []bool{false, true} {
		spec := Spec{Slots: allSlots, Reverse: reverse, Database: new(database.Number)}
		for _, s := range []*Scan{New(spec, d.store(allSlots)), NewNode(spec, parts{{Slots: allSlots, Indexed: true}}, d.indexed())} {
			if cost := costOf(t, s, 2); cost.Seeks+cost.Examined > 10 {
				t.Errorf("two keys cost %+v", cost)
			}
		}
	}
}
