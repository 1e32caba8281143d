package groups

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/tests/respclient"
)

// The streams. Entries of the second are deleted once they are acknowledged.
const (
	Stream         = "group-events"
	deletingStream = "group-jobs"
)

// Added is the key of Counts for acknowledged additions.
const Added = "added"

// Ways are the keys of Counts for deliveries.
var Ways = []string{"read", "blocking read", "read of both", "transaction", "script", "history", "claim", "autoclaim"}

var streams = []string{Stream, deletingStream}

// Options configure a Load. All are required.
type Options struct {
	Dial      respclient.Dial
	Addresses []string // of plain Redis ports
	Workers   int
	Batch     int           // the most entries that a worker adds or takes at once
	Think     time.Duration // its longest pause
}

// Load is the workload and its ledger.
type Load struct {
	opts Options
	*ledger
}

// New returns a workload for a cluster that does not have its streams.
func New(opts Options) *Load { return &Load{opts, newLedger()} }

func (l *Load) newWorker(seed uint64, n int) *worker {
	return &worker{
		Load: l, name: fmt.Sprint("worker-", n), rng: rand.New(rand.NewPCG(seed, uint64(n))),
		redis: respclient.New(l.opts.Dial, l.opts.Addresses[n%len(l.opts.Addresses)]),
	}
}

// Work runs until stop is closed.
func (l *Load) Work(seed uint64, stop <-chan struct{}) {
	var all sync.WaitGroup
	for n := range l.opts.Workers {
		w := l.newWorker(seed, n)
		all.Go(func() {
			defer w.redis.Close()
			for {
				select {
				case <-stop:
					return
				case <-time.After(time.Duration(1 + w.rng.Int64N(int64(l.opts.Think)))):
					w.step()
				}
			}
		})
	}
	all.Wait()
}

// Drain handles the remaining entries after Work and all faults have ended, and returns the violations.
func (l *Load) Drain(ctx context.Context) error {
	w := l.newWorker(0, l.opts.Workers)
	defer w.redis.Close()
	for _, stream := range streams {
		for !w.drain(stream) {
			if err := clock.Sleep(ctx, time.Millisecond); err != nil {
				return errors.Join(fmt.Errorf("%s was not drained: %w", stream, err), l.verdict())
			}
		}
	}
	return l.verdict()
}

// Enough returns an error unless each way has delivered an entry. One that only fails violates nothing.
func Enough(counts map[string]int) error {
	var errs []error
	for _, way := range Ways {
		if counts[way] == 0 {
			errs = append(errs, fmt.Errorf("no %s delivered an entry", way))
		}
	}
	return errors.Join(errs...)
}
