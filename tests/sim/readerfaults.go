package sim

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/node/nodetest"
)

const (
	longestStall = 5 * time.Second
	// crashRecovery is how long after the return of a crashed node its loss still explains an error.
	crashRecovery = time.Second
)

// episodes counts the beginnings and ends of one kind of fault. It is odd during a fault.
type episodes struct{ edges atomic.Int64 }

func (e *episodes) begin() (end func()) {
	e.edges.Add(1)
	return func() { e.edges.Add(1) }
}

// watch returns a function that reports whether there has been such a fault at any time since.
func (e *episodes) watch() (happened func() bool) {
	before := e.edges.Load()
	return func() bool { return before%2 == 1 || e.edges.Load() != before }
}

// injectFaults disturbs one node at a time, in a random order.
func (r *readerScenario) injectFaults() error {
	faults := []func() error{
		func() error { return r.stall(longestStall) },
		func() error { return r.stall(between(r.rng, 300*time.Millisecond, 2*time.Second)) },
		r.restartAll,
	}
	if r.layout.crashes {
		faults = append(faults, r.crashOne, r.crashOne)
	}
	for _, i := range r.rng.Perm(len(faults)) {
		time.Sleep(between(r.rng, time.Second/2, 3*time.Second/2))
		if err := faults[i](); err != nil {
			return err
		}
	}
	time.Sleep(time.Second)
	return nil
}

func (r *readerScenario) anyServer() *nodetest.Server {
	return r.cluster.Servers[r.rng.IntN(len(r.cluster.Servers))]
}

func (r *readerScenario) stall(length time.Duration) error {
	srv := r.anyServer()
	end := r.stalls.begin()
	defer end()
	endOfNode := r.nodeStalls[srv.Index].begin()
	defer endOfNode()
	resume := srv.Pause()
	time.Sleep(length)
	resume()
	return nil
}

// restartAll is a rolling restart.
func (r *readerScenario) restartAll() error {
	end := r.restarts.begin()
	defer end()
	for _, srv := range r.cluster.Servers {
		if err := r.restart(srv, srv.Stop); err != nil {
			return err
		}
	}
	return nil
}

func (r *readerScenario) crashOne() error {
	end := r.crashes.begin()
	defer end()
	srv := r.anyServer()
	err := r.restart(srv, func() error {
		srv.Crash(0, nil)
		return nil
	})
	time.Sleep(crashRecovery)
	return err
}

// restart returns once the node has caught up, as an operator would before the next restart.
func (r *readerScenario) restart(srv *nodetest.Server, stop func() error) error {
	end := r.downtimes[srv.Index].begin()
	defer end()
	if err := stop(); err != nil {
		return fmt.Errorf("stop %s: %w", srv.Name, err)
	}
	time.Sleep(between(r.rng, 0, 300*time.Millisecond))
	if err := srv.Start(); err != nil {
		return err
	}
	for deadline := time.Now().Add(readerTimeout); !followsLeaders(srv); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			return fmt.Errorf("%s has not caught up after its restart", srv.Name)
		}
	}
	time.Sleep(200 * time.Millisecond)
	return nil
}

func followsLeaders(srv *nodetest.Server) bool {
	for _, g := range srv.Node().Store().Groups() {
		if g.Status().Leader == "" {
			return false
		}
	}
	return true
}
