package history

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
)

// file describes a file at one moment. It is immutable once it is in the catalog.
type file struct {
	index
	number uint64
	bytes  int64 // on disk, with the index and any damaged end
}

// catalog lists the files that may be read. It is safe for concurrent use.
type catalog struct {
	bytes atomic.Int64

	mu    sync.RWMutex
	files []*file // by number
}

func (c *catalog) findLocked(number uint64) (int, bool) {
	return slices.BinarySearchFunc(c.files, number, func(f *file, n uint64) int { return cmp.Compare(f.number, n) })
}

// put adds a file, or replaces its description.
func (c *catalog) put(f *file) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if i, found := c.findLocked(f.number); found {
		c.bytes.Add(f.bytes - c.files[i].bytes)
		c.files[i] = f
	} else {
		c.bytes.Add(f.bytes)
		c.files = slices.Insert(c.files, i, f)
	}
}

func (c *catalog) remove(number uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if i, found := c.findLocked(number); found {
		c.bytes.Add(-c.files[i].bytes)
		c.files = slices.Delete(c.files, i, i+1)
	}
}

// get returns nil if the file has been removed.
func (c *catalog) get(number uint64) *file {
	c.mu.RLock()
	defer c.mu.RUnlock()
	if i, found := c.findLocked(number); found {
		return c.files[i]
	}
	return nil
}

// where returns the matching files in the order of their creation. The catalog is locked meanwhile.
func (c *catalog) where(matches func(*file) bool) (found []*file) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	for _, f := range c.files {
		if matches(f) {
			found = append(found, f)
		}
	}
	return found
}

func (c *catalog) all() []*file { return c.where(func(*file) bool { return true }) }

func (c *catalog) count() int {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return len(c.files)
}
