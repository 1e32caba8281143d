package etcd

import (
	"context"
	"maps"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/ports/etcd/members"
)

const (
	superviseEvery = time.Second
	// leaderlessChecks is how many checks in a row end a stream that requires a leader. An election is over sooner.
	leaderlessChecks = 3
	// A new call that requires a leader waits through a leadership transfer, which is routine here.
	leaderPolls     = 25
	leaderPollEvery = 20 * time.Millisecond
)

// supervised is a call that may last for long.
type supervised struct {
	*call
	end         context.CancelCauseFunc
	needsLeader bool
	leaderless  int // only the supervisor uses it
}

func requiresLeader(ctx context.Context) bool {
	return firstValue(ctx, rpctypes.MetadataRequireLeaderKey) == rpctypes.MetadataHasLeader
}

func (s *Server) hasLeader(c *call) bool {
	return s.o.Cluster.Led(members.ShardOf(s.o.Executor.Map(), &c.session))
}

func (s *Server) awaitLeader(c *call) error {
	for polls := 0; !s.hasLeader(c); polls++ {
		if polls == leaderPolls || clock.Sleep(c, leaderPollEvery) != nil {
			return rpctypes.ErrGRPCNoLeader
		}
	}
	return nil
}

// supervise returns a context that ends, with the reason as its cause, when the call must not continue.
func (s *Server) supervise(c *call) (ctx context.Context, done func()) {
	ctx, end := context.WithCancelCause(c)
	stop := context.AfterFunc(s.stopping, func() { end(rpctypes.ErrGRPCStopped) })
	entry := &supervised{call: c, end: end, needsLeader: requiresLeader(c)}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.supervised[entry] = struct{}{}
	return ctx, func() {
		stop()
		end(nil)
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.supervised, entry)
	}
}

// runSupervisor runs until the server stops.
func (s *Server) runSupervisor() {
	for clock.Sleep(s.stopping, superviseEvery) == nil {
		s.updateHealth()
		s.mu.Lock()
		calls := slices.Collect(maps.Keys(s.supervised))
		s.mu.Unlock()
		for _, c := range calls {
			if reason := s.check(c); reason != nil {
				c.end(reason)
			}
		}
	}
}

// check says why a call must end, or returns nil.
func (s *Server) check(c *supervised) error {
	if err := c.session.CheckUser(c); err != nil {
		return err
	}
	if err := s.o.Executor.Authorize(c, portName, access.Keys); err != nil { // it verifies a certificate again
		return err
	}
	if !c.needsLeader || s.hasLeader(c.call) {
		c.leaderless = 0
		return s.o.Guard.NotPrimary()
	}
	c.leaderless++
	if c.leaderless >= leaderlessChecks {
		return rpctypes.ErrGRPCNoLeader
	}
	return nil
}
