package script

import (
	"container/list"
	"sync"
)

// cache holds the most recently used scripts, up to maxCacheBytes. The zero value is empty.
type cache struct {
	mu     sync.Mutex
	bySHA  map[string]*list.Element
	recent list.List // of *Script, most recently used first
	bytes  int
}

func (c *cache) get(sha string) (*Script, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e, ok := c.bySHA[sha]
	if !ok {
		return nil, false
	}
	c.recent.MoveToFront(e)
	return e.Value.(*Script), true
}

// add caches s and returns it, or returns the same script if another goroutine has added it first.
func (c *cache) add(s *Script) *Script {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e, ok := c.bySHA[s.sha]; ok {
		return e.Value.(*Script)
	}
	if c.bySHA == nil {
		c.bySHA = map[string]*list.Element{}
	}
	c.bySHA[s.sha] = c.recent.PushFront(s)
	for c.bytes += s.size; c.bytes > maxCacheBytes; {
		oldest := c.recent.Remove(c.recent.Back()).(*Script)
		delete(c.bySHA, oldest.sha)
		c.bytes -= oldest.size
	}
	return s
}

func (c *cache) clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.bySHA, c.bytes = nil, 0
	c.recent.Init()
}

func (c *cache) len() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.bySHA)
}
