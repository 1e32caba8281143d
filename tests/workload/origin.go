package workload

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/readthrough"
)

// ReadThrough is the name of the workload [Origin].
const ReadThrough = "read-through"

// What an Origin counts.
const (
	OriginReads         = "reads"
	OriginHits          = "lease hits"
	OriginStale         = "stale values"
	OriginLoads         = "loads"
	OriginInvalidations = "invalidations"
	OriginOvertaken     = "loads overtaken by an invalidation"
	OriginExpirations   = "expirations of leased keys"
)

const (
	originTTL        = 4 * time.Second
	readersPerHolder = 2
)

var originThink = Span{10 * time.Millisecond, 60 * time.Millisecond}

var errOrigin = errors.New("the origin has failed")

type originRow struct{ value, invalidated atomic.Int64 }

// Origin has the holders read counters through package readthrough, while writers raise and invalidate
// them. The counters only rise, so it checks each read at once and needs no history. The zero value is ready.
type Origin struct {
	rows    [3]originRow
	expired atomic.Int64 // how many of the expiring keys were seen to be gone
	caches  []*readthrough.Cache[int64]

	mu        sync.Mutex
	counts    map[string]int
	violation error // the first
}

// Work implements Workload.
func (o *Origin) Work(w *World, stop <-chan struct{}) {
	o.counts = make(map[string]int)
	var all sync.WaitGroup
	defer all.Wait()
	for i, h := range w.Holders {
		cache, err := o.newCache(w, h, i)
		if err != nil {
			o.fail(err)
			return
		}
		o.caches = append(o.caches, cache)
		for range readersPerHolder {
			k := w.newWorker(stop)
			all.Go(func() { o.keepReading(k, h, cache) })
		}
	}
	for row := range o.rows {
		k := w.newWorker(stop)
		all.Go(func() { o.keepChanging(k, row) })
	}
	o.keepExpiring(w.newWorker(stop))
}

// newCache gives the holders different options for the same keys.
func (o *Origin) newCache(w *World, h Holder, i int) (cache *readthrough.Cache[int64], err error) {
	cfg := readthrough.Config[int64]{
		Prefix: cachePrefix + "origin/", TTL: originTTL, NotFoundTTL: originTTL, RefreshBefore: time.Duration(i%2) * originTTL / 2,
		LoadTimeout: time.Second, LoadIfUnavailable: i%3 == 0, ClusterTimeout: w.Timeout / 2, Logger: slog.New(slog.DiscardHandler),
		LoadMany: func(ctx context.Context, keys []string) (map[string]int64, error) {
			return o.load(ctx, w.newWorker(ctx.Done()), h, cache, keys)
		},
	}
	if i%4 != 1 {
		cfg.StaleIfError, cfg.Jitter = 2*originTTL, 0.2
		cfg.TTLOf = func(_ string, value int64) time.Duration { // so that many expire before they are invalidated
			return time.Duration(value%3) * originTTL / 20
		}
	}
	cache, err = readthrough.New(h.Client, cfg)
	return cache, err
}

// load reads its rows first, so that an invalidation can overtake it. Every fifth value is an absent row,
// and row 1 needs row 0.
func (o *Origin) load(ctx context.Context, k *worker, h Holder, cache *readthrough.Cache[int64], keys []string) (map[string]int64, error) {
	values := make(map[string]int64)
	for _, key := range keys {
		values[key] = o.row(key).value.Load()
	}
	o.count(OriginLoads)
	took := Span{0, 300 * time.Millisecond}
	if k.rng.IntN(30) == 0 {
		took.Least, took.Most = time.Hour, time.Hour
	}
	if !k.restFor(took) || !k.awaitRunning(h) {
		return nil, ctx.Err()
	}
	if k.rng.IntN(4) == 0 {
		return nil, errOrigin
	}
	for key, value := range values {
		if o.row(key).invalidated.Load() > value {
			o.count(OriginOvertaken)
		}
		if value%5 == 0 {
			delete(values, key)
		}
	}
	if slices.Contains(keys, "1") {
		return values, o.read(ctx, cache, 0)
	}
	return values, nil
}

func (o *Origin) row(key string) *originRow {
	i, _ := strconv.Atoi(key)
	return &o.rows[i]
}

func (k *worker) awaitRunning(h Holder) bool {
	select {
	case <-h.Running():
		return true
	case <-k.stop:
		return false
	}
}

func (o *Origin) keepReading(k *worker, h Holder, cache *readthrough.Cache[int64]) {
	for k.restFor(originThink) && k.awaitRunning(h) {
		ctx, cancel := context.WithTimeout(context.Background(), k.timeout)
		if row := k.rng.IntN(len(o.rows) + 2); row < len(o.rows) {
			_ = o.read(ctx, cache, row) // faults make reads fail
		} else if row == len(o.rows) {
			o.readAll(ctx, cache)
		} else {
			o.readExpiring(ctx, h)
		}
		cancel()
	}
}

