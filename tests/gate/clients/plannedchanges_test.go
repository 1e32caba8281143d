package clients

import (
	"context"
	"errors"
	"iter"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	plannedAccounts = 12
	// readerPause is longer than a stop takes that waits for nobody.
	readerPause = 700 * time.Millisecond
)

// addUp adds the values of a scan to sum. It pauses at the first item, and returns the last key.
func addUp(items iter.Seq2[client.Item, error], sum *int) (last string, _ error) {
	for item, err := range items {
		if err != nil {
			return "", err
		}
		if last == "" {
			time.Sleep(readerPause)
		}
		n, _ := strconv.Atoi(string(item.Value)) // the padding is no number
		*sum += n
		last = item.Key
	}
	return last, nil
}

// slowReaders each return the sum of all accounts.
var slowReaders = []func(a application) (sum int, err error){
	func(a application) (sum int, err error) {
		_, err = addUp(a.Scan(a.t.Context(), busyDir), &sum)
		return sum, err
	},
	func(a application) (sum int, err error) {
		var report client.ScanReport
		for last := ""; ; {
			page := a.Scan(a.t.Context(), busyDir, client.At(report.Token()), client.StartAfter(last), client.Limit(5), client.WithReport(&report))
			if last, err = addUp(page, &sum); last == "" {
				return sum, err
			}
		}
	},
	func(a application) (sum int, _ error) {
		snap, err := a.Snapshot(a.t.Context(), busyDir)
		if err != nil {
			return 0, err
		}
		defer snap.Close()
		for i := range plannedAccounts {
			item, err := snap.Get(a.t.Context(), account(i))
			if err != nil {
				return 0, err
			}
			n, _ := strconv.Atoi(string(item.Value))
			sum += n
			time.Sleep(readerPause / 4)
		}
		return sum, nil
	},
}

// readBesideTransfers runs a writer and 25 slow readers until stop is called.
func (a application) readBesideTransfers() (stop func()) {
	a.fill(plannedAccounts, account, "0")
	a.put(account(0)+"/padding", strings.Repeat("x", 70<<10)) // it ends the first page
	var running sync.WaitGroup
	var stopped atomic.Bool
	running.Go(func() {
		for i := 0; !stopped.Load(); i++ {
			from, to := account(i%(plannedAccounts-1)), account(plannedAccounts-1)
			if _, err := a.Txn().Then(client.OpAdd(from, -1), client.OpAdd(to, 1)).Commit(a.t.Context(), client.CrossSlot()); err != nil {
				a.t.Error(err)
			}
			time.Sleep(100 * time.Millisecond)
		}
	})
	for i := range 25 {
		running.Go(func() {
			time.Sleep(time.Duration(i) * readerPause / 25)
			for !stopped.Load() {
				if sum, err := slowReaders[i%len(slowReaders)](a); sum != 0 || err != nil {
					a.t.Errorf("reader %d has the sum %d: %v", i, sum, err)
					return
				}
			}
		})
	}
	return func() { stopped.Store(true); running.Wait() }
}

func TestRG10_PlannedChangesEndNoReader(t *testing.T) {
	for name, change := range map[string]func(*testing.T, *nodetest.Cluster){
		"a rolling restart": func(t *testing.T, c *nodetest.Cluster) {
			for _, s := range c.Servers {
				began := time.Now()
				nodetest.Restart(t, s)
				if took := time.Since(began); took > 7*time.Second {
					t.Errorf("the restart of %s has taken %v", s.Name, took)
				}
				c.AwaitServed(t)
				time.Sleep(time.Second)
			}
		},
		"moves": func(t *testing.T, c *nodetest.Cluster) {
			for range 3 {
				with, without := c.Holders(2)
				if _, err := c.Move(t, 2, with[len(with)-1], without[0]); err != nil {
					t.Fatal(err)
				}
				time.Sleep(2 * time.Second)
			}
		},
		"a purge": func(t *testing.T, c *nodetest.Cluster) {
			if err := c.PurgeHistory(t.Context()); err != nil {
				t.Fatal(err)
			}
		},
		"a reshard to one shard": func(t *testing.T, c *nodetest.Cluster) {
			if _, err := c.Reshard(t.Context(), &adminv1.ReshardRequest{Shards: 1}); err != nil {
				t.Fatal(err)
			}
			nodetest.Await(t, "one shard is left", func() bool { return len(c.Servers[0].Arcs()) == 1 })
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := nodetest.Start(t, nodetest.Options{Nodes: 4, Shards: 3, Production: strings.Contains(name, "reshard")})
				defer openApplication(t, c).readBesideTransfers()()
				time.Sleep(2 * time.Second)
				change(t, c)
			})
		})
	}
}

