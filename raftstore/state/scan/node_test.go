package scan

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

var allSlots = shardmap.Arc{To: shardmap.Slots}

var largePages = Bounds{Items: 1000, Bytes: 1 << 20, Steps: 1 << 20}

func (l *list) Find(key []byte) bool {
	lower, upper := l.lower, l.upper
	defer func() { l.lower, l.upper = lower, upper }()
	l.Bound(nil, nil)
	return l.SeekGE(key) && bytes.Equal(l.key, key)
}

// keyList is an index.
type keyList struct{ *list }

func (l keyList) SeekLT(key []byte) bool {
	if len(key) == 0 {
		l.seeks++
		return l.to(len(l.pairs) - 1)
	}
	return l.list.SeekLT(key)
}

func indexOf(keys []string) keyList {
	l := keyList{&list{}}
	for _, key := range slices.Compact(slices.Sorted(slices.Values(keys))) {
		l.pairs = append(l.pairs, pair{key: []byte(key)})
	}
	return l
}

// indexed returns cursors over all of the data and a complete index.
func (d data) indexed() NodeCursors {
	return NodeCursors{Data: d.store(allSlots), Index: indexOf(slices.Collect(maps.Keys(d)))}
}

// expectOf is what a scan of some parts must give, by sorting everything.
func (d data) expectOf(s Spec, of parts) (items []Item) {
	byName := map[string]Item{}
	for key, v := range d {
		part := of.find(shardmap.SlotOf([]byte(key)))
		if part == nil || key < string(s.From) || len(s.To) > 0 && key >= string(s.To) || v.Due(part.Now) && !s.Locked[key] {
			continue
		}
		i := Item{Key: []byte(key), Version: v.Version, Expires: v.Expires, Ephemeral: v.Ephemeral}
		if !s.KeysOnly && len(v.Data) > 0 {
			i.Value = v.Data
		}
		for end := s.PrefixLength + len(s.Separator); len(s.Separator) > 0 && end <= len(key); end++ {
			if bytes.HasSuffix(i.Key[:end], s.Separator) {
				i = Item{Key: i.Key[:end], IsPrefix: true}
				break
			}
		}
		if len(s.After) == 0 || compare(s, i.Key, s.After) > 0 {
			byName[string(i.Key)] = i
		}
	}
	items = slices.SortedFunc(maps.Values(byName), func(a, b Item) int { return compare(s, a.Key, b.Key) })
	if s.Limit > 0 && uint64(len(items)) > s.Limit {
		items = items[:s.Limit]
	}
	return items
}

// nodeCase is a node's data, of which some parts are scanned.
type nodeCase struct {
	data  data
	parts parts
	spec  Spec
	index []string // the keys of the indexed parts, some others, and some that do not exist
}

func drawNodeCase(t *rapid.T) nodeCase {
	c := nodeCase{data: drawData(t), parts: drawParts(t), spec: drawSpec(t, allSlots)}
	c.spec.Order, c.spec.Locked = ByKey, map[string]bool{}
	c.spec.Separator = []byte(rapid.SampledFrom([]string{"", "", "a", "}", "\xff", "\x00", "ab"}).Draw(t, "separator"))
	c.spec.PrefixLength = rapid.IntRange(0, 4).Draw(t, "prefix length")
	if rapid.Bool().Draw(t, "resumed") {
		c.spec.After = drawKey(t, "after")
	}
	for _, key := range slices.Sorted(maps.Keys(c.data)) {
		v := c.data[key]
		v.Ephemeral, c.spec.Locked[key] = v.Version%3 == 0, v.Version%5 == 0
		c.data[key] = v
		if part := c.parts.find(shardmap.SlotOf([]byte(key))); part != nil && part.Indexed || v.Version%2 == 0 {
			c.index = append(c.index, key)
		}
	}
	for range rapid.IntRange(0, 10).Draw(t, "extra entries") {
		c.index = append(c.index, string(drawKey(t, "extra")))
	}
	return c
}

