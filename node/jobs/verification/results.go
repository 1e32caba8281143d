package verification

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/node/control/catalog"
	"github.com/ringfort/ringfort/node/control/registry"
	"github.com/ringfort/ringfort/node/membership/maps"
	"github.com/ringfort/ringfort/shardmap"
)

// Results is a copy in memory of the results that the system shard stores.
type Results struct {
	maps    *maps.Holder
	catalog func() (catalog.Catalog, bool)
	loading sync.Mutex // keeps an older view from replacing a newer one
	cached  atomic.Pointer[registry.Verified]
}

// NewResults returns an empty copy. local returns this node's replica of the system shard, if any.
func NewResults(holder *maps.Holder, local func() (catalog.Catalog, bool)) *Results {
	return &Results{maps: holder, catalog: local}
}

// Load refreshes the copy in memory.
func (r *Results) Load(scan registry.Scan) error {
	r.loading.Lock()
	defer r.loading.Unlock()
	latest, err := registry.Verifications(scan)
	if err == nil {
		r.cached.Store(&latest)
	}
	return err
}

// recorded returns the copy in memory. Its maps are nil unless this node leads the system shard.
func (r *Results) recorded() registry.Verified {
	cached := r.cached.Load()
	if system, ok := r.catalog(); !ok || !system.Leads() || cached == nil {
		return registry.Verified{}
	}
	return *cached
}

// Latest returns the results by shard, or nil unless this node leads the system shard.
func (r *Results) Latest() map[shardmap.ShardID]*adminv1.Verification {
	return r.recorded().Latest
}

// Divergences lists the current shards whose replicas differ.
func (r *Results) Divergences() (different []*adminv1.Verification) {
	latest := r.Latest()
	for _, rec := range r.maps.Map().Records() {
		if latest[rec.Shard].GetDifferent() {
			different = append(different, latest[rec.Shard])
		}
	}
	return different
}

// verifiable reports whether background verification has anything to compare in a shard. A single
// replica has no other to differ from, but its key index can differ from its data.
func verifiable(shard shardmap.ShardID, replicas int) bool {
	return replicas > 1 || shard != shardmap.SystemShard
}

// OldestAge is the age in seconds of the oldest result of a verifiable shard, or NaN without one.
func (r *Results) OldestAge(now time.Time) float64 {
	var ages []float64
	latest, m := r.Latest(), r.maps.Map()
	for _, rec := range m.Records() {
		if last := latest[rec.Shard]; last != nil && verifiable(rec.Shard, len(rec.Replicas)) {
			ages = append(ages, now.Sub(time.UnixMicro(int64(last.GetUnixUs()))).Seconds())
		}
	}
	if len(ages) == 0 {
		return math.NaN()
	}
	return slices.Max(ages)
}
