package slotorder

import (
	"slices"
	"sync"
	"time"

	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// cacheWindows bounds the cache, to 32 MiB with keys of the usual maximum size.
	cacheWindows = 8
	// keepFor is how long a window waits for the request for its next page.
	keepFor = 10 * time.Second
)

// Position identifies the page that a window begins with.
type Position struct {
	Database database.Number
	From, To string // the bounds of the keys that were read
	Slot     shardmap.Slot
	Rank     uint64
}

// Cache holds the windows of the most recent iterations. The zero value is ready for concurrent use.
type Cache struct {
	mu      sync.Mutex
	entries []entry // the oldest first
}

type entry struct {
	at      Position
	window  Window
	expires time.Time
}

// Put keeps a window, in place of the oldest one if the cache is full.
func (c *Cache) Put(at Position, w Window, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.entries) == cacheWindows {
		c.entries = slices.Delete(c.entries, 0, 1)
	}
	c.entries = append(c.entries, entry{at, w, now.Add(keepFor)})
}

// Take removes and returns the window that begins at a position.
func (c *Cache) Take(at Position, now time.Time) (w Window, found bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.entries = slices.DeleteFunc(c.entries, func(e entry) bool { return now.After(e.expires) })
	i := slices.IndexFunc(c.entries, func(e entry) bool { return e.at == at })
	if i < 0 {
		return Window{}, false
	}
	w = c.entries[i].window
	c.entries = slices.Delete(c.entries, i, i+1)
	return w, true
}
