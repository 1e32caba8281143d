package readcache

import "testing"

func peek(t *testing.T, c *Cache, key string) Hit {
	t.Helper()
	h, ok := c.Peek(key, &Query{})
	if !ok {
		t.Fatalf("%q is not leased", key)
	}
	return h
}

func TestADecodedValueStaysExactlyAsLongAsItsVersion(t *testing.T) {
	c := newCache(1 << 20)
	mine, other := NewOwner(), NewOwner()
	fetch(c, "k", leased(1))
	first, plain := peek(t, c, "k"), c.Stats().Bytes.Load()
	check := func(when string, want any, charged int64) {
		t.Helper()
		h := peek(t, c, "k")
		if got, bytes := h.Decoded(mine), c.Stats().Bytes.Load()-plain; got != want || bytes != charged || h.Decoded(other) != nil {
			t.Errorf("%s: got %v for %d bytes, and the other owner %v", when, got, bytes, h.Decoded(other))
		}
	}
	c.Keep(first, mine, "one", 1000)
	c.Keep(first, mine, "again", 1000)
	check("at first", "one", 1000)

	c.Revoke("k")
	renewed := leased(1)
	renewed.ShardVersion = 2
	fetch(c, "k", renewed)
	check("under a new lease", "one", 1000)

	fetch(c, "k", leased(3))
	check("after a write", nil, 0)
	c.Keep(first, mine, "one", 1000)
	check("after a slow decoding of the old value", nil, 0)

	dropped := peek(t, c, "k")
	c.Drop("k")
	fetch(c, "k", leased(3))
	c.Keep(dropped, mine, "three", 1000)
	check("after a slow decoding for a dropped entry", nil, 0)
}

func TestDecodedValuesStayWithinTheCachesSize(t *testing.T) {
	const size = 100_000
	c, owner := newCache(size), NewOwner()
	for i := range 100 {
		key := string(rune('a' + i))
		fetch(c, key, leased(1))
		if fits := c.Keep(peek(t, c, key), owner, i, size/10); !fits || c.Stats().Bytes.Load() > size || c.Stats().Entries.Load() > 10 {
			t.Fatalf("fits is %v, with %d bytes in %d entries", fits, c.Stats().Bytes.Load(), c.Stats().Entries.Load())
		}
	}
	fetch(c, "large", leased(1))
	if c.Keep(peek(t, c, "large"), owner, 1, size) || peek(t, c, "large").Decoded(owner) != nil {
		t.Error("a value of the size of the whole cache was kept")
	}
}

func TestOwnersThatAreGoneDoNotPileUp(t *testing.T) {
	c := newCache(1 << 20)
	fetch(c, "k", leased(1))
	plain := c.Stats().Bytes.Load()
	for i := range 100 {
		owner := NewOwner()
		c.Keep(peek(t, c, "k"), owner, i, 1)
		if got, bytes := peek(t, c, "k").Decoded(owner), c.Stats().Bytes.Load()-plain; got != i || bytes > maxOwners {
			t.Fatalf("owner %d gets %v, and %d values are kept", i, got, bytes)
		}
	}
}
