package kvserver

import (
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/wake"
)

// idlePingSpacing, times the number of streams, is how often an idle client may ping. Idle clients
// together then send at most 1,000 pings per second.
const idlePingSpacing = time.Millisecond

// SetDegraded tells the clients whether they should prefer other nodes. It does not block.
func (s *Server) SetDegraded(degraded bool) {
	a := s.audience
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.degraded == degraded {
		return
	}
	a.degraded = degraded
	health := a.healthLocked()
	for st := range a.onDemand {
		st.outbox.pushHealth(health)
	}
}

func (a *audience) healthLocked() *kvv1.NodeHealth {
	interval := time.Duration(len(a.onDemand)) * idlePingSpacing
	return &kvv1.NodeHealth{Degraded: a.degraded, IdlePingIntervalMs: uint32(interval.Milliseconds())}
}

func (a *audience) tellHealth(st *stream) {
	a.mu.Lock()
	defer a.mu.Unlock()
	st.outbox.pushHealth(a.healthLocked())
}

func (b *outbox) pushHealth(health *kvv1.NodeHealth) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.mu.notices.health = health
	wake.Up(b.wake)
}
