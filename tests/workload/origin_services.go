package workload

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/readthrough"
	"github.com/ringfort/ringfort/tests/history"
)

// This file has the processes that use the caches of an Origin: their types, their loader and their reads.

const (
	// longTTL is the TTL of most rows, so that no expiration hides a stale value.
	longTTL = 24 * time.Hour
	// briefTTL is the longest TTL of the others, which are refreshed, expire and are served stale.
	briefTTL          = 4 * time.Second
	originLoadTimeout = 2 * time.Second
	// settledRows is how many of the latest rows are read after the faults.
	settledRows = 30
)

var errOrigin = errors.New("the origin has failed")

// oldRow and newRow are a row in two deployments. Each decodes the JSON of the other as version 0.
type (
	oldRow struct {
		ID      rowID
		Version int64
	}
	newRow struct {
		ID       rowID
		Revision int64
	}
)

// rowValue is what both types contain.
type rowValue struct {
	id      rowID
	version int64
}

func (r oldRow) value() rowValue { return rowValue{r.ID, r.Version} }
func (r newRow) value() rowValue { return rowValue{r.ID, r.Revision} }

func makeOldRow(v rowValue) oldRow { return oldRow{v.id, v.version} }
func makeNewRow(v rowValue) newRow { return newRow{v.id, v.version} }

// rowCache is a cache of either type.
type rowCache interface {
	Change(ctx context.Context, ids []rowID, change func(context.Context) error) error
	Invalidate(ctx context.Context, ids ...rowID) error
	InvalidateAll(ctx context.Context) error
	Warm(ctx context.Context, ids []rowID) error
	Stats() readthrough.Stats
	Close()

	// get uses Get for one row and GetMany for several, and leaves out the absent ones.
	get(ctx context.Context, ids []rowID) (map[rowID]rowValue, error)
	changeAndStore(ctx context.Context, id rowID, change func(context.Context) (rowValue, error)) error
}

type rowType interface{ value() rowValue }

type typedCache[V rowType] struct {
	*readthrough.CacheOf[rowID, V]
	makeRow func(rowValue) V
}

func (c typedCache[V]) get(ctx context.Context, ids []rowID) (map[rowID]rowValue, error) {
	values := make(map[rowID]rowValue)
	if len(ids) > 1 {
		rows, err := c.GetMany(ctx, ids)
		for id, r := range rows {
			values[id] = r.value()
		}
		return values, err
	}
	r, err := c.Get(ctx, ids[0])
	if errors.Is(err, readthrough.ErrNotFound) {
		return values, nil
	}
	if err == nil {
		values[ids[0]] = r.value()
	}
	return values, err
}

func (c typedCache[V]) changeAndStore(ctx context.Context, id rowID, change func(context.Context) (rowValue, error)) error {
	_, err := c.ChangeAndStore(ctx, id, func(ctx context.Context) (V, error) {
		value, err := change(ctx)
		return c.makeRow(value), err
	})
	return err
}

// cacheOptions are what differs between the processes.
type cacheOptions struct {
	refreshes, fallsBack, servesStale, shared bool
	forgetsAbsence                            bool
	maxStale                                  time.Duration
}

func holderOptions(i int) cacheOptions {
	options := cacheOptions{refreshes: i%2 == 1, fallsBack: i%3 == 0, servesStale: i%4 != 1, shared: i%3 != 1, forgetsAbsence: i%3 == 2}
	if i == 4 {
		options.maxStale = 200 * time.Millisecond
	}
	return options
}

// service is a process with a cache, which a deployment replaces.
type service struct {
	Holder
	origin  *Origin
	world   *World
	options cacheOptions
	current atomic.Pointer[deployment]
}

type deployment struct {
	rowCache
	isNew bool
}

// deploy replaces the cache, and reports whether the new one could be made.
func (s *service) deploy(isNew bool) bool {
	d := &deployment{isNew: isNew}
	var err error
	if isNew {
		d.rowCache, err = newTypedCache(s, d, makeNewRow)
	} else {
		d.rowCache, err = newTypedCache(s, d, makeOldRow)
	}
	if err != nil {
		s.origin.fail(refusedConfig, "", "%v", err)
		return false
	}
	if previous := s.current.Swap(d); previous != nil {
		s.retire(previous)
	}
	return true
}

func (s *service) close() { s.retire(s.current.Load()) }

func (s *service) retire(d *deployment) {
	d.Close()
	stats := d.Stats()
	s.origin.count(originHits, int(stats.MemoryHits))
	s.origin.count(originStale, int(stats.Stale))
	s.origin.count(originMismatches, int(stats.Mismatches))
}

func newTypedCache[V rowType](s *service, d *deployment, makeRow func(rowValue) V) (rowCache, error) {
	cfg := readthrough.ConfigOf[rowID, V]{
		Prefix: rowPrefix, TTL: longTTL, NotFoundTTL: longTTL, InDoubtTTL: s.origin.InDoubtTTL, Shared: s.options.shared,
		MaxStale: s.options.maxStale, LoadTimeout: originLoadTimeout, FailurePause: 200 * time.Millisecond,
		LoadIfUnavailable: s.options.fallsBack, ClusterTimeout: s.world.Timeout / 2, Logger: slog.New(slog.DiscardHandler),
		TTLOf: func(_ rowID, r V) time.Duration { return s.ttlOf(r.value()) },
		LoadMany: func(ctx context.Context, ids []rowID) (map[rowID]V, error) {
			values, err := s.load(ctx, d, ids)
			rows := make(map[rowID]V)
			for _, v := range values {
				rows[v.id] = makeRow(v)
			}
			return rows, err
		},
	}
	if s.options.forgetsAbsence {
		cfg.NotFoundTTL = 0
	}
	if s.options.refreshes {
		cfg.RefreshBefore = briefTTL / 2
	}
	if s.options.servesStale {
		cfg.StaleIfError = 2 * briefTTL
		cfg.Jitter = 0.2
	}
	cache, err := readthrough.NewOf(s.Client, cfg)
	return typedCache[V]{cache, makeRow}, err
}

