package admission

import "time"

// This file paces the writes that need space only until the next compactions (AD1). Their rate is
// proportional to the space that is left above critical, so it falls until compactions keep up.

const (
	// headroomTime is the time in which the rate would use up that space. Each byte is written several
	// times, and only shows in the free space after a flush.
	headroomTime = 4 * time.Second
	// The budget saves up at most maxCredit of its rate, and owes at most maxDebt of it. After that long,
	// the free space reflects a large write.
	maxCredit = 250 * time.Millisecond
	maxDebt   = 2 * time.Second
	copyRetry = 50 * time.Millisecond
)

// chargeCopy allows debt, since the size of a pop is known only afterwards. The tokens are seconds, because
// the rate changes with every write.
func (c *Controller) chargeCopy(bytes int) {
	c.copies.Take(float64(bytes)/c.copyRate(), c.opts.Mono(), maxDebt)
}

func (c *Controller) hasCopyBudget() bool { return c.copies.Debt(c.opts.Mono()) <= 0 }

// copyRate returns bytes per second. If only the followers are low, it assumes that they have just
// crossed this node's threshold.
func (c *Controller) copyRate() float64 {
	disk := c.opts.Disk.Status()
	headroom := float64(min(disk.Free, disk.LowAt)) - float64(disk.CriticalAt)
	return max(headroom/headroomTime.Seconds(), reserveRate)
}

// Applied charges what entries of a shard that this node leads have written beyond their own size.
func (r *Replica) Applied(entryBytes, writtenBytes int) {
	if writtenBytes > entryBytes && r.ShortOfSpace() {
		r.node.chargeCopy(writtenBytes - entryBytes)
	}
}
