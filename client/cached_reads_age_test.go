package client

import (
	"context"
	"fmt"
	"math"
	"testing"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client/internal/readcache"
)

// A program that reads one key over and over with one bound, which is what the cache is
// for, seldom asks a node. A replica may answer by an index that it asked for on somebody
// else's behalf, which is older than the read: so it can be asked twice in the bound's time.
func TestCacheServesRepeatedReadsWithOneBound(t *testing.T) {
	const reads, pause, bound = 1000, 10 * time.Millisecond, time.Second
	for name, row := range map[string]struct {
		place    []ReadOption
		replicas int // that may be asked
	}{"leader": {nil, 1}, "followers": {[]ReadOption{FromFollower()}, 2}, "nearest": {[]ReadOption{Nearest()}, 3}} {
		for _, others := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, others=%t", name, others), func(t *testing.T) {
				bubble(t, func(t *testing.T) {
					r := newCachedReads(t)
					r.write("1")
					time.Sleep(bound + time.Millisecond) // younger, a read need not see it
					before := r.c.Stats()
					for i := range reads {
						if others && i%7 == 0 { // replicas know of indexes of any age
							if _, err := r.writer.Get(context.Background(), "a", BoundedStale(bound), FromFollower()); err != nil {
								t.Fatal(err)
							}
						}
						if _, err := r.c.Get(context.Background(), "a", append(row.place, BoundedStale(bound))...); err != nil {
							t.Fatal(err)
						}
						time.Sleep(pause)
					}
					after := r.c.Stats()
					asked, hits := int(after.CacheMisses-before.CacheMisses), int(after.CacheHits-before.CacheHits)
					const bounds = int(reads * pause / bound)
					if asked < bounds-1 || asked > 2*bounds*row.replicas || hits+asked != reads {
						t.Errorf("of %d reads in %v with a bound of %v %d asked a node, %d hit", reads, reads*pause, bound, asked, hits)
					}
				})
			})
		}
	}
}

// What is too old for a read is asked about by its version: the value does not come again.
func TestCacheAsksAboutWhatIsOld(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newCachedReads(t)
		r.write("1")
		r.read("1", ServedByLeader)
		time.Sleep(2 * time.Second)
		r.m.mu.Lock()
		r.m.after = func(_ *fakeNode, _ *kvv1.Operation, a *kvv1.Answer) *kvv1.Answer {
			if !a.GetNotModified() || a.GetValue() != nil {
				t.Errorf("a node answered %v", a)
			}
			return a
		}
		r.m.mu.Unlock()
		r.read("1", ServedByLeader, BoundedStale(time.Second))
		r.read("1", ServedByCache, BoundedStale(time.Second))
	})
}

// What came to the cache is as old as its answer said, whatever the level was. What
// came without an age counts as old as its level allows.
func TestP7_AnswersSayHowOldTheyAre(t *testing.T) {
	const at = time.Hour
	for name, row := range map[string]struct {
		level  kvv1.ReadLevel
		maxAge time.Duration
		said   uint64 // µs
		want   time.Duration
	}{
		"linearizable":                 {level: kvv1.ReadLevel_READ_LEVEL_LINEARIZABLE, said: 1, want: at},
		"linearizable, no age":         {level: kvv1.ReadLevel_READ_LEVEL_LINEARIZABLE, want: at},
		"bounded, fresh":               {level: kvv1.ReadLevel_READ_LEVEL_BOUNDED_STALE, maxAge: time.Minute, said: 1, want: at - time.Microsecond},
		"bounded, almost at the bound": {level: kvv1.ReadLevel_READ_LEVEL_BOUNDED_STALE, maxAge: time.Second, said: 999_999, want: at - 999_999*time.Microsecond},
		"bounded, older than asked":    {level: kvv1.ReadLevel_READ_LEVEL_BOUNDED_STALE, maxAge: time.Second, said: 2_000_000, want: at - 2*time.Second},
		"bounded, no age":              {level: kvv1.ReadLevel_READ_LEVEL_BOUNDED_STALE, maxAge: time.Minute, want: at - time.Minute},
		"bounded, absurd":              {level: kvv1.ReadLevel_READ_LEVEL_BOUNDED_STALE, maxAge: time.Minute, said: math.MaxUint64, want: readcache.NeverFresh},
		"any":                          {level: kvv1.ReadLevel_READ_LEVEL_ANY, said: 5_000_000, want: at - 5*time.Second},
		"any, no age":                  {level: kvv1.ReadLevel_READ_LEVEL_ANY, want: readcache.NeverFresh},
		"session, absurd":              {level: kvv1.ReadLevel_READ_LEVEL_SESSION, said: math.MaxUint64, want: readcache.NeverFresh},
	} {
		c := &call{params: &params{level: row.level, maxAge: uint64(row.maxAge.Microseconds())}}
		c.try.boot, c.answer = at, &kvv1.Answer{AgeUs: row.said}
		if got := c.freshness(); got != row.want {
			t.Errorf("%s: as fresh as %v, want %v", name, got, row.want)
		}
	}
}

func TestC4_NoLevelServesAnEntryForEver(t *testing.T) {
	for _, before := range []string{"", "old"} {
		for _, level := range []ReadOption{Any(), InSession(NewSession()), AtLeast(Token{})} {
			bubble(t, func(t *testing.T) {
				r := newCachedReads(t)
				if _, err := r.writer.Delete(t.Context(), "a"); err != nil {
					t.Fatal(err)
				}
				if before != "" {
					r.write(before)
				}
				r.read(before, ServedByLeader)
				r.write("new")
				time.Sleep(DefaultCacheMaxAge - time.Second)
				r.read(before, ServedByCache, level)
				time.Sleep(2 * time.Second)
				r.read(before, ServedByCache, BoundedStale(time.Minute))
				r.read("new", ServedByLeader, level)
				r.read("new", ServedByCache, level)
			})
		}
	}
}

func TestACachedReadMeetsASessionAndABoundTogether(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r, s := newCachedReads(t), NewSession()
		r.write("1")
		r.read("1", ServedByLeader, InSession(s), BoundedStale(time.Minute))
		if _, err := r.writer.Put(t.Context(), "a", []byte("2"), WithSession(s)); err != nil {
			t.Fatal(err)
		}
		r.read("2", ServedByLeader, BoundedStale(time.Minute), InSession(s))
		r.write("3")
		time.Sleep(2 * DefaultCacheMaxAge)
		r.read("2", ServedByCache, InSession(s), BoundedStale(time.Minute))
		r.read("3", ServedByLeader, AtLeast(s.Token()), BoundedStale(time.Second))
	})
}
