package gossip

import (
	"context"
	"net"
	"sync"
	"testing"
	"time"
)

// lossyFilter loses everything while it is set.
type lossyFilter struct {
	mu    sync.Mutex
	lossy bool
	lost  map[bool]int // datagrams, by outgoing
	dials int
}

func (s *lossyFilter) set(rages bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lossy = rages
}

func (s *lossyFilter) Datagram(_ string, outgoing bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.lossy {
		s.lost[outgoing]++
	}
	return !s.lossy
}

func (s *lossyFilter) Dial(ctx context.Context, address string) (net.Conn, error) {
	s.mu.Lock()
	rages := s.lossy
	s.dials++
	s.mu.Unlock()
	if rages {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	var d net.Dialer
	return d.DialContext(ctx, "tcp", address)
}

// A member whose datagrams and connections are lost is taken for dead, and seen again
// when they are not.
func TestFilter(t *testing.T) {
	a := start(t, options(1, ""))
	s := &lossyFilter{lost: make(map[bool]int)}
	o := options(2, "", a.Address())
	o.Filter = s
	o.Timing.Dial = 500 * time.Millisecond // a lost connection waits for this long
	b := start(t, o)
	await(t, a, "both", sees(1, 2))
	await(t, b, "both", sees(1, 2))
	s.set(true)
	await(t, b, "itself only", sees(2))
	s.set(false)
	await(t, a, "both again", sees(1, 2))
	await(t, b, "both again", sees(1, 2))
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.lost[true] == 0 || s.lost[false] == 0 || s.dials == 0 {
		t.Errorf("lost %v, %d dials", s.lost, s.dials)
	}
}
