package flow

import (
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/shardmap"
)

// SlowedFor is how long a shard is reported as slowed after a write has waited.
const SlowedFor = 10 * time.Second

// Leader is a leadership's part in flow control. Review and Choose are for one goroutine, and the other
// methods are safe for concurrent use. The zero value is ready for use.
type Leader struct {
	Pacer
	selector Selector
	horizon  horizon
	delayed  atomic.Bool // a write has waited since the limit was last chosen
	slowed   atomic.Pointer[slowdown]
	exempt   atomic.Value // a shardmap.NodeID
}

// slowdown records the node whose budget a write last waited for.
type slowdown struct {
	node shardmap.NodeID
	at   time.Duration
}

// NoteDelay notes that the limit has delayed or rejected a write.
func (l *Leader) NoteDelay() { l.delayed.Store(true) }

// Choose sets the limit, given the leader's recent rate and the budgets of the shard's replicas.
func (l *Leader) Choose(now time.Duration, rate float64, own Limit, followers []Follower) {
	load := Load{At: now, Rate: rate, Delayed: l.delayed.Swap(false)}
	if was, limited := l.Limit(); limited && load.Delayed {
		l.slowed.Store(&slowdown{was.Node, now})
	}
	l.Set(now, l.selector.Select(load, own, followers))
	l.exempt.Store(l.selector.Exempt())
}

// Status returns the node that has recently slowed the writes, and the follower that is exempt. Either
// may be empty.
func (l *Leader) Status(now time.Duration) (slowedBy, exempt shardmap.NodeID) {
	if s := l.slowed.Load(); s != nil && now-s.at < SlowedFor {
		slowedBy = s.node
	}
	exempt, _ = l.exempt.Load().(shardmap.NodeID)
	return slowedBy, exempt
}
