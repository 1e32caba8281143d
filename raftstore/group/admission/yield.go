package admission

import (
	"cmp"
	"iter"
	"time"

	"github.com/ringfort/ringfort/raftstore/storage/diskspace"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// YieldEvery is how often YieldWhenLow must be called.
	YieldEvery = time.Second
	// yieldAfter is how long space must have been low. Disks that fill up together are not seen to be
	// full at the same moment.
	yieldAfter = 3 * time.Second
	// yieldAgain is the time between two attempts for a shard whose leadership stayed or came back.
	yieldAgain = 30 * time.Second
)

// Leadership is a shard that this node leads.
type Leadership struct {
	Shard    shardmap.ShardID
	Voters   int
	WithRoom int // the other voters that could lead and have disk space
	Transfer func()
}

// SpaceReturned notes that the disk has had space, if only for a moment.
func (c *Controller) SpaceReturned() { c.hadSpace.Store(true) }

// YieldWhenLow transfers leaderships while this node is low on space and a majority of the voters is not,
// so that the puts that are refused here continue there. The levels of the disk have hysteresis, and only
// an election or an operator brings a leadership back. One goroutine calls it.
func (c *Controller) YieldWhenLow(led iter.Seq[Leadership]) {
	hadSpace := c.hadSpace.Swap(false)
	if hadSpace {
		clear(c.yielded)
	}
	if c.opts.Disk.Level() == diskspace.OK {
		c.lowSince = time.Time{}
		return
	}
	c.lowSince = cmp.Or(c.lowSince, c.opts.Now())
	if c.opts.Now().Sub(c.lowSince) < yieldAfter {
		return
	}
	for l := range led {
		roomElsewhere := l.WithRoom > l.Voters/2
		triedRecently := c.opts.Now().Sub(c.yielded[l.Shard]) < yieldAgain
		if roomElsewhere && !triedRecently {
			c.yielded[l.Shard] = c.opts.Now()
			l.Transfer()
		}
	}
}
