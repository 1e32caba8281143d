package workload

import (
	"flag"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/kvtest"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/tests/checker"
	"github.com/ringfort/ringfort/tests/history"
)

var originSeeds = flag.Uint64("origin.n", 2, "seeds of the workload read-through")

// runOrigin runs the workload against a server without faults, in virtual time.
func runOrigin(t *testing.T, o *Origin, seed uint64) (verdict checker.Verdict) {
	synctest.Test(t, func(t *testing.T) {
		server, began := kvtest.NewServer(t), time.Now()
		o.Open = func(opts ...client.Option) (*client.Client, error) { return server.Client(opts...), nil }
		o.Dial = server.Dial
		o.InDoubtTTL = []time.Duration{3 * time.Second, 500 * time.Millisecond}[seed%2]
		running := make(chan struct{})
		close(running)
		var ops history.Recorder
		w := &World{
			Clients: []*client.Client{server.Client()}, Record: ops.Add, Seed: seed, Timeout: 3 * time.Second,
			Now: func() time.Duration { return time.Since(began) },
		}
		for range CacheHolders {
			w.Holders = append(w.Holders, Holder{Client: server.Client(HolderOptions()...), Running: func() <-chan struct{} { return running }})
		}
		stop := make(chan struct{})
		time.AfterFunc(30*time.Second, func() { close(stop) })
		o.Work(w, stop)
		if err := o.Settle(t.Context(), w); err != nil {
			t.Error(err)
		}
		verdict = o.Checker().Check(ops.Ops())
	})
	return verdict
}

// A driver can report a cancellation although its commit is applied. A writer that then returns without
// an invalidation leaves the old value for the whole TTL.
func TestRT11_TheCheckerFindsWritersThatOnlyInvalidate(t *testing.T) {
	unsafe := runOrigin(t, &Origin{WithoutChange: true}, 1)
	if !slices.ContainsFunc(unsafe.Violations, func(v checker.Violation) bool { return v.Anomaly == staleTooLong }) {
		t.Errorf("no stale value was found in %d reads: %v", unsafe.Checked, unsafe.Err())
	}
}

// The simulator adds the faults of a cluster and evictions. Without them, a seed is much cheaper.
func TestRT10_RT11_RT12_WritersFailAtEveryStep(t *testing.T) {
	total := make(map[string]int)
	for seed := range *originSeeds {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			o := new(Origin)
			if err := runOrigin(t, o, seed).Err(); err != nil {
				t.Error(err)
			}
			for what, n := range o.Counts() {
				total[what] += n
			}
		})
	}
	for _, what := range append(OriginMishaps(), originTimedReads, originChanges, originMismatches) {
		if total[what] == 0 {
			t.Errorf("no seed counted %q", what)
		}
	}
}
