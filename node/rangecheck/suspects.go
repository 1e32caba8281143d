package rangecheck

import (
	"maps"
	"sync"
	"time"

	"github.com/ringfort/ringfort/shardmap"
)

const suspectFor = 5 * time.Second

// suspects are the nodes that have failed recently. The zero value is ready for concurrent use.
type suspects struct {
	mu    sync.Mutex
	until map[shardmap.NodeID]time.Time
}

func (s *suspects) add(node shardmap.NodeID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.until == nil {
		s.until = make(map[shardmap.NodeID]time.Time)
	}
	now := time.Now()
	maps.DeleteFunc(s.until, func(_ shardmap.NodeID, until time.Time) bool { return until.Before(now) })
	s.until[node] = now.Add(suspectFor)
}

func (s *suspects) has(node shardmap.NodeID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	until, listed := s.until[node]
	return listed && time.Now().Before(until)
}
