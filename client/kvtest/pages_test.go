package kvtest

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/shardmap"
)

// TestPagesHaveEveryKeyOnce pages through random selections in every order. Some keys are
// deleted once they have been listed, so a page may start after a key that no longer exists.
func TestPagesHaveEveryKeyOnce(t *testing.T) {
	for seed := *firstRun; seed < *firstRun+uint64(*runs); seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := rand.New(rand.NewPCG(seed, 0))
				shards := []int{1, 2, 3, 7, 40}[r.IntN(5)] // a scan by key reads more than 32 in batches
				p := &pager{t: t, r: r, client: NewServer(t, WithShards(shards)).Client()}
				for _, o := range []scanOrder{{}, {reverse: true}, {bySlot: true}, {reverse: true, bySlot: true}} {
					p.fill()
					p.checkStartAfter(p.choose(), o)
					p.checkKeysAfter(p.choose(), o)
				}
			})
		})
	}
}

type scanOrder struct{ reverse, bySlot bool }

func (o scanOrder) options(more ...client.ScanOption) []client.ScanOption {
	if o.reverse {
		more = append(more, client.Reverse())
	}
	if o.bySlot {
		more = append(more, client.BySlot())
	}
	return more
}

func (o scanOrder) compare(a, b string) int {
	if o.reverse {
		a, b = b, a
	}
	if o.bySlot {
		return cmp.Or(cmp.Compare(shardmap.SlotOf([]byte(a)), shardmap.SlotOf([]byte(b))), cmp.Compare(a, b))
	}
	return cmp.Compare(a, b)
}

type selection struct {
	client.Keys
	has func(key string) bool
}

type pager struct {
	t      *testing.T
	r      *rand.Rand
	client *client.Client
	stored []string
}

// key draws from few parts, so that keys share slots and are prefixes and successors of each other.
func (p *pager) key() (key string) {
	for range 1 + p.r.IntN(3) {
		key += []string{"{t}", "{u}", "a", "b", "\x00", "\xff"}[p.r.IntN(6)]
	}
	return key
}

func (p *pager) fill() {
	for len(p.stored) < 50 {
		if key := p.key(); !slices.Contains(p.stored, key) {
			if _, err := p.client.Put(p.t.Context(), key, nil); err != nil {
				p.t.Fatal(err)
			}
			p.stored = append(p.stored, key)
		}
	}
}

func (p *pager) choose() selection {
	a, b := p.key(), p.key()
	from, to := min(a, b), max(a, b)
	arc := shardmap.Arc{From: shardmap.Slot(p.r.IntN(8000)), To: shardmap.Slot(8000 + p.r.IntN(8000))}
	return []selection{
		{client.All(), func(string) bool { return true }},
		{client.Prefix("a"), func(k string) bool { return strings.HasPrefix(k, "a") }},
		{client.Prefix("{t}"), func(k string) bool { return strings.HasPrefix(k, "{t}") }},
		{client.Range(from, to), func(k string) bool { return from <= k && k < to }},
		{client.All().InSlots(arc), func(k string) bool { return arc.Contains(shardmap.SlotOf([]byte(k))) }},
	}[p.r.IntN(5)]
}

// expected returns the selected keys that follow start in the order.
func (p *pager) expected(s selection, o scanOrder, start string) []string {
	keys := slices.DeleteFunc(slices.Clone(p.stored), func(k string) bool {
		return !s.has(k) || start != "" && o.compare(k, start) <= 0
	})
	slices.SortFunc(keys, o.compare)
	return keys
}

// pages runs the loop of the manual until a page is not full, or more keys came than exist.
func (p *pager) pages(last string, page func(last string) (client.Keys, []client.ScanOption)) (keys []string, _ error) {
	limit, most := 1+p.r.IntN(7), len(p.stored)
	for full := true; full && len(keys) <= most; {
		before := len(keys)
		selected, opts := page(last)
		for item, err := range p.client.Scan(p.t.Context(), selected, append(opts, client.Limit(limit))...) {
			if err != nil {
				return keys, err
			}
			keys, last = append(keys, item.Key), item.Key
		}
		if full = len(keys)-before == limit; full && p.r.IntN(3) == 0 {
			if _, err := p.client.Delete(p.t.Context(), last); err != nil {
				p.t.Fatal(err)
			}
			p.stored = slices.DeleteFunc(p.stored, func(k string) bool { return k == last })
		}
	}
	return keys, nil
}

