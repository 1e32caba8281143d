package kvserver

import (
	"math"
	"sync/atomic"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/clientmem"
)

// waiter is the responder of a unary call or a batch.
//
// A shard can answer thousands of reads before the first of their goroutines runs again, so large values
// are charged when they are delivered, until the caller can charge them itself.
type waiter struct {
	server     *Server
	deliveries chan delivery
	charged    atomic.Int64 // negative once the caller has left
}

// newWaiter returns a waiter that has room for so many deliveries, and must be closed.
func (s *Server) newWaiter(deliveries int) *waiter {
	return &waiter{server: s, deliveries: make(chan delivery, deliveries)}
}

func (w *waiter) deliver(d delivery) {
	bytes := 0
	for i := range d.answers {
		bytes += valueBytes(&d.answers[i])
	}
	if bytes > clientmem.Allowance {
		w.charge(d, bytes)
	}
	w.deliveries <- d
}

func (w *waiter) charge(d delivery, bytes int) {
	s := w.server
	if !d.reads {
		s.memory.Adjust(bytes) // the writes have been applied
	} else if !s.memory.Reserve(bytes, 0) {
		refusal := s.failure(0, s.refuseForMemory())
		for i := range d.answers {
			if a := &d.answers[i]; a.Error == nil {
				*a = kvv1.Answer{Id: a.Id, Error: refusal}
			}
		}
		return
	}
	if w.charged.Add(int64(bytes)) < 0 {
		s.memory.Adjust(-bytes)
	}
}

func (w *waiter) close() {
	if bytes := w.charged.Swap(math.MinInt64); bytes > 0 {
		w.server.memory.Adjust(-int(bytes))
	}
}
