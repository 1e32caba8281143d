package clients

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/jobs/dump"
	"github.com/ringfort/ringfort/node/nodetest"
)

func TestLeaderLeasesSaveARoundTrip(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const roundTrip, callers, gets = 10 * time.Millisecond, 48, 25
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Shards: 6, Latency: roundTrip / 2, Configure: func(_ int, c *config.Config) { c.LeaderLeases = true }})
		open := func(opts ...client.Option) *client.Client {
			kv, err := client.Open(t.Context(), c.Servers[0].Address(), append(opts, client.WithDialer(c.Dial), client.WithClock(clock.NewVirtual()))...)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = kv.Close() })
			return kv
		}
		kv, next := open(), 0
		roundTrips := func() float64 {
			began := time.Now()
			var running sync.WaitGroup
			for caller := range callers {
				running.Go(func() {
					time.Sleep(time.Duration(caller) * roundTrip / callers)
					for i := range gets {
						if _, err := kv.Get(t.Context(), fmt.Sprint("key", next, caller, i)); !errors.Is(err, client.ErrNotFound) {
							t.Error(err)
						}
					}
				})
			}
			running.Wait()
			next++
			return float64(time.Since(began)-roundTrip) / float64(gets*roundTrip)
		}
		expect := func(when string, want float64) {
			roundTrips() // finds the leaders and turns their switches on
			got := roundTrips()
			if t.Logf("%s: %.3f round trips", when, got); got < want-0.05 || got > want+0.05 {
				t.Errorf("want %.0f", want)
			}
		}
		set := func(value string) {
			if _, err := c.SetSetting(t.Context(), "leader-leases", value); err != nil {
				t.Fatal(err)
			}
		}
		expect("with the flag", 1)
		set("off")
		expect("turned off", 2)
		set("on")
		expect("turned on", 1)
		kv = open(client.WithCache(1<<20), client.WithLeases("key"))
		expect("granting cache leases (LL6)", 2)
	})
}

func TestBackupsAndDumpsLeaveOutTheLeaseSwitch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		// A single node has no successor, so it stops with the switch on.
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 1, Shards: 1, Configure: func(_ int, c *config.Config) { c.LeaderLeases = true }})
		s := c.Servers[0]
		kv, err := client.Open(t.Context(), s.Address(), client.WithDialer(c.Dial), client.WithClock(clock.NewVirtual()))
		must(err)
		_, putErr := kv.Put(t.Context(), "k", []byte("v"))
		_, getErr := kv.Get(t.Context(), "k")
		must(errors.Join(putErr, getErr, kv.Close()))

		must(c.ScheduleBackups(t.Context(), &adminv1.BackupSchedule{Location: "/backups", EveryUs: 10e6}))
		time.Sleep(30 * time.Second)
		if status, _ := c.Backups(); status.GetProgress().GetLast().GetRecords() != 1 {
			t.Errorf("want a backup of one record: %v", status)
		}

		must(s.Stop())
		var out strings.Builder
		if _, err := dump.Shard(&out, s.Image(), "/data", 2, time.Now()); err != nil || out.String() != `{"key":"k","value":"v"}`+"\n" {
			t.Errorf("dumped %q: %v", out.String(), err)
		}

		must(s.Start())
		must(c.AwaitLeaders(t.Context()))
		if s.Node().Store().Counters().LeaseWaits == 0 {
			t.Error("the test needs a shard whose switch is on")
		}
	})
}
