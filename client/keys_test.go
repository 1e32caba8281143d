package client

import (
	"slices"
	"testing"
	"time"

	"github.com/ringfort/ringfort/shardmap"
)

func TestPrefixEnd(t *testing.T) {
	for p, want := range map[string]string{
		"a": "b", "ab": "ac", "": "", "\xff": "", "\xff\xff": "", "a\xff": "b", "a\xff\xff": "b",
		"a\xfe": "a\xff", "\xfd\xfe\xff": "\xfd\xff", "a\x00": "a\x01", "é": "\xc3\xaa",
	} {
		if got := Prefix(p).to; got != want {
			t.Errorf("%q: %q, want %q", p, got, want)
		}
	}
}

func TestKeysAfter(t *testing.T) {
	bubble(t, func(t *testing.T) {
		m := newModel(t, 1, 4)
		c := m.w.open("n1:7400")
		m.fill(t, c, "a", "p", "p1", "p1\x00", "p2", "p\xff\xff", "q", "{p}1", "{p}2")
		for _, row := range []struct {
			keys Keys
			want []string
		}{
			{Prefix("p").After(""), []string{"p", "p1", "p1\x00", "p2", "p\xff\xff"}},
			{Prefix("p").After("a"), []string{"p", "p1", "p1\x00", "p2", "p\xff\xff"}},
			{Prefix("p").After("p"), []string{"p1", "p1\x00", "p2", "p\xff\xff"}},
			{Prefix("p").After("p1"), []string{"p1\x00", "p2", "p\xff\xff"}},
			{Prefix("p").After("p15"), []string{"p2", "p\xff\xff"}},
			{Prefix("p").After("p2").After("p1"), []string{"p\xff\xff"}},
			{Prefix("p").After("p\xff\xff"), nil},
			{Prefix("p").After("z"), nil},
			{Prefix("{p}").After("{p}1"), []string{"{p}2"}},
			{Prefix("p").Within("p1", "p2"), []string{"p1", "p1\x00"}},
			{Prefix("p").Within("a", "p1"), []string{"p"}},
			{Prefix("p").Within("p2", ""), []string{"p2", "p\xff\xff"}},
			{Prefix("p").Within("p2", "z"), []string{"p2", "p\xff\xff"}},
			{Prefix("p").Within("q", ""), nil},
			{All().Within("", "p"), []string{"a"}},
			{Prefix("{p}").Within("{p}2", ""), []string{"{p}2"}},
			{Key("p1").After("p"), []string{"p1"}},
			{Key("p1").After("p1"), nil},
			{Range("a", "p1").After("a"), []string{"p"}},
			{All().After("q"), []string{"{p}1", "{p}2"}},
		} {
			if got := keysOf(t, c.Scan(within(t, time.Minute), row.keys, Piecewise())); !slices.Equal(got, row.want) {
				t.Errorf("%+v: %q, want %q", row.keys, got, row.want)
			}
			if n, err := c.Count(within(t, time.Minute), row.keys, Piecewise()); err != nil || n != uint64(len(row.want)) {
				t.Errorf("%+v: %d, %v", row.keys, n, err)
			}
		}
		for _, err := range c.Scan(within(t, time.Minute), Range("b", "a").After("c"), Piecewise()) {
			checkError(t, err, ErrInvalid, false)
		}
	})
}

func TestTheBoundsOfAnEmptySelectionAreEmpty(t *testing.T) {
	low, high := shardmap.Arc{To: 1}, shardmap.Arc{From: 1, To: 2}
	for _, k := range []Keys{Prefix("log/").Within("m", "n"), Prefix("log/").After("z"), All().InSlots(low).InSlots(high)} {
		if again := Range(k.Bounds()); !again.nothing || again.check() != "" {
			t.Errorf("the bounds of %+v select %+v", k, again)
		}
	}
}
