package stalls

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/lock"
	"github.com/ringfort/ringfort/client/mirror"
	"github.com/ringfort/ringfort/client/readthrough"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cli"
	"github.com/ringfort/ringfort/internal/clock"
)

const (
	// cacheLease is how long a new leader delays the writes under a leased prefix.
	cacheLease = 1200 * time.Millisecond
	// connecting is how long a new client waits for the victim, as an endpoint and then as a replica.
	connecting = 100 * time.Millisecond
)

var clientRows = []row{
	{name: "get", prepare: get()},
	{name: "get from a follower", prepare: get(client.FromFollower())},
	{name: "get from the nearest", prepare: get(client.Nearest())},
	// It needs a second round trip unless another row has recently made its replica confirm the leader.
	{name: "get, bounded staleness", prepare: get(client.BoundedStale(200 * time.Millisecond)), rarely: 2 * roundTrip},
	{name: "get, any", prepare: get(client.Any())},
	{name: "get in a session", prepare: sessionGet},
	{name: "cached get", prepare: cachedGet},
	{name: "leased get", prepare: leasedGet},
	{name: "put under a lease", prepare: leasedPut, lease: cacheLease},
	{name: "read-through", prepare: readThrough},
	{name: "put", prepare: using(put)},
	{name: "transaction, home fails", prepare: using(func(ctx context.Context, c *cluster, kv *client.Client, name string) error {
		return commit(ctx, kv, name+c.led, name+"b"+c.above)
	})},
	{name: "transaction, participant fails", prepare: using(func(ctx context.Context, c *cluster, kv *client.Client, name string) error {
		return commit(ctx, kv, name+c.below, name+"b"+c.led)
	})},
	{name: "update with a scan", prepare: using(updateWithScan)},
	{name: "view with a scan", prepare: using(func(ctx context.Context, _ *cluster, kv *client.Client, name string) error {
		return kv.View(ctx, func(tx *client.Tx) error { return scanIn(tx, name) })
	})},
	{name: "scan", prepare: scan()},
	{name: "scan, consistent", prepare: scan(client.Consistent())},
	{name: "scan, parallel", prepare: scan(client.Parallel())},
	{name: "scan by slot", prepare: scan(client.BySlot())},
	{name: "watch", prepare: watch},
	{name: "new watch", prepare: using(newWatch)},
	{name: "mirror", prepare: mirrored},
	{name: "lock", prepare: using(func(ctx context.Context, c *cluster, kv *client.Client, name string) error {
		return lock.Do(ctx, kv, name+c.led, func(context.Context, *lock.Lease) error { return nil })
	})},
	{name: "ephemeral key", prepare: using(func(ctx context.Context, c *cluster, kv *client.Client, name string) error {
		_, err := kv.Register(ctx, name+c.led, nil, client.MinEphemeralTTL)
		return err
	})},
	{name: "open", prepare: opening(), overhead: connecting},
	{name: "open and block", prepare: opening(client.WithBlock()), overhead: connecting},
	{name: "kvctl", prepare: kvctl, overhead: connecting},
}

func using(do func(context.Context, *cluster, *client.Client, string) error) func(*cluster, string) call {
	return func(c *cluster, _ string) call {
		kv := c.open()
		return func(ctx context.Context, name string) error { return do(ctx, c, kv, name) }
	}
}

func put(ctx context.Context, c *cluster, kv *client.Client, name string) error {
	_, err := kv.Put(ctx, name+c.led, nil)
	return err
}

// reading also reads shards that the victim follows, since reads may choose it there.
func reading(c *cluster, kv *client.Client, prefix string, opts ...client.ReadOption) call {
	return func(ctx context.Context, _ string) error {
		_, err := kv.GetMany(ctx, []string{prefix + c.below, prefix + c.led, prefix + c.above}, opts...)
		return err
	}
}

func get(opts ...client.ReadOption) func(*cluster, string) call {
	return func(c *cluster, prefix string) call { return reading(c, c.open(), prefix, opts...) }
}

func sessionGet(c *cluster, _ string) call {
	kv, session := c.open(), client.NewSession()
	return func(ctx context.Context, name string) error {
		if _, err := kv.Put(ctx, name+c.led, nil, client.WithSession(session)); err != nil {
			return err
		}
		_, err := kv.Get(ctx, name+c.led, client.InSession(session))
		return err
	}
}

func cachedGet(c *cluster, prefix string) call {
	return reading(c, c.open(client.WithCache(1<<20)), prefix)
}

const leasedPrefix = "leased/"

func leasedGet(c *cluster, prefix string) call {
	return reading(c, c.open(client.WithCache(1<<20), client.WithLeases(leasedPrefix)), leasedPrefix+prefix)
}