func (p *pager) checkStartAfter(s selection, o scanOrder) {
	for _, start := range []string{"", p.key()} {
		want := p.expected(s, o, start)
		got, err := p.pages(start, func(last string) (client.Keys, []client.ScanOption) {
			return s.Keys, o.options(client.StartAfter(last))
		})
		if err != nil || !slices.Equal(got, want) {
			p.t.Errorf("%+v in order %+v from StartAfter(%q):\n got %q, %v\nwant %q", s.Keys, o, start, got, err, want)
		}
	}
}

// checkKeysAfter requires a lower bound in every order, and complete pages in the default order.
func (p *pager) checkKeysAfter(s selection, o scanOrder) {
	const limit = 3
	bound := p.key()
	above := slices.DeleteFunc(p.expected(s, o, ""), func(key string) bool { return key <= bound })
	first := keysOf(p.t, p.client.Scan(p.t.Context(), s.After(bound), o.options(client.Limit(limit))...))
	if !slices.Equal(first, above[:min(limit, len(above))]) {
		p.t.Errorf("%+v in order %+v after %q:\n got %q\nwant the first of %q", s.Keys, o, bound, first, above)
	}
	if o != (scanOrder{}) {
		return
	}
	want := p.expected(s, o, "")
	got, err := p.pages("", func(last string) (client.Keys, []client.ScanOption) { return s.After(last), o.options() })
	if err != nil || !slices.Equal(got, want) {
		p.t.Errorf("%+v in order %+v with Keys.After:\n got %q, %v\nwant %q", s.Keys, o, got, err, want)
	}
}

func TestKeysAfterRemainsALowerBound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := NewServer(t).Client(), t.Context()
		put := func(keys ...string) {
			for _, key := range keys {
				if _, err := c.Put(ctx, key, nil); err != nil {
					t.Fatal(err)
				}
			}
		}
		scan := func(keys client.Keys, opts ...client.ScanOption) string {
			return strings.Join(keysOf(t, c.Scan(ctx, keys, opts...)), " ")
		}
		put("a1", "a2", "a3", "{t}1", "{t}2", "{t}3")
		upper := client.Prefix("a").After("a1")
		want(t, "reverse", scan(upper, client.Reverse()), "a3 a2")
		want(t, "the newest", scan(upper, client.Reverse(), client.Limit(1)), "a3")
		want(t, "by slot", len(keysOf(t, c.Scan(ctx, upper, client.BySlot()))), 2)
		want(t, "with StartAfter", scan(upper, client.Reverse(), client.Limit(5), client.StartAfter("a3")), "a2")
		want(t, "with an empty StartAfter", scan(upper, client.Reverse(), client.Limit(1), client.StartAfter("")), "a3")
		want(t, "first page", scan(client.Prefix("a").After(""), client.Reverse(), client.Limit(1)), "a3")
		want(t, "pages of one slot", scan(client.Prefix("{t}").After("{t}1"), client.BySlot(), client.Limit(1)), "{t}2")

		if _, err := c.Count(ctx, client.All(), client.StartAfter("a1")); !errors.Is(err, client.ErrInvalid) {
			t.Errorf("Count has no order, but took StartAfter: %v", err)
		}
		for changes, err := range c.Watch(ctx, upper) {
			if err != nil {
				t.Fatal(err)
			}
			if len(changes.Events) > 0 {
				want(t, "watched key", changes.Events[0].Key, "a2")
				break
			}
			put("a1", "a2")
		}
		if _, err := c.DeleteRange(ctx, upper, nil); err != nil {
			t.Fatal(err)
		}
		want(t, "left by DeleteRange", scan(client.Prefix("a")), "a1")
	})
}