func TestRG10_ASnapshotOutlastsTheReplicasThatItShows(t *testing.T) {
	const keys = 40
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Nodes: 2, Shards: 1, ReplicationFactor: 1})
		here, there := c.Servers[0], c.Servers[1]
		c.PlaceOn(t, 2, here)
		app, reader := openApplication(t, c), readerOfNode(t, c)
		app.fill(keys, account, "o")
		id := reader.keep(kvv1.Keep_KEEP_ALL_KEYS)
		for _, s := range []*nodetest.Server{there, here} {
			app.fill(2*keys, account, "n")
			c.PlaceOn(t, 2, s)
			time.Sleep(20 * time.Second) // for the removal of the old replica
			app.scan()                   // it fills the row caches with the new values
			page := reader.scan(&kvv1.NodeScanRequest{Snapshot: id, Slots: []*kvv1.Arc{{To: shardmap.Slots}}})
			if page.Snapshot != id || len(page.Items) != keys {
				t.Fatalf("on %s, the scan has %d items and the problem %q", s.Name, len(page.Items), page.SnapshotProblem)
			}
			for i, item := range page.Items {
				if value, err := reader.get(id, account(i)); value != "o" || string(item.Value) != "o" {
					t.Fatalf("key %d is %q in the scan and %q in a get: %v", i, item.Value, value, err)
				}
			}
		}
	})
}

// The range is too large for the pages that are on their way when the stream ends.
func TestRG10_AScanOutlastsItsStream(t *testing.T) {
	const keys = 40
	for name, interrupt := range map[string]func(stalledRead, client.Item){
		"a broken connection":        func(r stalledRead, item client.Item) { r.cluster.Network.Reset(r.serverOf(item).Index) },
		"a stall without a deadline": func(r stalledRead, item client.Item) { r.stall(item, client.DefaultTimeout) },
		"a long stall":               func(r stalledRead, item client.Item) { r.stall(item, 25*time.Second) },
	} {
		synctest.Test(t, func(t *testing.T) {
			c := nodetest.Start(t, nodetest.Options{Shards: 3, WrapDisk: nodetest.BenchmarkDisk})
			r := stalledRead{openApplication(t, c), c, true}
			r.fill(keys, account, "o"+strings.Repeat("-", 4<<10))
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			if name != "a long stall" {
				ctx = t.Context()
			}
			n, err := countOld(r.Scan(ctx, busyDir), func(item client.Item) { interrupt(r, item) })
			if n != keys || err != nil {
				t.Errorf("through %s, the scan has seen %d old values: %v", name, n, err)
			}
		})
	}
}

func TestRG10_AStopWaitsOnlyBrieflyForFirstPagesAndNeverBeyondItsTime(t *testing.T) {
	for _, paused := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c := nodetest.Start(t, nodetest.Options{Nodes: 1})
			app := openApplication(t, c)
			app.fill(100, account, "o")
			least, most := time.Duration(0), 2*time.Second
			if paused {
				least, most = 8*time.Second, 10*time.Second
				next, stop := iter.Pull2(app.Scan(t.Context(), busyDir))
				defer stop()
				next()
			}
			if _, _, err := app.page(busyDir, client.Limit(1)); err != nil {
				t.Fatal(err)
			}
			began := time.Now()
			nodetest.StopNodes(t, c.Servers[0])
			if took := time.Since(began); took < least || took > most {
				t.Errorf("the stop has taken %v, want %v to %v", took, least, most)
			}
		})
	}
}

// The view of the second page is newer than the purge, but its snapshot is not.
func TestRG6_APurgeEndsTheLaterViewsOfAnEarlierSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Nodes: 1})
		app := openApplication(t, c)
		app.fill(10, account, "o"+strings.Repeat("-", 300<<10))
		_, token, err := app.page(busyDir, client.Limit(1))
		if err != nil {
			t.Fatal(err)
		}
		app.put(account(9), "n")
		purged := make(chan error, 1)
		go func() { purged <- c.PurgeHistory(t.Context()) }()
		time.Sleep(3 * time.Second)
		n, err := countOld(app.Scan(t.Context(), busyDir, client.At(token)), func(client.Item) {
			if err := <-purged; err != nil {
				t.Error(err)
			}
		})
		if n == 0 || n == 10 || err == nil || !strings.Contains(err.Error(), "purge") {
			t.Errorf("the page has had %d old values: %v", n, err)
		}
	})
}

func TestRG10_ScansLeaveNoSnapshotsBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Nodes: 1, Configure: nodetest.WithAdmin})
		var calls atomic.Int64
		app := openApplication(t, c, client.WithDialOptions(grpc.WithChainUnaryInterceptor(
			func(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, call grpc.UnaryInvoker, opts ...grpc.CallOption) error {
				if strings.Contains(method, "Snapshots") {
					calls.Add(1)
				}
				return call(ctx, method, req, reply, cc, opts...)
			})))
		want := func(when string, mostCalls int64, err error) {
			time.Sleep(time.Second)
			kept, pinned := metric(t, c, "ringfort_kept_snapshots"), c.Servers[0].Node().Store().Engine().State().Metrics().Snapshots.Count
			if n := calls.Swap(0); err != nil || kept != 0 || pinned != 0 || n > mostCalls {
				t.Errorf("%s, there were %d calls, and %v snapshots are left, %d in the database: %v", when, n, kept, pinned, err)
			}
		}
		app.fill(3, account, "o")
		_, err := countOld(app.Scan(t.Context(), busyDir), nil)
		want("after a small scan", 0, err)
		for range 100 {
			_, _, pageErr := app.page(busyDir)
			err = errors.Join(err, pageErr)
		}
		want("after small scans with reports", 4, err)
		app.fill(100, account, "o")
		_, err = countOld(app.Scan(t.Context(), busyDir), nil)
		want("after a long scan", 1, err)
	})
}
