package checker

import (
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/tests/history"
)

// A checker of long runs must not take quadratic time: a few keys with many operations
// are where it would. The limit is generous for slow machines; quadratic checkers miss
// it by far.
func TestLongHistoriesAreCheckedInTime(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	const n = 30_000
	limit := 20 * time.Second
	for _, of := range []struct {
		name  string
		ops   ops
		check checker
	}{
		{"Versions", longRegister(n), Versions},
		{"Shards", longRegister(n), Shards},
		{"Levels", longRegister(n), Levels},
		{"Sessions", longRegister(n), Sessions},
		{"TTL", longMortal(n), func(o ops) Verdict { return TTL(o, Deadlines{Honest: true, Quiet: 1, Late: 1}) }},
		{"Counter", longCounter(n), Counter},
		{"Watch", longWatch(n), Watch},
		{"Append", longAppends(n), Append},
		{"Append, with one stale read at the end", append(longAppends(n), when(40*n, 40*n+1, done, op{Kind: history.Txn,
			Leaves: []history.Leaf{{Kind: get, Key: "x0"}}})), Append},
		{"Lock", longLock(n), func(o ops) Verdict { return Lock(o, true) }},
	} {
		began := time.Now()
		v := of.check(of.ops)
		took := time.Since(began)
		if v.Checked < n/3 || took > limit {
			t.Errorf("%s: %d operations of %d checked in %v", of.name, v.Checked, len(of.ops), took)
		}
		t.Logf("%s: %v", of.name, took)
		if err := v.Err(); (err != nil) != strings.Contains(of.name, "stale") {
			t.Errorf("%s: %v", of.name, err)
		}
	}
}

func longRegister(n int) ops {
	rng := rand.New(rand.NewPCG(1, 1))
	all := make(ops, 0, n)
	value, version := "", uint64(0)
	for i := range n {
		o := inShard("k", 0, on(get, value, version, 10*i-rng.IntN(9), 10*i+1+rng.IntN(9), done))
		if value == "" {
			o.Version = 0
		}
		switch rng.IntN(4) {
		case 0:
			version++
			value = strconv.Itoa(i)
			o.Kind, o.Value, o.Version = put, value, version
		case 1:
			version++
			value = ""
			o.Kind, o.Value, o.Version = del, "", version
		case 2:
			o.Level, o.Bound = history.Bounded, 5
		}
		o.Session = 1
		all = append(all, o)
	}
	return all
}

func longMortal(n int) (all ops) {
	for i := range n / 2 {
		p := on(put, strconv.Itoa(i), uint64(i+1), 10*i, 10*i+1, done)
		p.TTL = 5
		all = append(all, p, on(get, "", 0, 10*i+6, 10*i+7, done))
	}
	return all
}

func longCounter(n int) (all ops) {
	for i := range n {
		all = append(all, when(10*i, 10*i+25, done, op{Kind: history.Add, Key: "n", Delta: 1, Sum: int64(i + 1)}))
	}
	return all
}

func longWatch(n int) (all ops) {
	all = append(all, op{Kind: history.Watch, Watch: 1, Outcome: done})
	for i := range n / 2 {
		all = append(all, inShard("k", 0, on(put, strconv.Itoa(i), uint64(i+1), 10*i+1, 10*i+2, done)), op{
			Kind: history.Changes, Watch: 1, Shard: 2, Version: uint64(i + 1), Return: time.Duration(10*i + 5), Outcome: done,
			Events: []history.Event{{Type: history.EventPut, Key: "k", Value: strconv.Itoa(i)}}})
	}
	return all
}

func longLock(n int) (all ops) {
	for i := range n / 3 {
		all = append(all, when(30*i, 30*i+1, done, op{Kind: history.Acquire, Key: "l", Token: uint64(i + 1)}),
			when(30*i+2, 30*i+3, done, op{Kind: history.Use, Key: "l", Token: uint64(i + 1)}),
			when(30*i+4, 30*i+5, done, op{Kind: history.Release, Key: "l", Token: uint64(i + 1)}))
	}
	return all
}

// longAppends is many keys of 50 elements each, by clients that overlap.
func longAppends(n int) (all ops) {
	list := []string{}
	for i := range n {
		key := "x" + strconv.Itoa(i/50)
		if i%50 == 0 {
			list = nil
		}
		e := strconv.Itoa(i)
		all = append(all, op{Client: i % 8, Kind: history.Txn, Call: time.Duration(10 * i), Return: time.Duration(10*i + 70), Outcome: done,
			Leaves: []history.Leaf{{Kind: get, Key: key, List: list[:len(list):len(list)]}, {Kind: history.Append, Key: key, Value: e}}})
		list = append(list, e)
	}
	return append(all, lt(0, 1, done, "ax1"))
}
