package storage

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// Databases is what Pebble says about a node's two databases, as of one moment.
// Metrics are shared and read-only.
type Databases struct {
	At    time.Time
	Log   *pebble.Metrics // nil once the log database is closed
	State *pebble.Metrics
	// IndexBytes is the part of StateBytes that the key index takes.
	IndexBytes uint64
	Sizes      Sizes
}

// LogBytes is what the logs of all shards take on disk.
func (d Databases) LogBytes() uint64 { return DiskBytes(d.Log) }

// StateBytes is what the data of all shards takes on disk.
func (d Databases) StateBytes() uint64 { return DiskBytes(d.State) }

// DiskBytes is what all files of a database take; 0 for nil.
func DiskBytes(m *pebble.Metrics) uint64 {
	if m == nil {
		return 0
	}
	return m.DiskSpaceUsage()
}

// Metrics asks both databases for their metrics, which may wait for the disk.
func (e *Engine) Metrics() Databases {
	d := Databases{At: time.Now(), State: e.state.Metrics()}
	d.Log, _ = e.log.Metrics() // nil once it is closed
	return d
}

// sizeAge is how long the size of a replica is reused. An estimate may read from the disk.
const sizeAge = 30 * time.Second

// Sizes holds the estimated size on disk of each replica that has data. It is read-only.
type Sizes map[shardmap.ShardID]replicaSize

// Of returns the size of a replica if it was measured for the slot range in rec.
func (s Sizes) Of(rec shardmap.Record) (bytes uint64, known bool) {
	size, known := s[rec.Shard]
	return size.bytes, known && size.arcEpoch == rec.ArcEpoch
}

type replicaSize struct {
	bytes, arcEpoch uint64
	arc             shardmap.Arc
	at              time.Time
}

// MeasureSize adds a replica to sizes. It reuses the size in last unless that is outdated.
func (e *Engine) MeasureSize(sizes, last Sizes, rec shardmap.Record, blank bool) {
	if _, known := last.Of(rec); known && time.Since(last[rec.Shard].at) < sizeAge {
		sizes[rec.Shard] = last[rec.Shard]
	} else if !blank {
		if bytes, err := e.state.EstimateDiskUsage(state.Span(rec.Arc)); err == nil {
			sizes[rec.Shard] = replicaSize{bytes, rec.ArcEpoch, rec.Arc, time.Now()}
		}
	}
}

// Each shard with tables of its own adds two files to a flush, so only the largest ones get them.
const (
	minSeparateBytes = 16 << 20
	maxSeparate      = 32
)

// Largest returns the slots of the replicas that are worth tables of their own.
func (s Sizes) Largest() (arcs []shardmap.Arc) {
	for _, size := range slices.SortedFunc(maps.Values(s), func(a, b replicaSize) int { return cmp.Compare(b.bytes, a.bytes) }) {
		if size.bytes >= minSeparateBytes && len(arcs) < maxSeparate {
			arcs = append(arcs, size.arc)
		}
	}
	return arcs
}

// SampleAge is how old a sample may be to be taken for the present.
const SampleAge = time.Second

// Sampler reads Pebble's metrics on a goroutine of its own. Pebble collects them
// under locks that it holds while it writes its manifest, so with a hung disk the
// reader hangs too; those who look into such a node must not.
type Sampler struct {
	read func(last Databases) Databases
	wake chan struct{} // capacity 1: a fresh sample is wanted
	stop chan struct{}
	loop sync.WaitGroup

	polls, polledBytes uint64 // only poll uses them

	mu struct {
		sync.Mutex
		last Databases
		next chan struct{} // closed when last is replaced
	}
}

// NewSampler takes the first sample before it returns.
func NewSampler(read func(last Databases) Databases) *Sampler {
	p := &Sampler{read: read, wake: make(chan struct{}, 1), stop: make(chan struct{})}
	p.mu.last, p.mu.next = read(Databases{}), make(chan struct{})
	p.loop.Go(p.run)
	return p
}

func (p *Sampler) run() {
	for {
		select {
		case <-p.wake:
			fresh := p.read(p.mu.last) // only this goroutine writes it
			p.mu.Lock()
			p.mu.last = fresh
			close(p.mu.next)
			p.mu.next = make(chan struct{})
			p.mu.Unlock()
		case <-p.stop:
			return
		}
	}
}

// Get returns a sample that is at most SampleAge old, or the latest one after waiting for limit.
func (p *Sampler) Get(limit time.Duration) Databases {
	p.mu.Lock()
	last, next := p.mu.last, p.mu.next
	p.mu.Unlock()
	if time.Since(last.At) <= SampleAge {
		return last
	}
	wake.Up(p.wake)
	late := time.NewTimer(limit)
	defer late.Stop()
	select {
	case <-next:
	case <-late.C:
	case <-p.stop:
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.last
}

// idlePollEvery is after how many polls a sample is taken although nothing was applied: about each second.
const idlePollEvery = 10

// Poll asks for a sample more often the more is applied, so that no write stall comes between two.
func (p *Sampler) Poll(appliedBytes, memTableBytes uint64, nearStall bool) {
	p.polls++
	if nearStall || appliedBytes-p.polledBytes >= memTableBytes/8 || p.polls%idlePollEvery == 0 {
		p.polledBytes = appliedBytes
		p.Refresh()
	}
}

// Refresh has a sample taken, and does not wait for it.
func (p *Sampler) Refresh() { wake.Up(p.wake) }

// Close stops the sampler, and waits for a sample that is being taken.
func (p *Sampler) Close() {
	close(p.stop)
	p.loop.Wait()
}
