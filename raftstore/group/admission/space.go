package admission

import (
	"fmt"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storage/diskspace"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// noSpaceRetry is how often the free space is read.
	noSpaceRetry = time.Second
	// smallEntries is how many bytes of entries a follower always takes above the reserve. That covers
	// the first entries of a new leader, without which its shard could not be read.
	smallEntries = 512
	// A node whose disk is critical takes deletes and entries at this rate, until half of the ballast is
	// used. The burst is more than the largest merged entry.
	reserveBurst = 512 << 10
	reserveRate  = 32 << 10 // bytes per second
	// entryCost is a generous estimate of what an entry takes beside its data.
	entryCost = 256
	// deleteCost allows about a thousand deletes at once, and then sixty per second.
	deleteCost = 512
)

// spaceLevel is that of this node, but at least Low if the quorum needs a follower that is low. Puts
// would fill its disk until it could not even take the deletes (AD3).
func (r *Replica) spaceLevel() diskspace.Level {
	level := r.node.opts.Disk.Level()
	if r.Quorum().Has(QuorumLow) {
		return max(level, diskspace.Low)
	}
	return level
}

// ShortOfSpace reports whether the shard refuses puts for lack of space.
func (r *Replica) ShortOfSpace() bool { return r.spaceLevel() > diskspace.OK }

func (r *Replica) checkSpace(level diskspace.Level, op *state.Op, effect Effect) error {
	if effect == Moves && op.OnMetadata() {
		effect = Copies // a worker that starts needs XGROUP CREATE for as long as it can read
	}
	switch {
	case r.shard == shardmap.SystemShard:
		return r.checkSystemSpace(level, state.OpSize(op))
	case r.Quorum().Has(QuorumFull):
		return r.refusal(kverr.NoSpace, noSpaceRetry,
			"no space left: reads still work; a majority of the shard's replicas are out of disk space: free disk space on their nodes")
	case level == diskspace.OK:
		return nil
	case level == diskspace.Critical && op.Prepaid:
		return r.checkSave(op)
	case effect == Adds, level == diskspace.Critical && !r.node.takesWhileCritical(effect):
		return r.errNoSpace()
	case effect >= Copies && !op.Continues() && !op.Prepaid && !r.node.takesCopies(level):
		// A later step is only charged. The debt of its own first step could otherwise abort every attempt.
		// So is the save of a popped job, which other pops could otherwise keep waiting until it is lost.
		return r.refusal(kverr.Overloaded, copyRetry,
			"disk space is low, so pops and moves are slowed until compactions have freed some; try again shortly")
	}
	return nil
}

func (c *Controller) takesCopies(level diskspace.Level) bool {
	return c.hasCopyBudget() && (level < diskspace.Critical || c.hasRoomForSaves())
}

func (c *Controller) takesWhileCritical(effect Effect) bool {
	switch effect {
	case Finishes, Removes:
		return c.hasRoomForDeletes() && c.deletes.TokensAt(c.opts.Now()) >= deleteCost
	case Copies:
		return !c.opts.Disk.InReserve() && c.takesWhileCritical(Removes)
	}
	return false
}

func (c *Controller) hasRoomForDeletes() bool {
	return !c.opts.Disk.ReserveSpent() && c.hasRoomInMemTables()
}

// hasRoomInMemTables is false when writes would fill the last memtable while none can be flushed. That
// would stop the apply loops, and with them all linearizable reads (AD4).
func (c *Controller) hasRoomInMemTables() bool {
	return c.opts.Disk.TakesFlush() || !c.StateNearStall()
}

func costInReserve(ops []state.Op) (cost int) {
	for i := range ops {
		if ops[i].Prepaid { // saves have their own budget, which deletes and pops cannot use up
			continue
		}
		leaves := 1
		if txn := ops[i].Txn; txn != nil {
			leaves = len(txn.Compares) + len(txn.Then) + len(txn.Else)
		}
		cost += leaves * deleteCost
	}
	return cost
}

// errNoSpace says what still works.
func (r *Replica) errNoSpace() error {
	works, where := "reads and deletes still work", fmt.Sprintf("node %s (directory %s)", r.node.opts.Name, r.node.opts.Dir)
	if r.node.opts.Disk.Status().Inodes.Level > diskspace.OK {
		where += ", which is short of inodes"
	}
	switch level := r.node.opts.Disk.Level(); {
	case level == diskspace.OK && r.Quorum().Has(QuorumLow):
		where = "the shard's followers, which kvctl cluster nodes shows as low"
	case !r.node.hasRoomForDeletes():
		works = "reads still work"
	case level == diskspace.Critical:
		works = "reads still work, and deletes are limited to a few per second"
	}
	return r.refusal(kverr.NoSpace, noSpaceRetry, fmt.Sprintf("no space left: %s; free disk space on %s", works, where))
}

// TakesEntries reports whether a follower on this node has disk space for entries, and charges them. Its
// log must not meet a full disk while the rest of the quorum could continue.
func (c *Controller) TakesEntries(bytes int) bool {
	disk := c.opts.Disk
	if disk.Level() < diskspace.Critical || bytes <= smallEntries && !disk.InReserve() {
		return true
	}
	cost := bytes + entryCost
	if !disk.InReserve() {
		cost = min(cost, reserveBurst) // otherwise one large value would block the deletes after it permanently
	}
	return !disk.ReserveSpent() && c.entries.AllowN(c.opts.Now(), cost)
}