func leasedPut(c *cluster, prefix string) call {
	read, writer := leasedGet(c, prefix), c.open()
	return func(ctx context.Context, name string) error {
		if err := put(ctx, c, writer, leasedPrefix+prefix); err != nil {
			return err
		}
		return read(ctx, name)
	}
}

func readThrough(c *cluster, prefix string) call {
	cache, err := readthrough.New(c.open(), readthrough.Config[string]{
		Prefix: prefix, TTL: time.Hour, Load: func(_ context.Context, key string) (string, error) { return key, nil },
	})
	c.must(err)
	c.t.Cleanup(cache.Close)
	return func(ctx context.Context, name string) error {
		_, err := cache.Get(ctx, name+c.led)
		return err
	}
}

func commit(ctx context.Context, kv *client.Client, a, b string) error {
	_, err := kv.Txn().Then(client.OpPut(a, nil), client.OpPut(b, nil)).Commit(ctx, client.CrossSlot())
	return err
}

func scanIn(tx *client.Tx, prefix string) error {
	for _, err := range tx.Scan(client.Prefix(prefix)) {
		if err != nil {
			return err
		}
	}
	return nil
}

func updateWithScan(ctx context.Context, c *cluster, kv *client.Client, name string) error {
	return kv.Update(ctx, func(tx *client.Tx) error {
		tx.Put(name+c.below, nil)
		return scanIn(tx, name)
	})
}

func scan(opts ...client.ScanOption) func(*cluster, string) call {
	return func(c *cluster, prefix string) call {
		kv := c.open()
		c.must(put(c.t.Context(), c, kv, prefix))
		return func(ctx context.Context, _ string) error {
			found := 0
			for _, err := range kv.Scan(ctx, client.Prefix(prefix), opts...) {
				if err != nil {
					return err
				}
				found++
			}
			if found != 1 {
				return fmt.Errorf("found %d keys instead of one", found)
			}
			return nil
		}
	}
}

// observing returns a call that writes a key with a client of its own, and waits until it is seen.
func observing(c *cluster, seen func(key string) bool) call {
	writer := c.open()
	return func(ctx context.Context, name string) error {
		err := put(ctx, c, writer, name)
		for err == nil && !seen(name+c.led) {
			err = clock.Sleep(ctx, 2*time.Millisecond)
		}
		return err
	}
}

// following runs a loop that reports keys until the test ends.
func following(c *cluster, loop func(ctx context.Context, saw func(key string)) error) call {
	var keys sync.Map
	var running sync.WaitGroup
	c.t.Cleanup(running.Wait)
	running.Go(func() {
		err := loop(c.t.Context(), func(key string) { keys.Store(key, true) })
		if c.t.Context().Err() == nil {
			c.t.Errorf("a watch has ended: %v", err)
		}
	})
	time.Sleep(prompt) // of virtual time, in which it starts
	return observing(c, func(key string) bool {
		_, seen := keys.Load(key)
		return seen
	})
}

func watch(c *cluster, prefix string) call {
	kv := c.open()
	return following(c, func(ctx context.Context, saw func(string)) error {
		for changes, err := range kv.Watch(ctx, client.Prefix(prefix), client.FromNow()) {
			if err != nil {
				return err
			}
			for _, e := range changes.Events {
				saw(e.Key)
			}
		}
		return nil
	})
}

func newWatch(ctx context.Context, c *cluster, kv *client.Client, name string) error {
	for _, err := range kv.Watch(ctx, client.Key(name+c.led), client.FromNow(), client.WithProgress()) {
		return err
	}
	return ctx.Err()
}

func mirrored(c *cluster, prefix string) call {
	m := mirror.New(c.open(), client.Prefix(prefix))
	c.t.Cleanup(m.Close)
	c.must(m.Wait(c.t.Context()))
	return observing(c, func(key string) bool {
		_, seen := m.Get(key)
		return seen
	})
}

func opening(opts ...client.Option) func(*cluster, string) call {
	return func(c *cluster, _ string) call {
		return func(ctx context.Context, name string) error {
			kv, err := c.tryOpen(opts...)
			if err != nil {
				return err
			}
			defer kv.Close()
			return put(ctx, c, kv, name)
		}
	}
}

func kvctl(c *cluster, _ string) call {
	env := map[string]string{"HOME": c.t.TempDir()}
	return func(ctx context.Context, name string) error {
		var out bytes.Buffer
		code := cli.Run(ctx, cli.System{
			Args:  []string{"put", name + c.led, "v", "--endpoints", c.endpoints()},
			Stdin: strings.NewReader(""), Stdout: &out, Stderr: &out, Dial: c.Dial, Getenv: func(name string) string { return env[name] },
		})
		if code != 0 {
			return fmt.Errorf("exit code %d: %s", code, &out)
		}
		return nil
	}
}
