package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
)

// The requests in this file work through several interfaces.

func (c caller) key() string {
	_, i := c.ops.Next()
	return key(i)
}

// neighbors draws n keys that follow each other, and so are distinct. n must divide the number of keys.
func (c caller) neighbors(n int) []string {
	_, i := c.ops.Next()
	keys := make([]string, n)
	for k := range keys {
		keys[k] = key(i - i%n + k)
	}
	return keys
}

func getUnder(prefix string) operation {
	return func(ctx context.Context, c caller) error { return c.store.get(ctx, prefix+c.key()) }
}

func putUnder(prefix string) operation {
	return func(ctx context.Context, c caller) error {
		return c.store.put(ctx, prefix+c.key(), c.values.Fill(c.value))
	}
}

func getKeys(n int) operation {
	return func(ctx context.Context, c caller) error {
		values, err := c.store.(manyGetter).getMany(ctx, c.neighbors(n))
		return cmp.Or(err, require(len(values) == n, "a value is missing"))
	}
}

func putKeys(n int) operation {
	return func(ctx context.Context, c caller) error { return c.store.putMany(ctx, c.neighbors(n), c.newValues(n)) }
}

func (c caller) newValues(n int) [][]byte {
	values := make([][]byte, n)
	for i := range values {
		values[i] = c.values.Fill(make([]byte, len(c.value)))
	}
	return values
}

// thousand draws a prefix that has 1,000 keys, and returns it with the number of its first key.
func (c caller) thousand() (prefix string, first int) {
	_, i := c.ops.Next()
	k := key(i)
	return k[:len(k)-3], i - i%1000
}

func listRandomThousand(ctx context.Context, c caller) error {
	prefix, first := c.thousand()
	return expectListing(ctx, c.store, prefix, 0, first, 1000)
}

func listFirstPage(ctx context.Context, c caller) error {
	return expectListing(ctx, c.store, "bench/", 100, 0, 100)
}

// counter is a store that counts the keys of a prefix linearizably.
type counter interface {
	count(ctx context.Context, prefix string) (int, error)
}

func countRandomThousand(ctx context.Context, c caller) error {
	prefix, _ := c.thousand()
	n, err := c.store.(counter).count(ctx, prefix)
	if err == nil && n != 1000 {
		return fmt.Errorf("counted %d keys of %s instead of 1000", n, prefix)
	}
	return err
}

type deleter interface {
	delete(ctx context.Context, key string) error
}

// putAndDelete times both, because deleting a missing key is less work.
func putAndDelete(ctx context.Context, c caller) error {
	k := "deleted/" + c.key()
	if err := c.store.put(ctx, k, c.values.Fill(c.value)); err != nil {
		return err
	}
	return c.store.(deleter).delete(ctx, k)
}

// startWatch waits until a watch is established, and ends it.
func startWatch(ctx context.Context, c caller) error {
	s := c.store
	if w, ok := s.(*watchingStore); ok {
		s = w.store
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	established := false
	err := s.(watcher).watch(ctx, "quiet/"+c.key(), func() {
		established = true
		cancel()
	}, func([]byte) {})
	if established {
		return nil
	}
	return errors.Join(errors.New("the watch has ended"), err)
}
