package main

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/redis/go-redis/v9"
)

func (b *collectionBenchmark) queue(ctx context.Context) error {
	const key = collectionTag + "queue"
	cases := []collectionCase{{name: "Redis", on: b.contenders[0], key: key}}
	for _, c := range b.contenders[1:] {
		cases = append(cases, collectionCase{name: c.name + ", leader", on: c, key: key})
		if b.Nodes > 1 {
			cases = append(cases, collectionCase{name: c.name + ", another node", on: c, key: key, forwarded: true})
		}
	}
	return b.compareLists(ctx, cases)
}

func (b *collectionBenchmark) aged(ctx context.Context) error {
	fresh := collectionCase{name: "new list", on: b.lastVariant(), key: collectionTag + "new"}
	old := collectionCase{name: fmt.Sprint("after ", b.Passed, " elements"), on: b.lastVariant(), key: collectionTag + "old"}
	conn, err := old.connect(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	note("passing %d elements through a list", b.Passed)
	// The list is never empty, which would make it a new one. Both commands then work at the end where
	// the tombstones are.
	for n := -smallCollection; n < b.Passed && err == nil; n += smallCollection {
		err = cmp.Or(fill(ctx, conn, "RPUSH", old.key, smallCollection, b.value), b.resize(ctx, conn, old.key, smallCollection))
	}
	if err != nil {
		return err
	}
	return b.compareLists(ctx, []collectionCase{fresh, old})
}

// compareLists measures LPUSH and LPOP, and checks that each request has changed the length.
func (b *collectionBenchmark) compareLists(ctx context.Context, cases []collectionCase) error {
	measure := func(command, argument string, change int) error {
		return b.compare(ctx, command, cases, func(ctx context.Context, c collectionCase, conn *redis.Client, requests int, send func(string) error) error {
			before := smallCollection + max(0, -change*requests)
			if err := b.resize(ctx, conn, c.key, before); err != nil {
				return err
			}
			if err := send(command + " " + c.key + argument); err != nil {
				return err
			}
			after, err := conn.LLen(ctx, c.key).Result()
			return cmp.Or(err, require(int(after) == before+change*requests,
				fmt.Sprintf("%d requests changed the length from %d to %d", requests, before, after)))
		})
	}
	return cmp.Or(measure("LPUSH", " "+strings.Repeat("x", b.ValueSize), 1), measure("LPOP", "", -1))
}

// resize gives a list a length by pushing on the right or popping on the left.
func (b *collectionBenchmark) resize(ctx context.Context, conn *redis.Client, key string, want int) error {
	length, err := conn.LLen(ctx, key).Result()
	for excess := int(length) - want; excess > 0 && err == nil; excess -= smallCollection {
		err = conn.LPopCount(ctx, key, min(excess, smallCollection)).Err()
	}
	if err != nil {
		return err
	}
	return fill(ctx, conn, "RPUSH", key, want-int(length), b.value)
}
