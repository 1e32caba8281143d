package readcache

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

func newCache(size int64) *Cache {
	return New(size, func() uint64 { return 0 }, func() time.Duration { return 0 })
}

// fetch is a linearizable read that a node answers with a state.
func fetch(c *Cache, key string, s State) {
	r, _ := c.Begin(key, Query{}, false)
	r.End(&s)
}

func leased(version uint64) State {
	return State{Found: true, Version: version, ShardVersion: version, Lease: NewLease(time.Second)}
}

func TestCL7_HitsEndWithTheLease(t *testing.T) {
	var now time.Duration
	c := New(1<<20, func() uint64 { return 0 }, func() time.Duration { return now })
	s := leased(0) // a shard that was never written
	fetch(c, "k", s)
	if now = time.Second - 1; c.Leased("k") == nil || !s.Lease.TakeUsed() || s.Lease.TakeUsed() {
		t.Fatal("a valid lease serves no hit, or its use is not reported once")
	}
	if now++; c.Leased("k") != nil {
		t.Fatal("an expired lease serves a hit")
	}
	if s.Lease.Extend(time.Minute); c.Leased("k") == nil {
		t.Fatal("a renewed lease serves no hit")
	}
	if s.Lease.End(); c.Leased("k") != nil {
		t.Fatal("an ended lease serves a hit")
	}
}

func TestCL7_ARevocationCoversAnswersOnTheirWay(t *testing.T) {
	c := newCache(1 << 20)
	early, _ := c.Begin("k", Query{}, false)
	c.Revoke("k")
	late, _ := c.Begin("k", Query{}, false)
	if early.End(new(leased(1))); c.Leased("k") != nil {
		t.Fatal("a grant is installed after its revocation")
	}
	if late.End(new(leased(2))); c.Leased("k") == nil {
		t.Fatal("a read that began after the revocation gets no lease")
	}
}

func TestCL7_ARevokedKeyKeepsItsValueAndReportsItsHits(t *testing.T) {
	c := newCache(1 << 20)
	for _, hits := range []int{10, 1, 0} {
		fetch(c, "k", leased(1))
		for range hits {
			c.Leased("k")
		}
		if got := c.Revoke("k"); got != min(hits, MaxCountedHits) || c.Leased("k") != nil {
			t.Errorf("%d hits are reported as %d, or hits go on", hits, got)
		}
	}
	if r, _ := c.Begin("k", Query{}, false); r.Hit || r.State.Version != 1 {
		t.Errorf("the next read begins with %+v", r)
	}
}

func TestCL7_NoStateInheritsALease(t *testing.T) {
	for name, replace := range map[string]func(*Cache){
		"a newer answer": func(c *Cache) { fetch(c, "k", State{ShardVersion: 6}) },
		"an own write":   func(c *Cache) { c.Wrote("k", 6, &State{ShardVersion: 6}) },
		"an older grant": func(c *Cache) { c.Revoke("k"); fetch(c, "k", leased(4)) },
	} {
		c := newCache(1 << 20)
		fetch(c, "k", leased(5))
		if replace(c); c.Leased("k") != nil {
			t.Errorf("after %s the key is leased", name)
		}
	}
}

func TestCL7_ConcurrentHitsNeverSeeARevokedState(t *testing.T) {
	c := newCache(8 * entryOverhead) // so that evictions run too
	var revoked atomic.Uint64
	var readers sync.WaitGroup
	const rounds = 5000
	for range 4 {
		readers.Go(func() {
			for before := uint64(0); before < rounds; before = revoked.Load() {
				if s := c.Leased("k"); s != nil && s.Version <= before {
					t.Errorf("version %d is served after the revocation of version %d", s.Version, before)
					return
				}
			}
		})
	}
	for version := uint64(1); version <= rounds; version++ {
		fetch(c, "k", leased(version))
		fetch(c, string(rune(version)+'z'), leased(version))
		c.Revoke("k")
		revoked.Store(version)
	}
	readers.Wait()
}

func TestALeaseHitDoesNotAllocate(t *testing.T) {
	c := newCache(1 << 20)
	key := string([]byte("not a constant"))
	fetch(c, key, leased(1))
	if n := testing.AllocsPerRun(100, func() { c.Leased(key) }); n != 0 || c.Stats().LeaseHits.Load() != 101 {
		t.Errorf("%v allocations per hit, in %d hits", n, c.Stats().LeaseHits.Load())
	}
}

func TestC5_AReadUnderWayDoesNotBringBackARefutedState(t *testing.T) {
	c := New(1<<20, func() uint64 { return 0 }, func() time.Duration { return 0 })
	read, _ := c.Begin("a", Query{}, false)
	c.Refute("a")
	read.End(&State{Found: true, Version: 1, ShardVersion: 1})
	if c.lookup("a") != nil {
		t.Error("the older answer was stored")
	}
}
