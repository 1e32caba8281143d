package main

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/readthrough"
)

const (
	missPrefix = "missed/"
	// claimLifetime is a little over the TTL of a claim. A warm-up that long brings the work that its
	// expiration time causes into the measurement.
	claimLifetime = 2300 * time.Millisecond
)

func missContrasts() []contrast {
	const batch = 100
	requests := []comparedRequest{
		{"A get and two puts", 1, getAndPutTwice},
		{"A miss", 1, missOne},
		{"Each of 100 misses in one GetMany", batch, missMany(batch)},
	}
	return []contrast{
		{name: "Miss", shape: shape{1, 1}, warmup: claimLifetime, requests: requests},
		{name: "Miss", shape: shape{16, 16}, warmup: claimLifetime, requests: requests},
	}
}

// missStore is a client object with a read-through cache whose origin costs nothing.
type missStore struct {
	ringfortStore
	cache *readthrough.Cache[[]byte]
}

func (s missStore) close() {
	s.cache.Close()
	s.ringfortStore.close()
}

// addCaches replaces each client object by a missStore.
func addCaches(stores []store, valueSize int) error {
	same := func(b []byte) ([]byte, error) { return b, nil }
	loadMany := func(_ context.Context, keys []string) (map[string][]byte, error) {
		values := make(map[string][]byte, len(keys))
		for _, k := range keys {
			values[k] = randomValue(valueSize)
		}
		return values, nil
	}
	for i, s := range stores {
		plain := s.(ringfortStore)
		cache, err := readthrough.New(plain.c, readthrough.Config[[]byte]{
			Prefix: missPrefix, TTL: benchTTL, Encode: same, Decode: same, LoadMany: loadMany,
		})
		if err != nil {
			return err
		}
		stores[i] = missStore{plain, cache}
	}
	return nil
}

func randomValue(size int) []byte {
	value := make([]byte, 0, size+8)
	for len(value) < size {
		value = binary.LittleEndian.AppendUint64(value, rand.Uint64())
	}
	return value[:size]
}

// unusedKey is a key that no earlier request has had.
func unusedKey() string { return fmt.Sprintf("%016x", rand.Uint64()) }

// getAndPutTwice makes the round trips of a miss without its conditions.
func getAndPutTwice(ctx context.Context, c caller) error {
	kv, k := c.store.(missStore).c, missPrefix+unusedKey()
	if _, err := kv.Get(ctx, k); !errors.Is(err, client.ErrNotFound) {
		return cmp.Or(err, fmt.Errorf("the new key %s exists", k))
	}
	value := c.values.Fill(c.value)
	for range 2 {
		if _, err := kv.Put(ctx, k, value, client.WithTTL(benchTTL)); err != nil {
			return err
		}
	}
	return nil
}

func missOne(ctx context.Context, c caller) error {
	_, err := c.store.(missStore).cache.Get(ctx, unusedKey())
	return err
}

func missMany(n int) operation {
	return func(ctx context.Context, c caller) error {
		keys := make([]string, n)
		for i := range keys {
			keys[i] = unusedKey()
		}
		values, err := c.store.(missStore).cache.GetMany(ctx, keys)
		return cmp.Or(err, require(len(values) == n, "a value is missing"))
	}
}
