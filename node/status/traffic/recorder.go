package traffic

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/node/data/kvserver"
	"github.com/ringfort/ringfort/shardmap"
)

// window is how many periods the rates are averaged over. A period is one second of the wall clock.
const window = 10

// Options configure a Recorder. All are required.
type Options struct {
	Self   shardmap.NodeID
	Clock  clock.Clock
	Random rand.Source
	// Totals reads the running totals of the data server.
	Totals func() Totals
	// Disk reads the disk usage. It may block briefly.
	Disk func() Disk
}

// Recorder records the traffic of one node while Run runs. Safe for concurrent use.
type Recorder struct {
	opts    Options
	sampler *sampler
	shards  sync.Map      // shardmap.ShardID to *shardCounter, for the shards that have traffic
	active  atomic.Bool   // a period is open
	wake    chan struct{} // capacity 1: active was set

	mu      sync.Mutex
	second  int64    // of the open period, in Unix time
	totals  Totals   // when the last period was closed
	periods []period // the closed ones of the window, oldest first
	history history
}

var _ kvserver.Observer = (*Recorder)(nil)

type shardCounter struct{ reads, writes atomic.Uint64 }

// period is the traffic of one second. It does not change once it is closed.
type period struct {
	second   int64
	shards   map[shardmap.ShardID]load
	sample   sample
	requests []request
}

// NewRecorder returns a recorder whose history begins now.
func NewRecorder(opts Options) *Recorder {
	r := &Recorder{opts: opts, sampler: newSampler(opts.Random), wake: make(chan struct{}, 1)}
	r.history.started = r.now().Unix()
	return r
}

func (r *Recorder) now() time.Time { return time.UnixMicro(int64(r.opts.Clock.WallMicros())) }

// Served implements kvserver.Observer.
func (r *Recorder) Served(shard shardmap.ShardID, write bool, keys kvserver.Keys, from, to int) {
	found, ok := r.shards.Load(shard)
	if !ok {
		found, _ = r.shards.LoadOrStore(shard, new(shardCounter))
	}
	if counter := found.(*shardCounter); write {
		counter.writes.Add(uint64(to - from))
	} else {
		counter.reads.Add(uint64(to - from))
	}
	r.sampler.offer(keys, from, to, write)
	r.activate()
}

// Failed implements kvserver.Observer. The failure itself is counted in the totals.
func (r *Recorder) Failed() { r.activate() }

// activate opens a period unless one is open.
func (r *Recorder) activate() {
	if r.active.Load() {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.active.Swap(true) {
		return
	}
	r.second = r.now().Unix()
	wake.Up(r.wake)
}

// Run closes a period every second while there is traffic, until ctx ends. Without traffic it has no timer.
func (r *Recorder) Run(ctx context.Context) {
	r.measureDisk(r.now().Unix())
	for {
		select {
		case <-r.wake:
		case <-ctx.Done():
			return
		}
		for r.active.Load() {
			if clock.Sleep(ctx, time.Second-time.Duration(r.now().Nanosecond())) != nil {
				return
			}
			now := r.advance()
			if now%pointSeconds == 0 || !r.active.Load() {
				r.measureDisk(now - 1)
			}
		}
	}
}

// measureDisk notes the present disk usage in the history, for the interval that contains a second.
func (r *Recorder) measureDisk(second int64) {
	disk := r.opts.Disk()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.history.setDisk(second, disk)
}

// advance closes the open period if its second is over, and returns the current second. Readers call
// it too, so that they never see a second that is over but not recorded yet.
func (r *Recorder) advance() (now int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now = r.now().Unix()
	if r.active.Load() && now != r.second {
		r.closePeriod()
		r.second = now
	}
	// Periods can lie in the future after the clock was set back.
	r.periods = slices.DeleteFunc(r.periods, func(p period) bool { return p.second < now-window || p.second >= now })
	r.history.trim(now)
	return now
}

func (r *Recorder) closePeriod() {
	// Clearing the flag first makes a request that is too late for this period open the next one.
	r.active.Store(false)
	p := period{second: r.second, shards: make(map[shardmap.ShardID]load)}
	var served load
	for shard, found := range r.shards.Range {
		counter := found.(*shardCounter)
		l := load{reads: float64(counter.reads.Swap(0)), writes: float64(counter.writes.Swap(0))}
		if l.total() == 0 {
			r.shards.Delete(shard) // At worst this loses a batch that is being counted right now.
			continue
		}
		p.shards[shard.(shardmap.ShardID)] = l
		served.add(l)
	}
	p.sample, p.requests = r.sampler.restart(served.total())
	totals := r.opts.Totals()
	if served.total() == 0 && totals == r.totals {
		return
	}
	r.active.Store(true)
	r.periods = append(r.periods, p)
	r.history.add(p, totals.since(r.totals))
	r.totals = totals
}
