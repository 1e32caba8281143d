package client

import (
	"time"

	"github.com/ringfort/ringfort/internal/clienthooks"
	"github.com/ringfort/ringfort/internal/kverr"
)

// DefaultMaxBacklog is the [MaxBacklog] of a watch with [WithResync], unless it has [Since] or [UntilNow].
const DefaultMaxBacklog = 4 << 20

// lateAfter is how much older than its shard's newest write a change must be to count as late.
const lateAfter = 3 * time.Second

// MaxBacklog makes a watch skip ahead when it is far behind. A change is late if its shard has a write
// that is three seconds newer. Once the loop has received about this many bytes of late changes without
// catching up, further ones are treated as compacted: the watch delivers a [Reset] with [WithResync],
// and otherwise fails with [ErrCompacted]. A good value is the size of the watched keys and values.
//
// With 0, the default without WithResync, the watch replays everything that is retained.
func MaxBacklog(bytes int64) WatchOption {
	return watchOption(func(c *watchConfig) {
		if c.maxBacklog = &bytes; bytes < 0 {
			c.reject("MaxBacklog must not be negative, but is %d", bytes)
		}
	})
}

func (c *watchConfig) backlogLimit() int64 {
	switch {
	case c.maxBacklog != nil:
		return *c.maxBacklog
	case c.resync && c.since == nil && !c.untilNow:
		return DefaultMaxBacklog
	}
	return 0
}

// backlog measures how far the loop of a watch is behind. The lock of the watch guards it.
type backlog struct {
	// late is the bytes of late changes, less those of Resets. A watch therefore scans about as much
	// as it replays, even if each Reset takes so long that it is behind again.
	late     int64
	lastLate instant
	present  Token // the latest that was found
	suspect  int64 // bytes that have looked late since then
	probing  bool
}

func init() {
	clienthooks.LooksLate = func(c any, version uint64) bool { return c.(*Client).looksLate(version) }
}

// looksLate goes by clocks, so it is only a reason to ask the shards.
func (c *Client) looksLate(version uint64) bool { return isLate(version, c.shardTime.now()) }

func isLate(version, newest uint64) bool { return version+micros(lateAfter) < newest }

// measureBacklog accounts for a delivery that the loop has processed.
func (w *watch) measureBacklog(d *delivery) {
	limit := w.backlogLimit()
	if limit == 0 || d.set == nil && d.reset == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	b, now := &w.backlog, w.client.now()
	switch {
	case d.reset != nil:
		for _, item := range d.reset.Items {
			b.late -= int64(changeOverhead + len(item.Key) + len(item.Value))
		}
		b.lastLate = now
		return
	case isLate(d.version, b.present.most(d.arc)):
		b.late, b.lastLate = b.late+int64(d.bytes), now
	case now-b.lastLate > lateAfter:
		b.late = 0
	}
	if !w.client.looksLate(d.version) {
		return
	}
	if b.suspect += int64(d.bytes); b.suspect > limit/4 && !b.probing {
		b.suspect, b.probing = 0, true
		w.spawnLocked(w.refreshPresent)
	}
}

func (w *watch) refreshPresent() {
	_, _ = w.findPresent(func(error) {}) // after an error the replay continues, which loses nothing
	w.mu.Lock()
	defer w.mu.Unlock()
	w.backlog.probing = false
}

// skipsBacklog gives up the replay if the watch has had too many late changes and this is another one.
func (t *shardWatch) skipsBacklog(version uint64) bool {
	w, l := t.watch, t.leg
	if w.backlog.late <= w.backlogLimit() || !isLate(version, w.backlog.present.most(t.arc)) {
		return false
	}
	if !w.resync {
		lag := time.Duration(w.backlog.present.most(t.arc)-version) * time.Microsecond
		cause := kverr.New(kverr.Compacted, "the watch is %v behind and has exceeded its backlog of %d bytes; read the keys again",
			lag.Round(time.Second), w.backlogLimit())
		w.stopLocked(&Error{Op: verbWatch.String(), Kind: ErrCompacted, Shard: uint64(t.feed.Shard), Err: cause})
		return true
	}
	t.incomplete = true
	for other := range l.within(allSlots) { // a node cannot cancel a single piece
		other.seek()
	}
	return true
}
