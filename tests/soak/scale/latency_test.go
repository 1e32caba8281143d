package scale

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/tests/workload"
)

// slowAfter is what a call takes at least that is written down.
const slowAfter = 5 * time.Millisecond

// slowCalls writes down the calls that took long, to be compared with what the nodes log.
type slowCalls struct {
	mu sync.Mutex
	to io.Writer
}

func slowCallsIn(t *testing.T, dir string) *slowCalls {
	t.Helper()
	f, err := os.Create(filepath.Join(dir, "slow-calls"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = f.Close() })
	return &slowCalls{to: f}
}

func (*slowCalls) TraceStart(ctx context.Context, _ client.CallInfo) context.Context { return ctx }

func (s *slowCalls) TraceEnd(_ context.Context, c client.CallInfo) {
	if c.Duration < slowAfter {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	fmt.Fprintf(s.to, "%s %6.1f ms %-3s shard %d, %d attempts, node %s\n", time.Now().Add(-c.Duration).UTC().Format("15:04:05.000"),
		float64(c.Duration.Microseconds())/1000, c.Op, c.Shard, c.Attempts, c.Node)
}

// phase is what clients saw of a part of the run.
type phase struct {
	name     string
	length   time.Duration
	calls    int
	p50, p99 time.Duration
	longest  time.Duration
}

func (p phase) String() string {
	return fmt.Sprintf("%-24s %6.1f s %8d calls   p50 %8v   p99 %8v   longest %v", p.name, p.length.Seconds(), p.calls,
		p.p50.Round(10*time.Microsecond), p.p99.Round(10*time.Microsecond), p.longest.Round(time.Millisecond))
}

// since is the part of the run from a moment until now.
func since(l *workload.Load, name string, began time.Time) phase {
	return partOf(l, name, time.Since(began), began.Before)
}

// around is the second before and the one after each of some moments, which are in order. Unlike a
// whole step it has no calm time in which a node is only waited for.
func around(l *workload.Load, name string, moments []time.Time) phase {
	var length time.Duration
	var last time.Time
	for _, at := range moments {
		length += min(2*time.Second, at.Sub(last))
		last = at
	}
	return partOf(l, name, length, func(ended time.Time) bool {
		return slices.ContainsFunc(moments, func(at time.Time) bool { return ended.Sub(at).Abs() <= time.Second })
	})
}

func partOf(l *workload.Load, name string, length time.Duration, has func(ended time.Time) bool) phase {
	var took []time.Duration
	for _, op := range l.Ops() {
		if has(l.Began.Add(op.Return)) {
			took = append(took, op.Return-op.Call)
		}
	}
	return phaseOf(name, length, took)
}

func phaseOf(name string, length time.Duration, took []time.Duration) phase {
	slices.Sort(took)
	if len(took) == 0 {
		return phase{name: name, length: length}
	}
	return phase{name, length, len(took), took[len(took)/2], took[len(took)*99/100], took[len(took)-1]}
}
