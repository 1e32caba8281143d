package checker

import (
	"strings"
	"time"

	"github.com/ringfort/ringfort/tests/history"
)

func init() {
	type (
		leaf = history.Leaf
		span = history.Range
	)
	during := func(call, ret time.Duration, leaves ...leaf) op {
		return op{Kind: history.Txn, Key: "dir", Call: call, Return: ret, Outcome: done, Leaves: leaves}
	}
	when := func(t time.Duration, leaves ...leaf) op { return during(t, t, leaves...) }
	ended := func(outcome history.Outcome, o op) op { o.Outcome = outcome; return o }
	// All ranges contain the keys before "x".
	ranged := func(kind history.Kind, r span, items ...string) leaf {
		r.To = "x"
		for _, item := range items {
			key, value, _ := strings.Cut(item, "=")
			r.Items = append(r.Items, history.Item{Key: key, Value: value})
		}
		return leaf{Kind: kind, Range: &r}
	}
	sees := func(items ...string) leaf { return ranged(history.Scan, span{}, items...) }
	counts := func(n int64) leaf { return leaf{Kind: history.Count, Range: &span{To: "x"}, Sum: n} }
	set := func(key string) leaf { return leaf{Kind: put, Key: key, Value: "1"} }
	var (
		a, b, z   = set("a"), set("b"), set("z")
		dropA     = leaf{Kind: del, Key: "a"}
		briefA    = leaf{Kind: put, Key: "a", Value: "1", TTL: 1}
		addA      = leaf{Kind: history.Add, Key: "a", Delta: 2}
		noZ       = leaf{Kind: get, Key: "z"}
		empty     = ranged(history.Empty, span{})
		notEmpty  = ranged(history.Empty, span{False: true})
		token     = when(0, ranged(history.Scan, span{Token: "t"}))
		unchanged = ranged(history.Unchanged, span{Token: "t"})
		changed   = ranged(history.Unchanged, span{Token: "t", False: true})
	)
	const bad = NotSerializable
	tables = append(tables, table{"Ranges", Ranges, []row{
		{"write skew", bad, ops{during(0, 9, sees(), a), during(0, 9, sees(), b)}},
		{"a phantom", bad, ops{during(0, 9, sees(), z), when(1, a), when(2, noZ)}},
		{"a put that is ordered after an open transaction", "", ops{during(0, 9, sees(), z), when(1, a)}},
		{"a stale listing", bad, ops{when(0, a), when(1, sees())}},
		{"a key that nobody wrote", bad, ops{when(0, sees("a=1"))}},
		{"a renamed key twice", bad, ops{when(0, a), when(2, dropA, b), during(1, 3, sees("a=1", "b=1"))}},
		{"a renamed key is not counted", bad, ops{when(0, a), when(2, dropA, b), during(1, 3, counts(0))}},
		{"a renamed key once", "", ops{when(0, a), when(2, dropA, b), during(1, 3, sees("a=1"), counts(1))}},
		{"own writes", "", ops{when(0, a), when(1, b, addA, sees("a=3", "b=1"), dropA, sees("b=1"))}},
		{"an own write is missing", bad, ops{when(0, a, sees())}},
		{"an addition counts twice", bad, ops{ended(unknown, when(0, addA)), when(1, sees("a=4"))}},
		{"the last key", "", ops{when(0, a, b, z), when(1, ranged(history.Scan, span{Limit: 1, Reverse: true, KeysOnly: true}, "b"))}},
		{"a limit skips a key", bad, ops{when(0, a, b), when(1, ranged(history.Scan, span{Limit: 1}, "b=1"))}},
		{"children", "", ops{when(0, a, set("b/1"), set("b/2")), when(1, ranged(history.Scan, span{Separator: "/"}, "a=1", "b/"))}},
		{"Empty misses a key", bad, ops{when(0, a), when(1, empty)}},
		{"Empty is false without a key", bad, ops{when(0, z), when(1, notEmpty)}},
		{"both branches of Empty", "", ops{during(0, 9, notEmpty, b), during(0, 9, empty, a)}},
		{"Unchanged misses a key that came and went", bad, ops{token, when(1, a), when(2, dropA), when(3, unchanged)}},
		{"Unchanged is false without a change", bad, ops{token, when(1, z), when(2, changed)}},
		{"Unchanged is false after a delete of nothing", "", ops{token, when(1, dropA), when(2, changed)}},
		{"Unchanged after a write elsewhere", "", ops{token, when(1, z), when(2, unchanged)}},
		{"Unchanged is false after a put", "", ops{token, when(1, a), when(2, changed)}},
		{"an expiration", "", ops{when(0, briefA), when(1, sees("a=1")), when(2, empty)}},
		{"Unchanged is false after the removal of a key that its scan has hidden", "", ops{when(-1, briefA), token, when(1, changed)}},
		{"Unchanged is false although the hidden key was deleted before", bad, ops{when(-2, briefA), when(-1, dropA), token, when(1, changed)}},
		{"Unchanged misses the return of a hidden key", bad, ops{when(-1, briefA), token, when(1, a), when(2, unchanged)}},
		{"an expired key returns", bad, ops{when(0, briefA), when(1, sees()), when(2, sees("a=1"))}},
		{"an expiration within a transaction", bad, ops{when(0, briefA), when(1, sees("a=1"), sees())}},
		{"a late commit", "", ops{ended(unknown, when(0, sees(), a)), when(1, sees()), when(2, sees("a=1"))}},
		{"a commit that never arrives", "", ops{ended(unknown, when(0, sees(), a)), when(1, b), when(2, sees("b=1"))}},
		{"a late commit after a phantom", bad, ops{ended(unknown, when(0, sees(), a)), when(1, sees(), b), when(2, counts(2))}},
		{"a commit that was reported as not applied", bad, ops{ended(failed, when(0, a)), when(1, sees("a=1"))}},
	}})
}
