package main

import (
	"cmp"
	"context"
	"fmt"

	"github.com/redis/go-redis/v9"
)

// redisRows are the requests that etcd does not have.
func redisRows() []tableRow {
	const script = `redis.call('SET', KEYS[1], ARGV[1]); return redis.call('STRLEN', KEYS[1])`
	command := func(name string, args func(c caller) []any) tableRow {
		return by(16, name, func(ctx context.Context, c caller) error { return c.store.(redisStore).c.Do(ctx, args(c)...).Err() })
	}
	value := func(c caller) []byte { return c.values.Fill(c.value) }
	number := func(c caller) int {
		_, i := c.ops.Next()
		return i
	}
	return []tableRow{
		by(16, "16 `GET`s in a pipeline", getInPipeline),
		by(16, "16 `SET`s in a pipeline", putKeys(16)),
		command("`SCAN` of 100 keys", func(caller) []any { return []any{"SCAN", 0, "COUNT", 100} }),
		command("`INCR` of one key", func(caller) []any { return []any{"INCR", "counter"} }),
		command("`EVAL` that writes and reads", func(c caller) []any { return []any{"EVAL", script, 1, c.key(), value(c)} }),
		by(16, "`LPUSH` and `RPOP` on one list", pushAndPop),
		command("`HSET`", func(c caller) []any { return []any{"HSET", fmt.Sprint("hash/", number(c)), number(c), value(c)} }).among(100),
		command("`HGETALL` of 100 fields", func(caller) []any { return []any{"HGETALL", "fields"} }).after(filled("HSET", "fields", 100)),
		command("`ZADD` among 10,000 members", func(c caller) []any { return []any{"ZADD", "ranks", number(c), number(c)} }).
			among(cachedKeys).after(filled("ZADD", "ranks", cachedKeys)),
		command("`ZRANGE` of 100 members", func(c caller) []any { return []any{"ZRANGE", "ranks", number(c), "+inf", "BYSCORE", "LIMIT", 0, 100} }).
			among(cachedKeys / 2).after(filled("ZADD", "ranks", cachedKeys)),
		command("`XADD` to one stream", func(c caller) []any { return []any{"XADD", "events", "*", "value", value(c)} }),
		by(16, "`PUBLISH` until a subscriber has it", publishAndReceive).dialing(dialSubscriber),
	}
}

// filled gives a hash or a sorted set n elements, each of which is its number twice.
func filled(command, key string, n int) func(context.Context, store) error {
	return func(ctx context.Context, s store) error {
		return fill(ctx, s.(redisStore).c.(*redis.Client), command, key, n, func(i int) []any { return []any{i, i} })
	}
}

func getInPipeline(ctx context.Context, c caller) error {
	pipeline := c.store.(redisStore).c.Pipeline()
	for _, key := range c.neighbors(16) {
		pipeline.Get(ctx, key)
	}
	_, err := pipeline.Exec(ctx)
	return err
}

func pushAndPop(ctx context.Context, c caller) error {
	db := c.store.(redisStore).c
	if err := db.LPush(ctx, "queue", c.values.Fill(c.value)).Err(); err != nil {
		return err
	}
	return db.RPop(ctx, "queue").Err()
}

// subscriber listens to a channel of its own. In Ringfort, it does so on the node after the publisher's.
type subscriber struct {
	redisStore
	listener store
	channel  string
	messages *redis.PubSub
}

func dialSubscriber(ctx context.Context, s system, number int) (store, error) {
	publisher, err := s.connect(ctx)
	if err != nil {
		return nil, err
	}
	listener, err := s.connect(ctx)
	if err != nil {
		publisher.close()
		return nil, err
	}
	channel := fmt.Sprint("channel/", number)
	sub := subscriber{publisher.(redisStore), listener, channel, listener.(redisStore).c.Subscribe(ctx, channel)}
	if _, err := sub.messages.ReceiveTimeout(ctx, stallTimeout); err != nil {
		sub.close()
		return nil, err
	}
	return sub, nil
}

func (s subscriber) close() {
	_ = s.messages.Close()
	s.listener.close()
	s.redisStore.close()
}

func publishAndReceive(ctx context.Context, c caller) error {
	s := c.store.(subscriber)
	if err := s.c.Publish(ctx, s.channel, c.values.Fill(c.value)).Err(); err != nil {
		return err
	}
	_, err := s.messages.ReceiveTimeout(ctx, stallTimeout)
	return err
}

func (s redisStore) getMany(ctx context.Context, keys []string) (values [][]byte, _ error) {
	found, err := s.c.MGet(ctx, keys...).Result()
	for _, each := range found {
		value, ok := each.(string)
		values, err = append(values, []byte(value)), cmp.Or(err, require(ok, "a key is missing"))
	}
	return values, err
}

func (s redisStore) putBoth(ctx context.Context, x, y string, value []byte) error {
	return s.c.MSet(ctx, x, value, y, value).Err()
}
