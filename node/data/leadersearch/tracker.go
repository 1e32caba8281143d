package leadersearch

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/shardmap"
)

// Options configure a Tracker. With none, it knows only the leaders that it is told.
type Options struct {
	// Local returns the leader that this node's replica follows, and false if there is no replica.
	Local func(shardmap.ShardID) (shardmap.LeaderHint, bool)
	// Learned is called with each new hint. It must not block.
	Learned func(shardmap.LeaderHint)
	// Ask returns the leaderships of a node. It needs Replicas and ElectionTimeout.
	Ask             func(context.Context, shardmap.NodeID) ([]shardmap.LeaderHint, error)
	Replicas        func(shardmap.ShardID) []shardmap.Replica
	ElectionTimeout func() time.Duration
	// ImpairedLink reports whether the link to a node is broken or slow.
	ImpairedLink func(shardmap.NodeID) bool
	// CutOff reports whether this node has long reached no leader, and no quorum that could elect one.
	CutOff func() bool
}

// Tracker knows the leaders of shards and which nodes are silent. It is safe for concurrent use.
type Tracker struct {
	opts    Options
	life    context.Context
	stop    context.CancelFunc
	running sync.WaitGroup
	wake    chan struct{} // capacity 1: the watches need a look

	hintsMu sync.Mutex
	hints   map[shardmap.ShardID]shardmap.LeaderHint
	changed chan struct{} // closed and replaced at each new hint

	mu        sync.Mutex
	watches   map[*watch]struct{}
	timedOut  map[Target]time.Time // when an attempt has last run out of time
	probes    map[shardmap.NodeID]*probe
	responded map[shardmap.NodeID]time.Time // see Responded
	looping   bool
	resting   bool // the loop waits for longer than checkEvery
}

// NewTracker returns a tracker that must be closed.
func NewTracker(opts Options) *Tracker {
	if opts.Local == nil {
		opts.Local = func(shardmap.ShardID) (shardmap.LeaderHint, bool) { return shardmap.LeaderHint{}, false }
	}
	if opts.ImpairedLink == nil {
		opts.ImpairedLink = func(shardmap.NodeID) bool { return false }
	}
	if opts.CutOff == nil {
		opts.CutOff = func() bool { return false }
	}
	t := &Tracker{
		opts: opts, wake: make(chan struct{}, 1), hints: make(map[shardmap.ShardID]shardmap.LeaderHint), changed: make(chan struct{}),
		watches: make(map[*watch]struct{}), timedOut: make(map[Target]time.Time), probes: make(map[shardmap.NodeID]*probe),
		responded: make(map[shardmap.NodeID]time.Time),
	}
	t.life, t.stop = context.WithCancel(context.Background())
	return t
}

// Close waits for the goroutines. Later attempts end only with their contexts.
func (t *Tracker) Close() {
	t.mu.Lock()
	t.stop()
	t.mu.Unlock()
	t.running.Wait()
}

// ForgetNodes drops the probes of the nodes that are gone.
func (t *Tracker) ForgetNodes(gone func(shardmap.NodeID) bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.probes, func(node shardmap.NodeID, p *probe) bool { return !p.pending && gone(node) })
	maps.DeleteFunc(t.responded, func(node shardmap.NodeID, _ time.Time) bool { return gone(node) })
}

// ForgetShards drops the hints for the shards that are gone. It calls gone without a lock.
func (t *Tracker) ForgetShards(gone func(shardmap.ShardID) bool) {
	t.hintsMu.Lock()
	shards := slices.Collect(maps.Keys(t.hints))
	t.hintsMu.Unlock()
	for _, shard := range shards {
		if gone(shard) {
			t.hintsMu.Lock()
			delete(t.hints, shard)
			t.hintsMu.Unlock()
		}
	}
}

// Newer reports whether a says more than b: it names a node, in a later term. A term has one leader, so
// equal terms say the same.
func Newer(a, b shardmap.LeaderHint) bool {
	return a.Node != "" && (b.Node == "" || a.Term > b.Term)
}

// Learn takes in a hint. It does not block. Another node for the same term corrects a hint that came from
// the wrong address.
func (t *Tracker) Learn(h shardmap.LeaderHint) {
	t.hintsMu.Lock()
	if known := t.hints[h.Shard]; h.Node == "" || h == known || Newer(known, h) {
		t.hintsMu.Unlock()
		return
	}
	t.hints[h.Shard] = h
	close(t.changed)
	t.changed = make(chan struct{})
	t.hintsMu.Unlock()
	wake.Up(t.wake)
	if t.opts.Learned != nil {
		t.opts.Learned(h)
	}
}

// Leader returns the newest hint for a shard. Its Node is empty if there is none.
func (t *Tracker) Leader(shard shardmap.ShardID) shardmap.LeaderHint {
	hint := t.learned(shard)
	if own, _ := t.opts.Local(shard); own.Node != "" && !Newer(hint, own) {
		return own
	}
	return hint
}

func (t *Tracker) hosts(shard shardmap.ShardID) bool {
	_, here := t.opts.Local(shard)
	return here
}

func (t *Tracker) learned(shard shardmap.ShardID) shardmap.LeaderHint {
	t.hintsMu.Lock()
	defer t.hintsMu.Unlock()
	return t.hints[shard]
}

// Changed returns a channel that is closed when the tracker next learns of a leader.
func (t *Tracker) Changed() <-chan struct{} {
	t.hintsMu.Lock()
	defer t.hintsMu.Unlock()
	return t.changed
}
