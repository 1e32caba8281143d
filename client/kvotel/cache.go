package kvotel

import (
	"context"
	"errors"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/ringfort/ringfort/client/readthrough"
)

// cacheCounters lists the series of a read-through cache. Dashboards rely on the names.
var cacheCounters = []struct {
	name, unit, description string
	result                  string // the attribute ringfort.cache.result, if any
	of                      func(readthrough.Stats) uint64
}{
	{"reads", "{key}", readsDescription, "memory_hit", func(s readthrough.Stats) uint64 { return s.MemoryHits }},
	{"reads", "{key}", readsDescription, "cluster_hit", func(s readthrough.Stats) uint64 { return s.ClusterHits }},
	{"reads", "{key}", readsDescription, "miss", func(s readthrough.Stats) uint64 { return s.Misses }},
	{"mismatches", "{key}", "Keys that were stored only for another type or version.", "", func(s readthrough.Stats) uint64 { return s.Mismatches }},
	{"loads", "{call}", "Calls of the loader.", "", func(s readthrough.Stats) uint64 { return s.Loads }},
	{"load_errors", "{call}", "Calls of the loader that failed or timed out.", "", func(s readthrough.Stats) uint64 { return s.LoadErrors }},
	{"discarded", "{key}", "Loaded values that an invalidation overtook.", "", func(s readthrough.Stats) uint64 { return s.Discarded }},
	{"fallbacks", "{call}", "Loads because the cluster was unavailable.", "", func(s readthrough.Stats) uint64 { return s.Fallbacks }},
	{"stale", "{key}", "Expired values that were returned.", "", func(s readthrough.Stats) uint64 { return s.Stale }},
	{"changes", "{call}", "Changes of the origin.", "", func(s readthrough.Stats) uint64 { return s.Changes }},
	{"changes_in_doubt", "{call}", "Changes that may still commit.", "", func(s readthrough.Stats) uint64 { return s.InDoubt }},
}

const readsDescription = "Keys that were read, by where their answer came from."

// ObserveCache exports the [readthrough.Stats] of a cache as the counters ringfort.cache.reads, mismatches,
// loads, load_errors, discarded, fallbacks, stale, changes and changes_in_doubt. Each has the attribute
// ringfort.cache.name, and reads has ringfort.cache.result, which is "memory_hit", "cluster_hit" or "miss".
// The totals are read when metrics are collected. Unregister the result when you close the cache.
func ObserveCache[K comparable, V any](metrics metric.MeterProvider, name string, cache *readthrough.CacheOf[K, V]) (metric.Registration, error) {
	meter := metrics.Meter(scope)
	var counters []metric.Int64ObservableCounter
	var instruments []metric.Observable
	var errs []error
	for _, c := range cacheCounters {
		counter, err := meter.Int64ObservableCounter("ringfort.cache."+c.name, metric.WithUnit(c.unit), metric.WithDescription(c.description))
		counters = append(counters, counter)
		instruments = append(instruments, counter)
		errs = append(errs, err)
	}
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	return meter.RegisterCallback(func(_ context.Context, o metric.Observer) error {
		stats := cache.Stats()
		for i, c := range cacheCounters {
			attributes := []attribute.KeyValue{attribute.String("ringfort.cache.name", name)}
			if c.result != "" {
				attributes = append(attributes, attribute.String("ringfort.cache.result", c.result))
			}
			o.ObserveInt64(counters[i], int64(c.of(stats)), metric.WithAttributes(attributes...))
		}
		return nil
	}, instruments...)
}
