package expiring

import (
	"maps"
	"slices"
	"sync"
	"time"
)

// Set has members that leave it by themselves. The zero value is empty, and safe for concurrent use.
type Set[K comparable] struct {
	mu    sync.RWMutex
	until map[K]time.Time
}

// Add makes key a member for d from now. Its cost grows with the number of members.
func (s *Set[K]) Add(key K, d time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.until == nil {
		s.until = make(map[K]time.Time)
	}
	now := time.Now()
	maps.DeleteFunc(s.until, func(_ K, until time.Time) bool { return now.After(until) })
	s.until[key] = now.Add(d)
}

// Remove ends a membership early.
func (s *Set[K]) Remove(key K) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.until, key)
}

// HasAny reports whether one of the keys is a member.
func (s *Set[K]) HasAny(keys ...K) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return slices.ContainsFunc(keys, func(key K) bool {
		until, found := s.until[key]
		return found && time.Now().Before(until)
	})
}
