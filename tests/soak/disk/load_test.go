//go:build linux

package disk

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"testing"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/shardmap"
	"github.com/ringfort/ringfort/tests/harness"
	"github.com/ringfort/ringfort/tests/workload"
)

const (
	workersPerShard = 2
	keysPerWorker   = 100
	// pause keeps the load steady and the machine free for the nodes.
	pause = 5 * time.Millisecond
	// timeout is how long a call may take. A leader that is lost must be replaced
	// within it, so a call that fails for want of one is a fault.
	timeout = 10 * time.Second
)

// load works on all shards until it is stopped. As its client's tracer, it notes when each shard last
// served.
type load struct {
	*workload.Load
	t   *testing.T
	kv  *client.Client
	mix workload.Mix

	mu       sync.Mutex
	last     map[uint64]map[string]time.Time // by shard, the last success of each kind of operation
	gap      time.Duration                   // the longest time between two puts of a shard
	refused  map[string]int                  // for want of space, by kind of operation
	failures []error
}

// startLoad spreads the leaders, and begins a mix with workers for each shard.
func startLoad(c *cluster, mix workload.Mix) *load {
	c.t.Helper()
	l := &load{t: c.t, mix: mix, last: map[uint64]map[string]time.Time{}, refused: map[string]int{}}
	l.mix.Prefix, l.mix.Workers, l.mix.Keys = "load/", workersPerShard, keysPerWorker
	for _, s := range c.spread() {
		if !s.System {
			l.mix.Tags, l.last[s.ID] = append(l.mix.Tags, tagOf(s)), map[string]time.Time{}
		}
	}
	l.kv = c.Client(client.WithTimeout(timeout), client.WithBlock(), client.WithTracer(l))
	l.Load = workload.Start(l.mix, l.kv, 1, workload.Span{Most: 2 * pause}, timeout)
	c.t.Cleanup(l.Stop)
	return l
}

// tagOf finds a hash tag whose keys are the shard's.
func tagOf(s harness.Shard) string {
	for i := 0; ; i++ {
		tag := fmt.Sprintf("{t%d}", i)
		if slot := shardmap.SlotOf([]byte(tag)); slot >= s.From && slot < s.To {
			return tag
		}
	}
}

func (*load) TraceStart(ctx context.Context, _ client.CallInfo) context.Context { return ctx }

func (l *load) TraceEnd(_ context.Context, call client.CallInfo) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch last := l.last[call.Shard]; {
	case errors.Is(call.Err, client.ErrNoSpace) && !errors.Is(call.Err, client.ErrInDoubt):
		l.refused[call.Op]++
	case call.Err != nil && !errors.Is(call.Err, client.ErrNotFound):
		l.failures = append(l.failures, call.Err)
	case last != nil: // The scan of the check has no shard.
		if before, ok := last["put"]; ok && call.Op == "put" {
			l.gap = max(l.gap, time.Since(before))
		}
		last[call.Op] = time.Now()
	}
}

// since reports whether operations of a kind have succeeded in all shards since then.
func (l *load) since(kind string, then time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, last := range l.last {
		if !last[kind].After(then) {
			return false
		}
	}
	return true
}

// refusals copies how many operations were refused for want of space, by kind.
func (l *load) refusals() map[string]int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return maps.Clone(l.refused)
}

// longestGap is the longest time between two puts of a shard.
func (l *load) longestGap() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.gap
}

// check ends the load. Nothing may be lost, and calls may have failed only for want of space.
func (l *load) check() {
	l.t.Helper()
	err := l.mix.Check(l.t.Context(), l.Load, l.kv)
	if err := errors.Join(err, errors.Join(l.failures[:min(len(l.failures), 10)]...)); err != nil {
		l.t.Error(err)
	}
	l.t.Logf("%d writes were acknowledged; refused for want of space: %v", l.Writes(), l.refused)
}
