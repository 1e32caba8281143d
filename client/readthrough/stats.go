package readthrough

import (
	"sync/atomic"

	"github.com/ringfort/ringfort/client/internal/readcache"
)

// Stats counts the work of a cache. Each key that is read counts as one hit or one miss. Package kvotel
// exports these totals to OpenTelemetry.
type Stats struct {
	MemoryHits  uint64 // keys that the client's memory has answered
	ClusterHits uint64 // keys that the cluster has answered
	Misses      uint64 // keys that neither could answer
	Mismatches  uint64 // keys that were stored only for another type or Version, or that did not decode

	Loads      uint64 // calls of the loader, including refreshes
	LoadErrors uint64 // loads that failed or timed out, other than with ErrNotFound
	Discarded  uint64 // results that were not stored, because their key was invalidated or their claim had expired
	Fallbacks  uint64 // loads because the cluster was unavailable
	Stale      uint64 // expired values that were returned because of StaleIfError

	Changes uint64 // calls of the function of a change
	InDoubt uint64 // those of them that have left their keys in doubt
}

type counters struct {
	memoryHits                                     readcache.Counter
	clusterHits, misses, mismatches                atomic.Uint64
	loads, loadErrors, discarded, fallbacks, stale atomic.Uint64
	changes, inDoubt                               atomic.Uint64
}

// Stats returns the totals since the cache was created.
func (c *CacheOf[K, V]) Stats() Stats {
	n := &c.counters
	return Stats{
		MemoryHits: n.memoryHits.Load(), ClusterHits: n.clusterHits.Load(), Misses: n.misses.Load(), Mismatches: n.mismatches.Load(),
		Loads: n.loads.Load(), LoadErrors: n.loadErrors.Load(), Discarded: n.discarded.Load(),
		Fallbacks: n.fallbacks.Load(), Stale: n.stale.Load(), Changes: n.changes.Load(), InDoubt: n.inDoubt.Load(),
	}
}
