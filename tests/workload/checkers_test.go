package workload

import (
	"context"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/kvtest"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/shardmap"
	"github.com/ringfort/ringfort/tests/history"
)

// lies are what a store could tell the clients of a workload, and its checkers have to
// notice: each changes one answer of a good history, and reports whether it found one
// to change.
var lies = []struct {
	workload, name string
	plant          func(ops []history.Op) bool
}{
	{"registers", "a stale read", staleRead},
	{"lists", "the last append is lost", lostAppend},
	{CrossLists, "the last append is lost", lostAppend},
	{CrossBank, "a transfer is lost", func(ops []history.Op) bool { return balancesOff(ops, 1, -1) }},
	{CrossBank, "half of a transfer", func(ops []history.Op) bool { return balancesOff(ops, 1, 0) }},
	{CrossCounters, "one leaf counts twice", func(ops []history.Op) bool {
		return last(ops, func(op *history.Op) bool { op.Leaves[0].Sum++; return true })
	}},
	{CrossCounters, "a locked counter expires", func(ops []history.Op) bool {
		return last(ops, func(op *history.Op) bool {
			for _, read := range ops {
				if op.Writes() && len(op.Leaves) > 1 && len(read.Leaves) == 1 && !read.Writes() &&
					slices.Contains(expiringCounters, op.Key) && read.Key == op.Key && read.Leaves[0].Version == op.Leaves[0].Version {
					op.Leaves[0].Sum += 5
					return true
				}
			}
			return false
		})
	}},
	{"bank", "a transfer is lost", func(ops []history.Op) bool { return balancesOff(ops, 1, -1) }},
	{"bank", "money from nowhere", func(ops []history.Op) bool { return balancesOff(ops, 1, 0) }},
	{"bank", "an account is gone", func(ops []history.Op) bool {
		return last(ops, func(op *history.Op) bool {
			if op.Outcome != history.Done || op.Writes() {
				return false
			}
			op.Leaves[0].Value, op.Leaves[0].Version = "", 0
			return true
		})
	}},
	{"set", "an element is lost", missingItem},
	{"counters", "an addition is lost", func(ops []history.Op) bool {
		return last(ops, func(op *history.Op) bool { op.Sum--; return op.Outcome == history.Done })
	}},
	{"levels", "a read of nothing", func(ops []history.Op) bool {
		return last(ops, func(op *history.Op) bool {
			if op.Kind != history.Get || op.Level != history.Bounded || op.Value == "" {
				return false
			}
			op.Value = "ghost"
			return true
		})
	}},
	{"watches", "a change is not told", func(ops []history.Op) bool {
		return last(ops, func(op *history.Op) bool {
			if op.Kind != history.Changes || op.Return > workFor/2 {
				return false
			}
			op.Kind = history.Progress
			op.Version, op.Events = op.Version-1, nil
			return true
		})
	}},
	{"deadlines", "a key is gone too early", func(ops []history.Op) bool {
		return last(ops, func(op *history.Op) bool {
			if op.Kind != history.Get || op.Value == "" {
				return false
			}
			op.Value, op.Version = "", 0
			return true
		})
	}},
	{"deadlines", "a key outlives its deadline", func(ops []history.Op) bool {
		for i := range ops {
			put := &ops[i]
			if put.Kind != history.Put || put.Outcome != history.Done {
				continue
			}
			if overwritten := slices.ContainsFunc(ops, func(op history.Op) bool { return op.Writes() && op.Key == put.Key && op.Version > put.Version }); overwritten {
				continue
			}
			return last(ops, func(op *history.Op) bool {
				if op.Kind != history.Get || op.Key != put.Key || op.Value != "" {
					return false
				}
				op.Value, op.Version = put.Value, put.Version
				return true
			})
		}
		return false
	}},
	{"locks", "one lock for two", func(ops []history.Op) bool {
		return last(ops, func(op *history.Op) bool {
			if op.Kind != history.Acquire || op.Outcome != history.Done {
				return false
			}
			op.Token = 1
			return true
		})
	}},
	{"leases", "a lock is given while another is certain of it", func(ops []history.Op) bool {
		return last(ops, func(op *history.Op) bool {
			for i := range ops {
				held := &ops[i]
				if op.Kind == history.Acquire && held.Kind == op.Kind && held.Key == op.Key && held.Call < op.Call && held.Call+held.TTL > held.Return {
					op.TTL += op.Call - held.Return
					op.Call, op.Return = held.Return, held.Return
					return true
				}
			}
			return false
		})
	}},
	{"leases", "a token falls", func(ops []history.Op) bool {
		return last(ops, func(op *history.Op) bool {
			if op.Kind != history.Acquire || op.Outcome != history.Done {
				return false
			}
			op.Token = 1
			return true
		})
	}},
	{Cache, "a hit shows an old value", func(ops []history.Op) bool { return staleHit(ops, true) }},
	{Cache, "a hit shows an old absence", func(ops []history.Op) bool { return staleHit(ops, false) }},
	{"scans", "a key is missing", missingItem},
	{"registers", "a read fails without a reason", func(ops []history.Op) bool {
		return last(ops, func(op *history.Op) bool {
			if op.Kind != history.Get {
				return false
			}
			*op = history.Op{Client: op.Client, Kind: op.Kind, Key: op.Key, Call: op.Call, Return: op.Return, Outcome: history.NotApplied, Strange: strange(client.ErrInternal)}
			return true
		})
	}},
}

// last tries operations from the end on until one is changed.
func last(ops []history.Op, change func(*history.Op) bool) bool {
	for i := len(ops) - 1; i >= 0; i-- {
		ops[i].Leaves = slices.Clone(ops[i].Leaves)
		if change(&ops[i]) {
			return true
		}
	}
	return false
}

