package truncation

import (
	"cmp"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/storage"
	"github.com/ringfort/ringfort/shardmap"
)

// pinGrace is for how long a follower that has its snapshot may take nothing of the log
// that is kept for it.
const pinGrace = 30 * time.Second

// pins keep what leaders' logs have for followers that are sent a snapshot: they go on
// there afterwards, and would otherwise need another one, and another. They also keep what
// the retainer asks for.
//
// A snapshot's pin lives as long as its transfer does, which ends where nothing moves; then as long
// as the follower catches up. What pins keep does not count towards Options.MaxLogBytes.
// Its bound is the disk: it may take half of the room above the space at which the disk
// counts as low. Beyond that the shards with most of it let go, of their oldest pins first.
type pins struct {
	engine *storage.Engine
	opts   *Options
	broken atomic.Uint64

	mu  sync.Mutex
	all []*pin
}

// pin is the log from some index on, for one follower.
type pin struct {
	group    *group.Group
	follower raft.ServerID // empty for the retainer's pin, which is for all members
	// ended is when its snapshot was sent, the zero time if it was not, and nil while it
	// is on its way.
	ended atomic.Pointer[time.Time]

	// The flusher's alone.

	index   uint64
	release func()
}

// PinForSnapshot keeps a log from an index on, for a follower that is sent a snapshot. The caller
// reports the end of the transfer.
func (f *Flusher) PinForSnapshot(g *group.Group, index uint64, follower raft.ServerID) (ended func(sent bool)) {
	n := f.pins.pin(g, index, follower)
	return func(sent bool) {
		var at time.Time
		if sent {
			at = time.Now()
		}
		n.ended.Store(&at)
	}
}

// retain pins a log for the members of its shard, until the pin is dropped.
func (p *pins) retain(g *group.Group, index uint64) *pin { return p.pin(g, index, "") }

func (p *pins) pin(g *group.Group, index uint64, follower raft.ServerID) *pin {
	n := &pin{group: g, follower: follower, index: index, release: g.Log().Pin(index)}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.all = append(p.all, n)
	return n
}

// afterSnapshot returns the first index that a follower needs after its latest snapshot, or 0 if it
// is sent none.
func (p *pins) afterSnapshot(g *group.Group, follower raft.ServerID) uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, n := range slices.Backward(p.all) {
		if n.group == g && n.follower == follower {
			return n.index
		}
	}
	return 0
}

func (p *pins) drop(n *pin) {
	p.mu.Lock()
	p.all = slices.DeleteFunc(p.all, func(o *pin) bool { return o == n })
	p.mu.Unlock()
	n.release()
}

func (p *pins) list() []*pin {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.all)
}

// look lets go of what need not or cannot be kept any more, and reports whether there
// was anything.
func (p *pins) look(now time.Time) bool {
	followed := p.follow(now)
	return p.fit() || followed
}

// follow lets go of what followers have taken since their snapshot, and of all that is
// kept for those that have caught up, stand still, or are led by others.
func (p *pins) follow(now time.Time) (less bool) {
	for _, n := range p.list() {
		ended := n.ended.Load()
		if ended == nil {
			continue
		}
		f, known := n.group.Role().Transport().FollowerProgress(n.follower)
		stands := now.Sub(*ended) >= pinGrace && now.Sub(f.Moved) >= pinGrace
		if ended.IsZero() || !known || stands || f.Acked+group.KeptEntries >= n.group.Role().Raft().LastIndex() {
			p.drop(n)
			less = true
		} else if f.Acked >= n.index {
			wide := n.release
			n.index, n.release = f.Acked+1, n.group.Log().Pin(f.Acked+1)
			wide()
			less = true
		}
	}
	return less
}

// held is how much log is there for pins only.
func (p *pins) held() (sum int64) {
	for _, g := range p.opts.Groups() {
		sum += g.Log().PinnedBytes()
	}
	return sum
}

// fit lets go of pins until what they keep fits the disk.
func (p *pins) fit() (less bool) {
	over := p.held() - p.roomForPins()
	if over <= 0 {
		return false
	}
	groups := slices.Clone(p.opts.Groups())
	slices.SortFunc(groups, func(a, b *group.Group) int { return cmp.Compare(b.Log().PinnedBytes(), a.Log().PinnedBytes()) })
	for _, g := range groups {
		held := g.Log().PinnedBytes()
		if over <= 0 || held == 0 {
			break
		}
		over -= held
		if p.dropOldest(g.Shard()) {
			p.broken.Add(1)
			less = true
			p.opts.Logger.Warn("not enough disk space to retain the log that a lagging replica needs; it will need a snapshot",
				"shard", g.Shard(), "bytes", held)
		}
	}
	return less
}

// dropOldest drops the pins of a shard that have the lowest index, and reports whether it had any.
// The others may fit then: the log that a lost member lacks must not cost its replacement a second
// snapshot.
func (p *pins) dropOldest(shard shardmap.ShardID) (found bool) {
	all := slices.DeleteFunc(p.list(), func(n *pin) bool { return n.group.Shard() != shard })
	slices.SortFunc(all, func(a, b *pin) int { return cmp.Compare(a.index, b.index) })
	for _, n := range all {
		if n.index == all[0].index {
			p.drop(n)
		}
	}
	return len(all) > 0
}

// roomForPins is how much pins may keep: as much as they leave free.
func (p *pins) roomForPins() int64 {
	disk := p.engine.Space().Status()
	if !disk.Known {
		return math.MaxInt64
	}
	return max(0, int64(disk.Free)-int64(disk.LowAt))
}
