package scale

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringfort/ringfort/client"
)

const (
	workers  = 8
	counters = 64
	// callTimeout is generous: what counts is that no call ends without an answer.
	callTimeout = 30 * time.Second
	// pace is about the time between two calls of a worker, so that the nodes have
	// processor time left to move data.
	pace = 4 * time.Millisecond
)

// load is clients that write and read all the time, and what they were answered.
type load struct {
	client *client.Client
	stop   context.CancelFunc
	ends   sync.WaitGroup
	added  [counters]atomic.Int64 // acknowledged
	put    [workers]int           // the last key that each worker has written

	mu     sync.Mutex
	calls  []timedCall
	errors []error
}

type timedCall struct {
	ended time.Time
	took  time.Duration
}

func newLoad(t *testing.T, c *client.Client) *load {
	ctx, stop := context.WithCancel(t.Context())
	l := &load{client: c, stop: stop}
	for w := range workers {
		rng := rand.New(rand.NewPCG(1, uint64(w)))
		l.ends.Go(func() {
			for ctx.Err() == nil {
				l.call(w, rng)
				time.Sleep(time.Duration(rng.Int64N(int64(2 * pace))))
			}
		})
	}
	return l
}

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

// call adds to a counter, writes a new key, or reads the last one, which must be there.
func (l *load) call(w int, rng *rand.Rand) {
	ctx, began := context.Background(), time.Now() // a call that began is waited for
	var err error
	switch rng.IntN(3) {
	case 0:
		i := rng.IntN(counters)
		if _, err = l.client.Add(ctx, "scale/counter/"+strconv.Itoa(i), 1); err == nil {
			l.added[i].Add(1)
		}
	case 1:
		if _, err = l.client.Put(ctx, key(w, l.put[w]+1), []byte(strconv.Itoa(l.put[w]+1))); err == nil {
			l.put[w]++
		}
	default:
		if l.put[w] > 0 {
			_, err = l.client.Get(ctx, key(w, l.put[w]))
		}
	}
	timed := timedCall{time.Now(), time.Since(began)}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.calls = append(l.calls, timed)
	if err != nil {
		l.errors = append(l.errors, err)
	}
}

func key(worker, number int) string { return fmt.Sprintf("scale/w%d/%d", worker, number) }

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
func (l *load) since(name string, began time.Time) phase {
	return l.part(name, time.Since(began), began.Before)
}

// around is the second before and the one after each of some moments, which are in order. Unlike a
// whole step it has no calm time in which a node is only waited for.
func (l *load) around(name string, moments []time.Time) phase {
	var length time.Duration
	var last time.Time
	for _, at := range moments {
		length += min(2*time.Second, at.Sub(last))
		last = at
	}
	return l.part(name, length, func(ended time.Time) bool {
		return slices.ContainsFunc(moments, func(at time.Time) bool { return ended.Sub(at).Abs() <= time.Second })
	})
}

func (l *load) part(name string, length time.Duration, has func(ended time.Time) bool) phase {
	l.mu.Lock()
	calls := l.calls
	l.mu.Unlock()
	var took []time.Duration
	for _, c := range calls {
		if has(c.ended) {
			took = append(took, c.took)
		}
	}
	slices.Sort(took)
	if len(took) == 0 {
		return phase{name: name, length: length}
	}
	return phase{name, length, len(took), took[len(took)/2], took[len(took)*99/100], took[len(took)-1]}
}

// check ends the load and compares what is there with what was acknowledged.
func (l *load) check(t *testing.T) {
	t.Helper()
	l.stop()
	l.ends.Wait()
	for _, err := range l.errors {
		t.Errorf("a call failed: %v", err)
	}
	for i := range counters {
		item, err := l.client.Get(t.Context(), "scale/counter/"+strconv.Itoa(i))
		if want := strconv.FormatInt(l.added[i].Load(), 10); err != nil || string(item.Value) != want {
			t.Errorf("counter %d is %s, and %s additions were acknowledged: %v", i, item.Value, want, err)
		}
	}
	for w := range workers {
		for n := 1; n <= l.put[w]; n++ {
			if item, err := l.client.Get(t.Context(), key(w, n)); err != nil || string(item.Value) != strconv.Itoa(n) {
				t.Errorf("%s is %q: %v", key(w, n), item.Value, err)
			}
		}
	}
}
