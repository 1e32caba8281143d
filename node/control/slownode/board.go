package slownode

import (
	"sync"
	"sync/atomic"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/shardmap"
)

// heldFor is how long a node keeps a mark that is not renewed. A controller that cannot reach the
// node would never withdraw it.
const heldFor = 2 * time.Minute

// Board holds the newest mark that a node has received. The zero value is ready, and safe for
// concurrent use.
type Board struct {
	held atomic.Pointer[adminv1.SlowMark]

	mu       sync.Mutex
	received time.Time
}

// Held returns the mark, or nil. It must not be modified.
func (b *Board) Held() *adminv1.SlowMark { return b.held.Load() }

// Cause returns why a node is marked, or "" if it is not. It takes no lock.
func (b *Board) Cause(id shardmap.NodeID) Cause {
	if mark := b.Held(); mark.GetNodeId() == string(id) {
		return Cause(mark.GetCause())
	}
	return ""
}

// Offer keeps a mark if it is newer than the one that is held.
func (b *Board) Offer(mark *adminv1.SlowMark, now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if mark.GetSequence() > b.Held().GetSequence() {
		b.received = now
		b.held.Store(mark)
	}
}

// Expire drops a mark that has not been renewed in time.
func (b *Board) Expire(now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if now.Sub(b.received) >= heldFor {
		b.held.Store(nil)
	}
}
