package client

import (
	"slices"
	"testing"
	"time"

	"github.com/ringfort/ringfort/shardmap"
)

func TestKeysInSlots(t *testing.T) {
	bubble(t, func(t *testing.T) {
		m := newModel(t, 1, 4)
		c := m.w.open("n1:7400")
		m.fill(t, c, "b", "bar", "foo", "{bar}1") // in slots 3300, 5061, 12182 and 5061
		arc := func(from, to shardmap.Slot) shardmap.Arc { return shardmap.Arc{From: from, To: to} }
		for _, row := range []struct {
			keys Keys
			want []string
		}{
			{All().InSlots(arc(0, shardmap.Slots)), []string{"b", "bar", "foo", "{bar}1"}},
			{All().InSlots(arc(3301, 12182)), []string{"bar", "{bar}1"}},
			{All().InSlots(arc(3300, 5061)), []string{"b"}},
			{All().InSlots(arc(0, 6000)).InSlots(arc(5000, 13000)), []string{"bar", "{bar}1"}},
			{All().InSlots(arc(0, 4000)).InSlots(arc(5000, 13000)), nil},
			{Prefix("b").InSlots(arc(5000, 13000)), []string{"bar"}},
			{Prefix("{bar}").InSlots(arc(5000, 13000)), []string{"{bar}1"}},
			{Key("foo").InSlots(arc(0, 12182)), nil},
		} {
			if got := keysOf(t, c.Scan(within(t, time.Minute), row.keys, Piecewise())); !slices.Equal(got, row.want) {
				t.Errorf("%+v: %q, want %q", row.keys, got, row.want)
			}
			if n, err := c.Count(within(t, time.Minute), row.keys, Piecewise()); err != nil || n != uint64(len(row.want)) {
				t.Errorf("%+v: %d, %v", row.keys, n, err)
			}
		}
		for _, invalid := range []shardmap.Arc{arc(5, 5), arc(0, shardmap.Slots+1)} {
			_, err := c.Count(within(t, time.Minute), All().InSlots(invalid), Piecewise())
			checkError(t, err, ErrInvalid, false)
		}
	})
}

// Permissions are checked for the bounds, so they must contain every selected key.
func TestKeysBounds(t *testing.T) {
	for keys, want := range map[Keys][2]string{
		All():                                    {"", ""},
		Prefix("a/"):                             {"a/", "a0"},
		Key("k"):                                 {"k", "k\x00"},
		Range("a", "c"):                          {"a", "c"},
		Prefix("a").After("ab"):                  {"ab\x00", "b"},
		Prefix("a").InSlots(shardmap.Arc{To: 1}): {"a", "b"},
	} {
		if from, to := keys.Bounds(); [2]string{from, to} != want {
			t.Errorf("%+v has the bounds %q and %q, want %q", keys, from, to, want)
		}
	}
}
