package client_test

import (
	"errors"
	"fmt"
	"iter"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/kvtest"
)

func pairsOf(items iter.Seq2[client.Item, error]) (pairs []string, _ error) {
	for item, err := range items {
		if err != nil {
			return pairs, err
		}
		pairs = append(pairs, item.Key+"="+string(item.Value))
	}
	return pairs, nil
}

func putOnes(t *testing.T, c *client.Client, keys ...string) {
	t.Helper()
	for _, key := range keys {
		if _, err := c.Put(t.Context(), key, []byte("1")); err != nil {
			t.Fatal(err)
		}
	}
}

func TestRG3_AScanSeesTheWritesOfItsRun(t *testing.T) {
	c, rng := kvtest.NewServer(t, kvtest.WithShards(3)).Client(), rand.New(rand.NewPCG(1, 1))
	model := make(map[string]int)
	compare := func(tx *client.Tx, after string) {
		limit, reverse := 1+rng.IntN(9), rng.IntN(2) == 0
		opts, keys := []client.ScanOption{client.Limit(limit), client.StartAfter(after)}, slices.Sorted(maps.Keys(model))
		if reverse {
			opts = append(opts, client.Reverse())
			slices.Reverse(keys)
		}
		var want []string
		for _, key := range keys {
			if key != after && key < after == reverse && key < "k8" && len(want) < limit {
				want = append(want, fmt.Sprintf("%s=%d", key, model[key]))
			}
		}
		if got, err := pairsOf(tx.Scan(client.Range("k", "k8"), opts...)); err != nil || !slices.Equal(got, want) {
			t.Fatalf("after %s, reverse %t: got %v, %v; want %v", after, reverse, got, err, want)
		}
	}
	for range 60 {
		err := c.Update(t.Context(), func(tx *client.Tx) error {
			for range 12 {
				switch key, n := fmt.Sprint("k", rng.IntN(10)), rng.IntN(9); rng.IntN(4) {
				case 0:
					tx.Put(key, []byte(strconv.Itoa(n)))
					model[key] = n
				case 1:
					tx.Delete(key)
					delete(model, key)
				case 2:
					tx.Add(key, int64(n))
					model[key] += n
				default:
					compare(tx, key)
				}
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}

func TestRG3_OnlyThePartThatWasReadConflicts(t *testing.T) {
	first, last := []client.ScanOption{client.Limit(1)}, []client.ScanOption{client.Limit(1), client.Reverse()}
	refusal := errors.New("refused")
	for _, tc := range []struct {
		opts    []client.ScanOption
		written string
		runs    int
	}{
		{nil, "d/9", 2}, {nil, "e", 1},
		{first, "d/1", 2}, {first, "d/3", 2}, {first, "d/4", 1},
		{last, "d/9", 2}, {last, "d/6", 2}, {last, "d/4", 1},
	} {
		for _, result := range []error{nil, refusal} {
			c, runs := kvtest.NewServer(t, kvtest.WithShards(3)).Client(), 0
			putOnes(t, c, "d/3", "d/6")
			err := c.Update(t.Context(), func(tx *client.Tx) error {
				_, _ = pairsOf(tx.Scan(client.Prefix("d/"), tc.opts...)) // Update reports an error
				if runs++; runs == 1 {
					putOnes(t, c, tc.written)
				}
				tx.Put("out", nil)
				return result
			})
			if err != result || result == nil && runs != tc.runs || result != nil && runs != 1 {
				t.Errorf("%+v: %d runs ended with %v, want %v", tc, runs, err, result)
			}
		}
	}
}

func TestRG3_AViewChecksAKeyThatItReadBeforeAScan(t *testing.T) {
	c, runs := kvtest.NewServer(t).Client(), 0
	putOnes(t, c, "count")
	err := c.View(t.Context(), func(tx *client.Tx) error {
		_, _ = tx.Get("count")
		if runs++; runs == 1 {
			putOnes(t, c, "count", "d/1")
		}
		_, err := pairsOf(tx.Scan(client.Prefix("d/")))
		return err
	})
	if err != nil || runs != 2 {
		t.Errorf("%d runs, %v", runs, err)
	}
}

func TestAddInAnUpdateDoesNotConflictAndKeepsTheTTL(t *testing.T) {
	c, ctx, runs := kvtest.NewServer(t).Client(), t.Context(), 0
	err := c.Update(ctx, func(tx *client.Tx) error {
		runs++
		tx.Add("n", 2)
		_, err := c.Put(ctx, "n", []byte("5"), client.WithTTL(time.Hour))
		return err
	})
	err = errors.Join(err, c.Update(ctx, func(tx *client.Tx) error {
		tx.Add("n", 1)
		_, err := tx.Get("n")
		return err
	}))
	if item, _ := c.Get(ctx, "n"); err != nil || runs != 1 || string(item.Value) != "8" || item.Expires.IsZero() {
		t.Errorf("%d runs left %+v, %v", runs, item, err)
	}
}

func TestRG2_ALaterPageShowsTheFirstMomentOrFails(t *testing.T) {
	c := kvtest.NewServer(t, kvtest.WithShards(3), kvtest.WithWatchHistory(2)).Client()
	putOnes(t, c, "d/1", "d/2", "d/3", "d/4")
	var report client.ScanReport
	if _, err := c.Count(t.Context(), client.Prefix("d/"), client.Consistent(), client.WithReport(&report)); err != nil { // it keeps no snapshot
		t.Fatal(err)
	}
	page := func(after string) ([]string, error) {
		return pairsOf(c.Scan(t.Context(), client.Prefix("d/"), client.At(report.Token()), client.StartAfter(after), client.Limit(1), client.WithReport(&report)))
	}
	for _, step := range []struct {
		writes      []string
		after, want string
		err         error
	}{
		{nil, "", "[d/1=1]", nil},
		{[]string{"d/0"}, "d/1", "[d/2=1]", nil},
		{nil, "", "[]", client.ErrChanged}, // the token is still the first
		{[]string{"d/21"}, "d/2", "[]", client.ErrChanged},
		{[]string{"e", "e", "e"}, "d/3", "[]", client.ErrCompacted},
	} {
		putOnes(t, c, step.writes...)
		if got, err := page(step.after); fmt.Sprint(got) != step.want || !errors.Is(err, step.err) {
			t.Fatalf("%+v: got %v, %v", step, got, err)
		}
	}
}

func TestRG3_RangeComparisons(t *testing.T) {
	c, ctx := kvtest.NewServer(t, kvtest.WithShards(3)).Client(), t.Context()
	putOnes(t, c, "full/1")
	var report client.ScanReport
	if n, err := c.Count(ctx, client.All(), client.Consistent(), client.WithReport(&report)); n != 1 || err != nil {
		t.Fatal(n, err)
	}
	putOnes(t, c, "gone/1")
	if _, err := c.Delete(ctx, "gone/1"); err != nil {
		t.Fatal(err)
	}
	full, gone, since := client.Prefix("full/"), client.Prefix("gone/"), report.Token()
	for i, tc := range []struct {
		compares []client.Compare
		failed   int
	}{
		{[]client.Compare{client.Empty(gone), client.Unchanged(full, since), client.Empty(client.Range("a", "a"))}, 0},
		{[]client.Compare{client.Empty(gone), client.KeyPresent("full/1"), client.Empty(full)}, 3},
		{[]client.Compare{client.Empty(gone), client.KeyAbsent("full/1")}, 2},
		{[]client.Compare{client.Empty(gone), client.Unchanged(gone, since)}, 2},
	} {
		r, err := c.Txn().If(tc.compares...).Then(client.OpPut("then", nil)).Else(client.OpPut("else", nil)).Commit(ctx, client.CrossSlot())
		if err != nil || r.FailedCompare != tc.failed || r.Succeeded != (tc.failed == 0) || r.Results[0].Version == 0 {
			t.Errorf("case %d: %+v, %v", i, r, err)
		}
	}
}

func TestMisusedRangesAreRefused(t *testing.T) {
	c, ctx, dir := kvtest.NewServer(t).Client(client.WithTimeout(time.Hour)), t.Context(), client.Prefix("d/")
	scan := func(keys client.Keys, opts ...client.ScanOption) error {
		_, err := pairsOf(c.Scan(ctx, keys, opts...))
		return err
	}
	commit := func(compare client.Compare, ops ...client.Op) error {
		_, err := c.Txn().If(compare).Then(ops...).Commit(ctx)
		return err
	}
	update := func(fn func(tx *client.Tx), opts ...client.WriteOption) error {
		return c.Update(ctx, func(tx *client.Tx) error { fn(tx); return nil }, opts...)
	}
	var tagged client.ScanReport
	for i, tc := range []struct{ got, want error }{
		{scan(client.Prefix("{a}"), client.Consistent(), client.WithReport(&tagged)), nil},
		{commit(client.Unchanged(client.Prefix("{a}"), tagged.Token()), client.OpGet("{a}")), nil},
		{scan(dir, client.At(tagged.Token())), client.ErrBadToken},
		{scan(dir, client.Consistent(), client.Any()), client.ErrInvalid},
		{scan(dir, client.Consistent(), client.Piecewise()), client.ErrInvalid},
		{commit(client.Empty(dir)), client.ErrInvalid},
		{commit(client.Empty(dir), client.OpGet("k")), client.ErrCrossSlot},
		{commit(client.Unchanged(client.Prefix("{a}"), client.Token{}), client.OpGet("{a}")), client.ErrBadToken},
		{c.View(ctx, func(tx *client.Tx) error { tx.Add("k", 1); return nil }), client.ErrInvalid},
		{update(func(*client.Tx) {}, client.WithGuard(client.Empty(dir))), client.ErrInvalid},
		{update(func(tx *client.Tx) { tx.Put("k", []byte("01")); tx.Add("k", 1) }), client.ErrNotANumber},
		{update(func(tx *client.Tx) { tx.Add("k", math.MaxInt64); tx.Add("k", 1) }), client.ErrOverflow},
		{update(func(tx *client.Tx) {
			for i := range 5000 {
				_, _ = pairsOf(tx.Scan(client.Prefix(fmt.Sprintf("%04000d", i))))
			}
		}), client.ErrTooLarge},
	} {
		if !errors.Is(tc.got, tc.want) {
			t.Errorf("case %d: got %v, want %v", i, tc.got, tc.want)
		}
	}
}
