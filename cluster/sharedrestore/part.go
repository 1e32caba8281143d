package sharedrestore

import (
	"math"
	"sync/atomic"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/internal/clienthooks"
	"github.com/ringfort/ringfort/shardmap"
)

// Divide returns the ends of parts of about equal size. If there are enough shards, which must be in order,
// each part consists of whole ones.
func Divide(parts int, shards []shardmap.Arc) (ends []uint32) {
	for i := 1; i <= parts; i++ {
		if len(shards) >= parts {
			ends = append(ends, uint32(shards[i*len(shards)/parts-1].To))
		} else {
			ends = append(ends, uint32(backup.PartEnd(i, parts)))
		}
	}
	return ends
}

// Part is the slots that a participant has leased.
type Part struct {
	Number, Of int // the first part has the number 1
	Slots      shardmap.Arc
	// Resumed says that the slots may have keys from an earlier attempt.
	Resumed bool

	lease *lease
}

// lease is what the last renewal has returned.
type lease struct {
	untilUs atomic.Int64
	held    atomic.Uint32 // by all processes
}

// Fence returns the option for the client that writes the part. No shard applies a write of that client after
// the lease has ended, however long the process or the write was delayed (BK9).
func (p *Part) Fence() client.Option {
	return clienthooks.WithWritesUntil(func() uint64 { return uint64(p.lease.untilUs.Load()) }).(client.Option)
}

// Pace turns the rate and the share of a whole restore into those of this part.
func (p *Part) Pace(o *backup.RestoreOptions) {
	if o.Rate > 0 {
		o.Rate = max(1, o.Rate/int64(p.Of))
	}
	if whole := o.Share; whole != nil {
		o.Share = func() float64 { return shareOfEach(whole(), p.lease.held.Load()) }
	}
}

// shareOfEach returns the fraction of the time in which each of some independent processes may write, so that
// at least one of them writes for the given fraction.
func shareOfEach(whole float64, processes uint32) float64 {
	return 1 - math.Pow(1-whole, 1/float64(max(1, processes)))
}
