package admission

import (
	"fmt"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storage/diskspace"
)

// This file gives the system shard its own budget on a critical disk, which clients cannot use up. It
// holds the users, the settings, the members and the lease of the backup schedule (AD5).

const (
	// systemBurst allows a few changes of the largest table of users, which is written as a whole.
	systemBurst = 4 << 20
	systemRate  = 32 << 10 // bytes per second
)

// checkSystemSpace refuses only what would end the node or stop its reads (AD4).
func (r *Replica) checkSystemSpace(level diskspace.Level, bytes int) error {
	if level == diskspace.Critical && !(r.node.opts.Disk.TakesEssential(bytes) && r.node.hasRoomInMemTables()) {
		return r.errNoSpace()
	}
	return nil
}

func (r *Replica) chargeSystem(level diskspace.Level, ops []state.Op) error {
	if level < diskspace.Critical {
		return nil
	}
	cost := entryCost
	for i := range ops {
		renews := len(ops[i].Key) > 0 && string(ops[i].Key) == r.node.opts.RenewedKey
		if renews && !r.node.opts.Disk.TakesRenewal() {
			return r.errNoSpace()
		}
		cost += state.OpSize(&ops[i])
	}
	if err := r.checkSystemSpace(level, cost); err != nil {
		return err
	}
	if !r.node.systemWrites.AllowN(r.node.opts.Now(), min(cost, systemBurst)) {
		return r.refusal(kverr.Overloaded, noSpaceRetry, fmt.Sprintf(
			"disk space on node %s is critical, so changes of users, settings and members are slowed; try again shortly", r.node.opts.Name))
	}
	return nil
}

// TakesSystemEntries is TakesEntries for the system shard.
func (c *Controller) TakesSystemEntries(bytes int) bool {
	disk, cost := c.opts.Disk, bytes+entryCost
	return disk.Level() < diskspace.Critical ||
		disk.TakesEssential(cost) && c.systemEntries.AllowN(c.opts.Now(), min(cost, systemBurst))
}