func drawParts(t *rapid.T) (of parts) {
	if rapid.IntRange(0, 5).Draw(t, "one slot") == 0 {
		slot := shardmap.SlotOf([]byte("{t}"))
		return parts{{Slots: shardmap.Arc{From: slot, To: slot + 1}, Now: 10, Indexed: true}}
	}
	for from := 0; from < shardmap.Slots; {
		to := min(from+2000*rapid.IntRange(1, 5).Draw(t, "slots"), shardmap.Slots)
		if kind := rapid.IntRange(0, 4).Draw(t, "kind of part"); kind < 4 {
			arc := shardmap.Arc{From: shardmap.Slot(from), To: shardmap.Slot(to)}
			of = append(of, Part{Slots: arc, Now: rapid.Uint64Range(0, 20).Draw(t, "now"), Indexed: kind < 3})
		}
		from = to
	}
	return of
}

// begin begins a scan that may leave the index early, as it would among many more keys.
func (c nodeCase) begin(t *rapid.T, spec Spec, of parts) *Scan {
	at := NodeCursors{Data: c.data.store(allSlots), Index: indexOf(c.index)}
	if rapid.Bool().Draw(t, "cold") {
		at.Prefetch = func([][]byte) {}
	}
	s := NewNode(spec, of, at)
	s.BorrowFrom(&lender{spare: rapid.SampledFrom([]int{0, 500, 1 << 20}).Draw(t, "spare memory"), pages: rapid.IntRange(0, 100).Draw(t, "pages of the loan")})
	if s.index != nil && rapid.Bool().Draw(t, "leaves the index") {
		s.index.slots, s.index.foreign = 1, uint64(rapid.IntRange(entriesPerSeek, 2*entriesPerSeek).Draw(t, "foreign entries"))
	}
	return s
}

func mustEqual(t *rapid.T, what string, got, want []Item) {
	if g, w := fmt.Sprintf("%+v", got), fmt.Sprintf("%+v", want); g != w {
		t.Fatalf("%s gave %q, want %q:\n%s\n%s", what, keysOf(got), keysOf(want), g, w)
	}
}

func TestIndexedScansAgreeWithTheSlotMerge(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := drawNodeCase(t)
		want, merged := c.data.expectOf(c.spec, c.parts), slices.Clone(c.parts)
		for i := range merged {
			merged[i].Indexed = false
		}
		for i, of := range []parts{c.parts, merged} {
			what := []string{"the index", "the slot merge"}[i]
			got, count, err := run(c.begin(t, c.spec, of), drawBounds(t))
			if err != nil || count != uint64(len(want)) {
				t.Fatalf("%s counted %d items, want %d: %v", what, count, len(want), err)
			}
			if !c.spec.CountOnly {
				mustEqual(t, what, got, want)
			}
		}
	})
}

func TestNodeScansResumeAfterAnyPage(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := drawNodeCase(t)
		c.spec.Limit, c.spec.CountOnly = 0, false
		want := c.data.expectOf(c.spec, c.parts)
		var got []Item
		s, rest := c.begin(t, c.spec, c.parts), c.spec
		for range rapid.IntRange(1, 30).Draw(t, "pages") {
			p, err := s.Page(Bounds{Items: 1, Steps: rapid.IntRange(1, 5).Draw(t, "steps")})
			if err != nil {
				t.Fatal(err)
			}
			got, rest.After = append(got, p.Items...), p.Last
		}
		more, _, err := run(c.begin(t, rest, c.parts), largePages)
		if err != nil {
			t.Fatal(err)
		}
		mustEqual(t, "the resumed scan", append(got, more...), want)
	})
}

func rows(n int) data { return fill(n, func(i int) string { return fmt.Sprintf("row/%06d", i) }) }

// costOf runs a scan, checks how many items it has, and returns its cost.
func costOf(t *testing.T, s *Scan, want uint64) Cost {
	t.Helper()
	if _, count, err := run(s, largePages); err != nil || count != want {
		t.Fatalf("%d items, want %d: %v", count, want, err)
	}
	return s.Cost()
}

