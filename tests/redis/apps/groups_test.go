//go:build unix

package apps

import (
	"context"
	"errors"
	"flag"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/ringfort/ringfort/tests/harness"
	"github.com/ringfort/ringfort/tests/redis/internal/ledger"
	"github.com/ringfort/ringfort/tests/workload/groups"
)

var groupEntries = flag.Int("apps.entries", 100_000, "the least number of entries in TestCG1_AGroupLosesNoEntry")

// Workers on all nodes continue through splits, pauses and kills of the leader, and also break their own connections.
func TestCG1_AGroupLosesNoEntry(t *testing.T) {
	balancer := ledger.StartBalancer(t, new(ledger.Ledger))
	faults := ringfort(3)(t, balancer, groups.Stream)
	load := groups.New(groups.Options{
		Dial: func(ctx context.Context, address string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", address)
		},
		Addresses: []string{balancer.Address}, Workers: 12, Batch: 50, Think: 50 * time.Millisecond,
	})
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var working sync.WaitGroup
	t.Cleanup(working.Wait)
	working.Go(func() { load.Work(1, ctx.Done()) })
	addShare := func() {
		goal := load.Counts()[groups.Added] + *groupEntries/(len(faults)+1) + 1
		harness.Eventually(t, "the workers add entries", timeout, func() bool { return load.Counts()[groups.Added] >= goal })
	}
	for _, f := range faults {
		addShare()
		if f.aim != nil {
			f.aim()
		}
		t.Logf("%s after %d entries", f.name, load.Counts()[groups.Added])
		f.inject()
	}
	addShare()
	stop()
	working.Wait()

	draining, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	t.Log(load.Counts())
	harness.Check(t, errors.Join(load.Drain(draining), groups.Enough(load.Counts())))
}