func lostAppend(ops []history.Op) bool {
	return last(ops, func(op *history.Op) bool {
		leaf := &op.Leaves[0]
		if op.Outcome != history.Done || op.Writes() || len(leaf.List) == 0 {
			return false
		}
		leaf.List = leaf.List[:len(leaf.List)-1]
		return true
	})
}

// staleHit makes a late hit repeat an earlier one that its key has since outgrown.
func staleHit(ops []history.Op, present bool) bool {
	return last(ops, func(op *history.Op) bool {
		i := slices.IndexFunc(ops, func(old history.Op) bool {
			return old.IsHit() && old.Key == op.Key && (old.Version != 0) == present && old.AsOf < op.Version
		})
		if !op.IsHit() || i < 0 {
			return false
		}
		op.Value, op.Version, op.AsOf = ops[i].Value, ops[i].Version, ops[i].AsOf
		return true
	})
}

func staleRead(ops []history.Op) bool {
	return last(ops, func(op *history.Op) bool {
		for i := range ops {
			if before := &ops[i]; op.Kind == history.Get && before.Kind == history.Get && before.Key == op.Key && before.Value != "" && before.Version < op.Version {
				op.Value, op.Version = before.Value, before.Version
				return true
			}
		}
		return false
	})
}

func balancesOff(ops []history.Op, by ...int) bool {
	return last(ops, func(op *history.Op) bool {
		if op.Outcome != history.Done || op.Writes() {
			return false
		}
		for i := range by {
			n, _ := strconv.Atoi(op.Leaves[i].Value)
			op.Leaves[i].Value = strconv.Itoa(n + by[i])
		}
		return true
	})
}

func missingItem(ops []history.Op) bool {
	return last(ops, func(op *history.Op) bool {
		if op.Kind != history.Scan || op.Limit > 0 || len(op.Items) < 2 || op.Return > workFor {
			return false
		}
		op.Items = slices.Delete(slices.Clone(op.Items), 1, 2)
		return true
	})
}

const workFor = 5 * time.Second

// A checker that never hears of what it checks finds every history good. So each
// workload works on a store that keeps its promises, and one answer is made a lie.
func TestCheckersNoticeLies(t *testing.T) {
	for _, name := range append(Names(), Cache) {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ops, run := workOn(t, name)
				for _, j := range Checkers(name, run) {
					if v := j.Check(ops); v.Err() != nil || v.Checked == 0 {
						t.Errorf("%s checked %d operations of an honest store: %v", j.Name, v.Checked, v.Err())
					}
				}
				tried := 0
				for _, lie := range lies {
					if lie.workload != name {
						continue
					}
					tried++
					told := slices.Clone(ops)
					if !lie.plant(told) {
						t.Errorf("%s: no answer can be made such a lie", lie.name)
						continue
					}
					if !slices.ContainsFunc(Checkers(name, run), func(j Checker) bool { return j.Check(told).Err() != nil }) {
						t.Errorf("%s, and no checker notices", lie.name)
					}
				}
				if tried == 0 {
					t.Error("no lie was tried")
				}
			})
		})
	}
}

// A node whose clock is 9% slow takes 1.09 s for less than one.
func TestStalenessBoundsAllowForSlowClocks(t *testing.T) {
	for _, c := range []struct {
		ppm      int
		stale    time.Duration
		violated bool
	}{{0, 1090 * time.Millisecond, true}, {90_000, 1090 * time.Millisecond, false}, {90_000, 1110 * time.Millisecond, true}} {
		ops := []history.Op{
			{Kind: history.Put, Key: "k", Value: "a", Version: 1, Outcome: history.Done},
			{Kind: history.Put, Key: "k", Value: "b", Version: 2, Outcome: history.Done},
			{Kind: history.Get, Key: "k", Value: "a", Version: 1, Outcome: history.Done, Level: history.Bounded, Bound: time.Second, Call: c.stale, Return: c.stale},
		}
		if err := (Run{RateErrorPPM: c.ppm}).levels(ops).Err(); (err != nil) != c.violated {
			t.Errorf("a read that is %v stale, with clocks off by %d ppm: %v", c.stale, c.ppm, err)
		}
	}
}

// workOn is the history of a workload on a store in memory.
func workOn(t *testing.T, name string) ([]history.Op, Run) {
	server := kvtest.NewServer(t)
	var recorder history.Recorder
	start := time.Now()
	w := &World{
		Clients: []*client.Client{server.Client(), server.Client()}, Cached: server.Client(client.WithCache(1 << 20)),
		Now: func() time.Duration { return time.Since(start) }, Record: recorder.Add, Seed: 1,
		ShardOf: func(key string) shardmap.ShardID { return shardmap.ShardID(1 + int(shardmap.SlotOf([]byte(key)))) },
		Timeout: time.Second, Think: Span{Least: time.Millisecond, Most: 50 * time.Millisecond},
	}
	if name == Cache {
		running := make(chan struct{})
		close(running)
		w.Holders = []Holder{{server.Client(HolderOptions()...), func() <-chan struct{} { return running }}}
	}
	load, err := New(name, 4)
	if err != nil {
		t.Fatal(err)
	}
	stop := make(chan struct{})
	time.AfterFunc(workFor, func() { close(stop) })
	load.Work(w, stop)
	run := Run{Honest: true, Settled: true, Quiet: w.Now()}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := load.Settle(ctx, w); err != nil {
		t.Fatal(err)
	}
	if run.Final, err = Final(ctx, w); err != nil {
		t.Fatal(err)
	}
	return recorder.Ops(), run
}
