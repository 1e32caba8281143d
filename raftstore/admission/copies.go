package admission

import (
	"sync"
	"time"
)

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

// copyBudget is a token bucket that allows debt, since the size of a pop is known only afterwards.
type copyBudget struct {
	mu     sync.Mutex
	paidAt time.Time // when everything that was charged is paid for
}

func (b *copyBudget) charge(now time.Time, bytesPerSecond float64, bytes int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	cost := time.Duration(float64(bytes) / bytesPerSecond * float64(time.Second))
	debt := max(b.paidAt.Sub(now), -maxCredit) + cost
	b.paidAt = now.Add(min(debt, maxDebt))
}

func (c *Controller) hasCopyBudget() bool {
	c.copies.mu.Lock()
	defer c.copies.mu.Unlock()
	return !c.copies.paidAt.After(c.opts.Now())
}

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
		r.node.copies.charge(r.node.opts.Now(), r.node.copyRate(), writtenBytes-entryBytes)
	}
}