func (o *Origin) read(ctx context.Context, cache *readthrough.Cache[int64], row int) error {
	least := o.rows[row].invalidated.Load()
	got, err := cache.Get(ctx, strconv.Itoa(row))
	if errors.Is(err, readthrough.ErrNotFound) {
		got, err = o.rows[row].value.Load()/5*5, nil // the latest that it can have been
	}
	if errors.Is(err, readthrough.ErrCycle) {
		o.fail(fmt.Errorf("RT5: no row needs itself: %w", err))
	}
	if err == nil {
		o.check(row, got, least)
	}
	return err
}

func (o *Origin) readAll(ctx context.Context, cache *readthrough.Cache[int64]) {
	var keys []string
	var least []int64
	for row := range o.rows {
		keys, least = append(keys, strconv.Itoa(row)), append(least, o.rows[row].invalidated.Load())
	}
	values, err := cache.GetMany(ctx, keys)
	for row, key := range keys {
		if got, found := values[key]; found {
			o.check(row, got, least[row])
		} else if err == nil {
			o.check(row, o.rows[row].value.Load()/5*5, least[row])
		}
	}
}

func (o *Origin) check(row int, got, least int64) {
	o.count(OriginReads)
	if got < least {
		o.fail(fmt.Errorf("RT3: row %d was read as %d after it was changed to %d and invalidated", row, got, least))
	}
}

// keepChanging changes a row twice in a short time, so that the second change meets the load after the first.
func (o *Origin) keepChanging(k *worker, row int) {
	pauses := [...]Span{{0, time.Duration(1+row) * originTTL / 2}, {0, 300 * time.Millisecond}}
	for i := 0; k.restFor(pauses[i%2]); i++ {
		value := o.rows[row].value.Add(1)
		ctx, cancel := context.WithTimeout(context.Background(), k.timeout)
		err := o.caches[k.rng.IntN(len(o.caches))].Invalidate(ctx, strconv.Itoa(row))
		cancel()
		if err == nil {
			o.rows[row].invalidated.Store(value)
			o.count(OriginInvalidations)
		}
	}
}

func expiringKey(n int64) string { return fmt.Sprint(cachePrefix, "expiring/", n) }

// keepExpiring writes one key after another, and waits until a client without a cache finds it gone.
func (o *Origin) keepExpiring(k *worker) {
	written, id := false, k.client.NewRequestID() // so that a delayed attempt cannot bring the key back
	for k.restFor(originThink) {
		ctx, cancel := context.WithTimeout(context.Background(), k.timeout)
		key := expiringKey(o.expired.Load())
		if !written {
			_, err := k.client.Put(ctx, key, nil, client.WithTTL(originTTL), client.WithRequestID(id))
			written = err == nil
		} else if _, err := k.client.Get(ctx, key); errors.Is(err, client.ErrNotFound) {
			written, id = false, k.client.NewRequestID()
			o.expired.Add(1)
			o.count(OriginExpirations)
		}
		cancel()
	}
}

// readExpiring takes a lease on the current key, and checks the previous one.
func (o *Origin) readExpiring(ctx context.Context, h Holder) {
	n := o.expired.Load()
	results, _ := h.GetMany(ctx, []string{expiringKey(n - 1), expiringKey(n)}, client.Piecewise())
	if gone := results[0]; gone.Err == nil {
		o.fail(fmt.Errorf("CL9: the %v served %s after it had expired", gone.Item.Served.By, gone.Item.Key))
	}
}

// Settle implements Workload. Every process must be able to read every row again.
func (o *Origin) Settle(ctx context.Context, w *World) (failed error) {
	for _, cache := range o.caches {
		for row := range o.rows {
			err := o.read(ctx, cache, row)
			for err != nil && ctx.Err() == nil && (errors.Is(err, errOrigin) || errors.Is(err, readthrough.ErrLoadTimeout) || errors.Is(err, client.ErrTimeout)) {
				err = o.read(ctx, cache, row)
			}
			failed = errors.Join(failed, err)
		}
		cache.Close()
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, h := range w.Holders {
		o.counts[OriginHits] += int(h.Stats().LeaseHits)
	}
	for _, cache := range o.caches {
		o.counts[OriginStale] += int(cache.Stats().Stale)
	}
	return errors.Join(o.violation, failed)
}

// Counts returns what has happened, after Settle.
func (o *Origin) Counts() map[string]int {
	o.mu.Lock()
	defer o.mu.Unlock()
	return maps.Clone(o.counts)
}

func (o *Origin) count(what string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.counts[what]++
}

func (o *Origin) fail(err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.violation == nil {
		o.violation = err
	}
}
