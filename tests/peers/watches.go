package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/ringfort/ringfort/client"
)

const (
	// openingAtOnce bounds the connections and watches that are being established.
	openingAtOnce = 100
	fanoutKey     = "fanout/key"
)

// watcher is a store that watches a prefix from now on. It calls ready once the watch is
// established and then changed with every new value, until ctx ends or the watch fails.
type watcher interface {
	watch(ctx context.Context, prefix string, ready func(), changed func(value []byte)) error
}

// audience is a set of watches that stay open during a measurement.
type audience struct {
	watches, clients int
	prefix           func(watch int) string
	changed          func(value []byte)
}

// during wraps a measurement, which fails if one of the watches does.
func (a audience) during(measure measurer) measurer {
	return func(ctx context.Context, c *contender, j job) (result, error) {
		var stores []store
		for range min(a.clients, a.watches) {
			s, err := c.system.connect(ctx)
			if err != nil {
				return result{}, fmt.Errorf("connect a watcher: %w", err)
			}
			defer s.close()
			stores = append(stores, s)
		}
		var running sync.WaitGroup
		defer running.Wait()
		ctx, cancel := context.WithCancelCause(ctx)
		defer cancel(nil)
		if err := each(ctx, openingAtOnce, func(_ context.Context, first int) error {
			for i := first; i < a.watches && ctx.Err() == nil; i += openingAtOnce {
				ready := make(chan struct{})
				running.Go(func() {
					err := stores[i%len(stores)].(watcher).watch(ctx, a.prefix(i), sync.OnceFunc(func() { close(ready) }), a.changed)
					cancel(errors.Join(fmt.Errorf("watch %d has ended", i), err))
				})
				select {
				case <-ready:
				case <-ctx.Done():
				}
			}
			return nil
		}); err != nil {
			return result{}, err
		}
		r, err := measure(ctx, c, j)
		return r, errors.Join(context.Cause(ctx), err)
	}
}

// fanout follows changes to their watchers. A value begins with the ID of its change.
type fanout struct {
	watchers int64
	lastID   atomic.Uint64
	pending  sync.Map // *delivery by ID
}

type delivery struct {
	received atomic.Int64
	done     chan struct{}
}

func (f *fanout) change(ctx context.Context, c caller) error { return f.changeKey(ctx, c, fanoutKey) }

// changeKey writes a key and waits until every watcher has the new value.
func (f *fanout) changeKey(ctx context.Context, c caller, key string) error {
	id, d := f.lastID.Add(1), &delivery{done: make(chan struct{})}
	f.pending.Store(id, d)
	defer f.pending.Delete(id)
	binary.BigEndian.PutUint64(c.values.Fill(c.value), id)
	if err := c.store.put(ctx, key, c.value); err != nil {
		return err
	}
	select {
	case <-d.done:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%d of %d watchers received a change: %w", d.received.Load(), f.watchers, context.Cause(ctx))
	}
}

func (f *fanout) received(value []byte) {
	if found, ok := f.pending.Load(binary.BigEndian.Uint64(value)); ok {
		if d := found.(*delivery); d.received.Add(1) == f.watchers {
			close(d.done)
		}
	}
}

func (s ringfortStore) watch(ctx context.Context, prefix string, ready func(), changed func([]byte)) error {
	for ch, err := range s.c.Watch(ctx, client.Prefix(prefix)) {
		if err != nil {
			return err
		}
		ready()
		for _, e := range ch.Events {
			changed(e.Value)
		}
	}
	return nil
}

func (s etcdStore) watch(ctx context.Context, prefix string, ready func(), changed func([]byte)) error {
	for r := range s.c.Watch(ctx, prefix, clientv3.WithPrefix(), clientv3.WithCreatedNotify()) {
		if err := r.Err(); err != nil {
			return err
		}
		ready()
		for _, e := range r.Events {
			changed(e.Kv.Value)
		}
	}
	return nil
}