func (s *service) ttlOf(v rowValue) time.Duration {
	switch {
	case v.id >= hotRows && v.id%8 != 0:
		return longTTL
	case s.options.servesStale && v.version%3 != 0: // so that many expire before they are invalidated
		return time.Duration(v.version%3) * briefTTL / 20
	}
	return briefTTL
}

// load reads its rows first, so that a write can overtake it. Row 1 needs row 0.
func (s *service) load(ctx context.Context, d *deployment, ids []rowID) (values []rowValue, err error) {
	o, k := s.origin, s.world.newWorker(ctx.Done())
	states := make([]rowState, len(ids))
	for i, id := range ids {
		states[i], _ = o.db.get(id)
	}
	o.count(originLoads, 1)
	took := Span{0, 300 * time.Millisecond}
	switch k.rng.IntN(40) {
	case 0:
		took = Span{time.Hour, time.Hour}
	case 1, 2, 3: // can outlast a short InDoubtTTL
		took = Span{originLoadTimeout / 2, originLoadTimeout}
	}
	if !k.restFor(took) || !k.awaitRunning(s.Holder) {
		return nil, ctx.Err()
	}
	if k.rng.IntN(6) == 0 {
		return nil, errOrigin
	}
	for i, id := range ids {
		o.countIf(o.db.floorAt(id, k.Now()).version > states[i].version, originOvertaken)
		if !states[i].absent {
			values = append(values, rowValue{id, states[i].version})
		}
	}
	if slices.Contains(ids, 1) {
		return values, s.readIn(ctx, k, d, []rowID{0})
	}
	return values, nil
}

// read often gives up early, so that the worker's next read joins a load that began long before it.
func (s *service) read(k *worker, ids ...rowID) {
	timeout := k.timeout
	if k.rng.IntN(2) == 0 {
		timeout /= 6
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	_ = s.readIn(ctx, k, s.current.Load(), ids) // faults make reads fail
}

// readIn reads rows, and checks each against the floor that it had when the read began.
func (s *service) readIn(ctx context.Context, k *worker, d *deployment, ids []rowID) error {
	o, began := s.origin, k.Now()
	allowance := s.options.maxStale * 5 / 4 // the clocks that measure it may be slow
	floors := make([]floor, len(ids))
	for i, id := range ids {
		floors[i] = o.db.floorAt(id, began-allowance)
	}
	values, err := d.get(ctx, ids)
	if errors.Is(err, readthrough.ErrCycle) {
		o.fail(falseCycle, ids[0].key(), "no row needs itself: %v", err)
	}
	if errors.Is(err, readthrough.ErrBadEntry) {
		o.fail(misreadEntry, ids[0].key(), "%v", err)
	}
	for i, id := range ids {
		op := history.Op{Kind: history.Get, Client: k.id, Key: id.key(), Call: began}
		value, found := values[id]
		if !found && err != nil {
			k.finish(&op, err)
			continue
		}
		state, lastAbsent := o.db.get(id)
		op.Value = fmt.Sprint("version ", value.version)
		if !found {
			value = rowValue{id, lastAbsent} // the latest that it can have been
			op.Value = "absent"
		}
		k.finish(&op, nil)
		switch f := floors[i]; {
		case found && (value.id != id || value.version == 0):
			o.fail(misreadEntry, op.Key, "a read at %v returned %+v", began, value)
		case value.version > state.version:
			o.fail(inventedValue, op.Key, "a read at %v returned %s", began, op.Value)
		case value.version < f.version:
			o.fail(f.breach, op.Key, "a read from %v to %v returned %s, but version %d was due from %v; the reader has %+v",
				began, op.Return, op.Value, f.version, f.from, s.options)
		}
		o.count(originReads, 1)
		o.countIf(floors[i].breach == staleTooLong, originTimedReads)
		o.countIf(s.options.shared, originSharedReads)
		o.countIf(d.isNew, originNewReads)
	}
	return err
}

// settle reads until only the cluster can be the cause of a failure.
func (s *service) settle(ctx context.Context) error {
	k, size := s.world.newWorker(ctx.Done()), s.origin.db.size()
	var latest []rowID
	for id := max(hotRows, size-settledRows); id < size; id++ {
		latest = append(latest, id)
	}
	for _, ids := range [][]rowID{{0}, {1}, {2}, latest} {
		for len(ids) > 0 {
			err := s.readIn(ctx, k, s.current.Load(), ids)
			if err == nil {
				break
			}
			passing := errors.Is(err, errOrigin) || errors.Is(err, readthrough.ErrLoadTimeout) || errors.Is(err, client.ErrTimeout)
			if !passing || !k.restFor(retryThink) {
				return err
			}
		}
	}
	return nil
}
