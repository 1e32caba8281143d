package readcache

import (
	"fmt"
	"testing"
	"time"

	"pgregory.net/rapid"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
)

// TestP7_CacheAgainstHistory gives a cache the States of a key's history in any order and
// at any time, as slow answers do, beside writes of the client's own. What it serves must
// be true of the version that it claims, and as fresh as it claims.
func TestP7_CacheAgainstHistory(t *testing.T) {
	hits := 0
	rapid.Check(t, func(t *rapid.T) {
		const key = "k"
		var now time.Duration
		c := New(1<<20, func() uint64 { return 0 }, func() time.Duration { return now })
		// The history: state i is what holds from version 10*i on, and was acknowledged
		// to everybody at time i.
		states := 1
		stateAt := func(i int) State {
			return State{Found: i%3 != 0, Value: fmt.Append(nil, "value ", i), Version: uint64(10 * i), ShardVersion: uint64(10 * i), Fresh: NeverFresh}
		}
		type read struct {
			Read
			state int
			fresh time.Duration
		}
		var open []read
		newest := 0 // own write while some read was under way: no State from before it may come back
		for range rapid.IntRange(1, 60).Draw(t, "steps") {
			now = time.Duration(states)
			switch rapid.IntRange(0, 5).Draw(t, "step") {
			case 0: // somebody writes
				states++
			case 1: // a read begins, linearizable or of a replica that lags
				r := read{state: rapid.IntRange(1, states).Draw(t, "state"), fresh: NeverFresh}
				if rapid.Bool().Draw(t, "linearizable") {
					r.state, r.fresh = states, now
				}
				q := Query{Replicas: uint8(rapid.IntRange(0, 1).Draw(t, "replicas"))}
				var wait <-chan struct{}
				if r.Read, wait = c.Begin(key, q, rapid.Bool().Draw(t, "share")); wait == nil {
					open = append(open, r)
				}
			case 2: // a read ends, perhaps long after
				if len(open) > 0 {
					i := rapid.IntRange(0, len(open)-1).Draw(t, "which")
					s := stateAt(open[i].state)
					s.Fresh = open[i].fresh
					open[i].End(&s)
					open = append(open[:i], open[i+1:]...)
				}
			case 3: // a read fails
				if len(open) > 0 {
					open[0].End(nil)
					open = open[1:]
				}
			case 4: // this client writes
				states++
				s := stateAt(states)
				if rapid.Bool().Draw(t, "known") {
					c.Wrote(key, s.Version, &s)
				} else {
					c.Wrote(key, s.Version, nil)
				}
				newest = states
			case 5:
				c.Drop(key)
			}
			if len(open) == 0 { // reads that begin later may lag as they like
				newest = 0
			}
			r, _ := c.Begin(key, Query{Level: kvv1.ReadLevel_READ_LEVEL_ANY, MaxAge: time.Hour}, false)
			if !r.Hit {
				r.End(nil)
				continue
			}
			hits++
			i := int(r.State.ShardVersion / 10)
			want := stateAt(i)
			if r.State.Found != want.Found || string(r.State.Value) != string(want.Value) || r.State.Version != want.Version {
				t.Fatalf("serves %+v, want state %d", r.State, i)
			}
			if r.State.Fresh != NeverFresh && i < int(r.State.Fresh) {
				t.Fatalf("state %d claims to be as fresh as %d", i, r.State.Fresh)
			}
			if i < newest {
				t.Fatalf("state %d is served after the write of state %d", i, newest)
			}
		}
		for _, r := range open {
			r.End(nil)
		}
		if len(c.stripe(key).pending) != 0 {
			t.Fatal("reads are still registered")
		}
	})
	if hits == 0 {
		t.Error("the cache served nothing, so nothing was checked")
	}
}

// Of two reads under way the older answer comes last.
func TestP7_ASlowAnswerReplacesNoNewerOne(t *testing.T) {
	c := New(1<<20, func() uint64 { return 0 }, func() time.Duration { return 0 })
	q := Query{Level: kvv1.ReadLevel_READ_LEVEL_ANY}
	slow, _ := c.Begin("k", q, false)
	quick, _ := c.Begin("k", q, false)
	quick.End(&State{Found: true, Version: 2, ShardVersion: 2})
	slow.End(&State{Found: true, Version: 1, ShardVersion: 1})
	if r, _ := c.Begin("k", q, false); !r.Hit || r.State.Version != 2 {
		t.Errorf("the next read: %+v", r)
	}
}
