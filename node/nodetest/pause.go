package nodetest

import (
	"context"
	"sync"
	"time"

	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/testing/hang"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/shardmap"
)

// gossipNotices is about how long real gossip takes to give up on a silent node.
const gossipNotices = 5 * time.Second

type pause struct {
	point hang.Point

	mu      sync.Mutex
	noticed *time.Timer // tells gossip; nil while the node runs
}

// Pause stops the node as SIGSTOP would, as far as a bubble allows. No bytes reach or leave it, and
// its log syncs, its state machines and the timer that measures its lateness wait. Gossip notices
// after five seconds. Its other timers, including Raft's, keep running.
//
// Pauses are independent of cuts and do not nest. The end of a life also ends a pause.
func (s *Server) Pause() (resume func()) {
	s.pause.mu.Lock()
	defer s.pause.mu.Unlock()
	if s.pause.noticed == nil {
		s.pause.point.Begin()
		s.cluster.Network.setPaused(s.Index, true)
		s.pause.noticed = time.AfterFunc(gossipNotices, s.cluster.hub.touch)
	}
	return s.resume
}

func (s *Server) resume() {
	s.pause.mu.Lock()
	defer s.pause.mu.Unlock()
	if s.pause.noticed == nil {
		return
	}
	s.pause.point.End()
	s.cluster.Network.setPaused(s.Index, false)
	if !s.pause.noticed.Stop() {
		s.cluster.hub.touch()
	}
	s.pause.noticed = nil
}

// Throttle pauses the node for the first part of every period, until end is called or the test ends.
func (s *Server) Throttle(stopped, period time.Duration) (end func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var cycle sync.WaitGroup
	cycle.Go(func() {
		for ctx.Err() == nil {
			resume := s.Pause()
			_ = clock.Sleep(ctx, stopped) // the loop checks ctx
			resume()
			_ = clock.Sleep(ctx, period-stopped)
		}
	})
	end = func() {
		cancel()
		cycle.Wait()
	}
	s.cluster.tb.Cleanup(end)
	return end
}

// tunePauses comes after Options.Tune, which may replace the hooks.
func (s *Server) tunePauses(o *raftstore.Options) {
	tick, beforeSync, beforeApply := o.Events.Tick, o.Hooks.BeforeSync, o.Hooks.BeforeApply
	o.Events.Tick = func(due time.Time, syncTime time.Duration) {
		s.pause.point.Pass()
		tick(due, syncTime)
	}
	o.Hooks.BeforeSync = func() {
		if s.pause.point.Pass(); beforeSync != nil {
			beforeSync()
		}
	}
	o.Hooks.BeforeApply = func(shard shardmap.ShardID) {
		if s.pause.point.Pass(); beforeApply != nil {
			beforeApply(shard)
		}
	}
}

func (n *Network) setPaused(node int, paused bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if paused {
		n.paused[node] = time.Now()
		return
	}
	delete(n.paused, node)
	close(n.healed)
	n.healed = make(chan struct{})
}

// pausedFor reports whether an end of a link has been paused for at least d. The caller holds n.mu.
func (n *Network) pausedFor(l link, d time.Duration) bool {
	for node, since := range n.paused {
		if (node == l.from || node == l.to) && time.Since(since) >= d {
			return true
		}
	}
	return false
}
