package readthrough

import "context"

// memory is a cache's view of the client's cache.
type memory[V any] struct{}

func (c *CacheOf[K, V]) newMemory() (*memory[V], error) { return &memory[V]{}, nil }

// fromMemory answers a read without the client's request path, and counts the hit. The kind is kindValue,
// kindNotFound, or kindAbsent if the read has to take that path: also if ctx has ended, the cache is
// closed, or the entry has expired or needs a refresh.
func (c *CacheOf[K, V]) fromMemory(context.Context, string) (value V, found kind) {
	return value, kindAbsent
}