func TestAPageCostsTheSameAmongManyKeys(t *testing.T) {
	var shards parts
	for from := shardmap.Slot(0); from < shardmap.Slots; from += 128 {
		shards = append(shards, Part{Slots: shardmap.Arc{From: from, To: from + 128}, Indexed: true})
	}
	for _, keys := range []int{100, 20000} {
		at := rows(keys).indexed()
		for _, of := range []parts{{{Slots: allSlots, Indexed: true}}, shards} {
			for _, spec := range []Spec{{}, {Reverse: true}, {KeysOnly: true}} {
				spec.From, spec.To, spec.Limit = []byte("row/"), []byte("row0"), 100
				if got, want := costOf(t, NewNode(spec, of, at), 100), (Cost{Seeks: 101, Examined: 100}); got != want {
					t.Errorf("%d keys in %d shards, %+v: cost %+v, want %+v", keys, len(of), spec, got, want)
				}
			}
		}
	}
}

func TestAListingSkipsTheKeysOfEachChild(t *testing.T) {
	for prefix, of := range map[string]Part{
		"dir/":    {Slots: allSlots, Indexed: true},
		"{t}dir/": {Slots: shardmap.Arc{From: shardmap.SlotOf([]byte("{t}")), To: shardmap.SlotOf([]byte("{t}")) + 1}},
	} {
		at := fill(5000, func(i int) string { return fmt.Sprintf("%s%d/%d", prefix, i%10, i) }).indexed()
		for _, reverse := range []bool{false, true} {
			spec := Spec{From: []byte(prefix), Reverse: reverse, Separator: []byte("/"), PrefixLength: len(prefix)}
			if c := costOf(t, NewNode(spec, parts{of}, at), 10); c.Examined != 10 || c.Seeks > 21 {
				t.Errorf("ten children of %s, reverse %t: cost %+v", prefix, reverse, c)
			}
		}
	}
}

func TestAScanLeavesTheIndexWhenAMergeIsCheaper(t *testing.T) {
	d := fill(5000, func(i int) string { return fmt.Sprintf("{t}%04d", i) })
	maps.Copy(d, rows(5000))
	slot := shardmap.SlotOf([]byte("{t}"))
	few := parts{{Slots: shardmap.Arc{From: slot, To: slot + 2}, Indexed: true}}

	spec := Spec{Order: ByKey, To: []byte("row0")}
	if c := costOf(t, NewNode(spec, few, d.indexed()), uint64(len(d.expectOf(spec, few)))); c.Examined > 100 {
		t.Errorf("two slots among the keys of all others: cost %+v", c)
	}
	if c := costOf(t, NewNode(Spec{From: []byte("{t}"), CountOnly: true}, few, d.indexed()), 5000); c.Seeks > 20 {
		t.Errorf("a long count: cost %+v", c)
	}
}

func TestAMergeWithALimitReadsOneKeyOfEachSlot(t *testing.T) {
	const slots, limit = 100, 10
	d := fill(5000, func(i int) string { return fmt.Sprintf("%04d{%d}", i, i%slots) })
	s := New(Spec{Shard: 2, Slots: allSlots, Order: ByKey, Limit: limit}, d.store(allSlots))
	if c := costOf(t, s, limit); c.Examined > slots+2*limit {
		t.Errorf("cost %+v", c)
	}
	if heads := len(s.walk.(*merge).heads.all); heads >= 2*limit {
		t.Errorf("%d heads were kept for a limit of %d", heads, limit)
	}
}

func TestAMergeWithALimitDoublesWhatItReadsOfASlot(t *testing.T) {
	d := fill(1000, func(i int) string { return fmt.Sprintf("{t}%04d", i) })
	s := New(Spec{Shard: 2, Slots: allSlots, Order: ByKey, Limit: 200, KeysOnly: true}, d.store(allSlots))
	if c := costOf(t, s, 200); c.Examined > 400 || c.Seeks > 10 {
		t.Errorf("cost %+v", c)
	}
}

func TestAFailingIndexOrLookupIsReported(t *testing.T) {
	broken := errors.New("read failed")
	for _, failing := range []func(NodeCursors) *list{
		func(at NodeCursors) *list { return at.Data.(*list) },
		func(at NodeCursors) *list { return at.Index.(keyList).list },
	} {
		at := data{"key": state.Value{Version: 1}}.indexed()
		failing(at).fail = broken
		if _, _, err := run(NewNode(Spec{}, parts{{Slots: allSlots, Indexed: true}}, at), largePages); !errors.Is(err, broken) {
			t.Errorf("the scan ended with %v", err)
		}
	}
}
