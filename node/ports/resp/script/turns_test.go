package script

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
	"github.com/ringfort/ringfort/node/ports/resp/timelimit"
)

// tenant runs scripts that compute for a given virtual time.
type tenant struct {
	*testing.T
	engine *Engine
	share  *clientmem.Pool
}

func withTenants(t *testing.T, test func(a, b tenant)) {
	synctest.Test(t, func(t *testing.T) {
		e := newEngine()
		e.lanes = newLanes(1, e.lanes.memory)
		test(tenant{t, e, e.lanes.memory.NewShare(nil)}, tenant{t, e, e.lanes.memory.NewShare(nil)})
		for _, l := range []*lane{&e.lanes.light, &e.lanes.heavy} {
			if l.running != 0 || len(l.queues) != 0 {
				t.Errorf("a lane is left with %d runs and %d queues", l.running, len(l.queues))
			}
		}
	})
}

const workUnit = 10 * time.Millisecond

// run follows each unit of work with a read if reads is set. A run of more than one unit is heavy.
func (u tenant) run(ctx context.Context, work time.Duration, reads bool) (*Handle, error) {
	source := fmt.Sprintf(`for i = 1, %d do redis.call("work") for j = 1, 300 do end end`, work/workUnit)
	if work > workUnit {
		source = fmt.Sprintf(`string.rep("x", %d) `, lightMemory) + source
	}
	h := new(Handle)
	_, err := u.engine.Run(ctx, load(u.T, u.engine, source), Call{Share: u.share, Handle: h, Command: func([][]byte) protocol.Value {
		<-time.After(workUnit)
		if reads {
			h.Wait("", func() { <-time.After(time.Millisecond) })
		}
		return protocol.OK
	}})
	return h, err
}

// flood starts runs, each of which must succeed or be told to try again.
func (u tenant) flood(runs int, work time.Duration) (wait func()) {
	var running sync.WaitGroup
	for range runs {
		running.Go(func() {
			if _, err := u.run(u.Context(), work, false); err != nil && !strings.HasPrefix(err.Error(), "TRYAGAIN ") {
				u.Errorf("a script within all limits got %v", err)
			}
		})
	}
	synctest.Wait()
	return running.Wait
}

func TestUL8_UsersTakeTurns(t *testing.T) {
	for name, test := range map[string]struct {
		runs        int
		theirs, own time.Duration
	}{
		"light":      {20 * maxLightRuns, workUnit, workUnit},
		"heavy":      {8, 3 * time.Second, 10 * workUnit},
		"full queue": {maxQueuedRuns + 5, 3 * time.Second, 10 * workUnit},
	} {
		t.Run(name, func(t *testing.T) {
			withTenants(t, func(greedy, other tenant) {
				defer greedy.flood(test.runs, test.theirs)()
				began := time.Now()
				h, err := other.run(other.Context(), test.own, true)
				if took := time.Since(began); err != nil || took > 4*test.own { // in virtual time
					other.Errorf("a script of %v took %v: %v", test.own, took, err)
				}
				if h.Ran != test.own {
					other.Errorf("it is charged for %v, want %v", h.Ran, test.own)
				}
			})
		})
	}
}

func TestUL8_WaitingDoesNotCountAsRunning(t *testing.T) {
	withTenants(t, func(u, _ tenant) {
		const work = timelimit.Running - time.Second
		defer u.flood(1, work)()
		transaction, stop := timelimit.Start(u.Context())
		defer stop()
		if _, err := u.run(transaction, work, false); err != nil {
			u.Error(err)
		}
	})
}

func TestUL8_AWaitEndsInTryAgain(t *testing.T) {
	for _, left := range []time.Duration{timelimit.Total, time.Second} {
		withTenants(t, func(u, _ tenant) {
			transaction, stop := timelimit.Start(u.Context())
			defer stop()
			timelimit.Wait(transaction, func() { <-time.After(timelimit.Total - left) })
			defer u.flood(2, 3*time.Second)()
			if _, err := u.run(transaction, time.Second, false); err == nil || !strings.HasPrefix(err.Error(), "TRYAGAIN ") {
				u.Errorf("with %v left: got %v", left, err)
			}
		})
	}
}
