package consumer

import (
	"context"
	"fmt"
	"hash/crc32"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/shardmap"
)

// Consumer watches all keys and keeps what it has received. It is not safe for concurrent use.
type Consumer struct {
	Received Log

	first, latest client.Token
}

// From returns a consumer of the changes after a token.
func From(t client.Token) *Consumer { return &Consumer{Received: make(Log), first: t, latest: t} }

// Now returns a token that follows all acknowledged writes.
func Now(ctx context.Context, kv *client.Client) (client.Token, error) {
	for ch, err := range kv.Watch(ctx, client.All(), client.AnyType()) {
		if err != nil || !ch.Token.IsZero() {
			return ch.Token, err
		}
	}
	return client.Token{}, ctx.Err()
}

// Follow receives changes until the watch fails or ctx is done.
func (c *Consumer) Follow(ctx context.Context, kv *client.Client, opts ...client.WatchOption) error {
	return c.watch(ctx, kv, opts, func() bool { return false })
}

// CatchUp receives the changes of all acknowledged writes.
func (c *Consumer) CatchUp(ctx context.Context, kv *client.Client, opts ...client.WatchOption) error {
	end, err := Now(ctx, kv)
	if err != nil {
		return err
	}
	return c.Reach(ctx, kv, end, opts...)
}

// Reach receives at least the changes up to a token.
func (c *Consumer) Reach(ctx context.Context, kv *client.Client, end client.Token, opts ...client.WatchOption) error {
	if reached(c.latest, end) {
		return nil
	}
	return c.watch(ctx, kv, opts, func() bool { return reached(c.latest, end) })
}

func (c *Consumer) watch(ctx context.Context, kv *client.Client, opts []client.WatchOption, done func() bool) error {
	opts = append([]client.WatchOption{client.From(c.latest), client.WithProgress(), client.AnyType()}, opts...)
	for ch, err := range kv.Watch(ctx, client.All(), opts...) {
		for _, e := range ch.Events {
			c.Received.Add(e.Key, Change{ch.Version, e.Type, crc32.ChecksumIEEE(e.Value)})
		}
		if !ch.Token.IsZero() {
			c.latest = ch.Token
		}
		if err != nil || done() {
			return err
		}
	}
	return ctx.Err()
}

// Check returns an error if the consumer has received a change twice or out of order, or has passed
// one of the given changes without receiving it.
func (c *Consumer) Check(happened Log) error {
	for key, changes := range c.Received {
		previous := versionOf(c.first, key)
		for _, change := range changes {
			if change.Version <= previous {
				return fmt.Errorf("key %q: %+v arrived after version %d", key, change, previous)
			}
			previous = change.Version
		}
	}
	for key, changes := range happened {
		after, upTo := versionOf(c.first, key), versionOf(c.latest, key)
		for _, change := range changes {
			passed := after < change.Version && change.Version <= upTo
			if passed && !c.Received.has(key, change) {
				return fmt.Errorf("key %q: a watch from version %d to %d did not deliver %+v", key, after, upTo, change)
			}
		}
	}
	return nil
}

func versionOf(t client.Token, key string) uint64 {
	slot := shardmap.SlotOf([]byte(key))
	for slots, version := range t.Versions() {
		if slots.Contains(slot) {
			return version
		}
	}
	return 0
}

func reached(t, end client.Token) bool {
	for slots, version := range t.Versions() {
		for endSlots, endVersion := range end.Versions() {
			if slots.Overlaps(endSlots) && version < endVersion {
				return false
			}
		}
	}
	return true
}
