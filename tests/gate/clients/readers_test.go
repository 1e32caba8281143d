package clients

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/node/nodetest"
)

func account(i int) string { return fmt.Sprintf("d/%05d", i) }

func (a application) fill(n int, key func(int) string, value string) {
	a.t.Helper()
	all := make([]client.KV, n)
	for i := range all {
		all[i] = client.KV{Key: key(i), Value: []byte(value)}
	}
	if _, err := a.PutMany(a.t.Context(), all); err != nil {
		a.t.Fatal(err)
	}
}

// transfer keeps moving amounts between accounts, whose sum is 0, until stop is called.
func (a application) transfer(writers, accounts int) (stop func()) {
	a.fill(accounts, account, "0")
	var running sync.WaitGroup
	var stopped atomic.Bool
	for w := range writers {
		running.Go(func() {
			for rng := nodetest.Rand(uint64(w)); !stopped.Load(); time.Sleep(time.Millisecond) {
				from, to, amount := account(rng.IntN(accounts)), account(rng.IntN(accounts)), 1+rng.Int64N(1000)
				if _, err := a.Txn().Then(client.OpAdd(from, -amount), client.OpAdd(to, amount)).Commit(a.t.Context(), client.CrossSlot()); err != nil {
					a.t.Error(err)
					return
				}
			}
		})
	}
	return func() { stopped.Store(true); running.Wait() }
}

// sumOf and sumOfAccounts leave errors to the transaction, which reports them.
func sumOf(tx *client.Tx, keys client.Keys) (sum int) {
	for item := range tx.Scan(keys) {
		n, _ := strconv.Atoi(string(item.Value))
		sum += n
	}
	return sum
}

func sumOfAccounts(tx *client.Tx, from, to int) (sum int) {
	var keys []string
	for i := from; i < to; i++ {
		keys = append(keys, account(i))
	}
	results, _ := tx.GetMany(keys...)
	for _, r := range results {
		n, _ := strconv.Atoi(string(r.Item.Value))
		sum += n
	}
	return sum
}

func TestRG6_ASlowViewSeesTheRightSum(t *testing.T) {
	const accounts, half = 200, 100
	compute := func() int { time.Sleep(10 * time.Second); return 0 }
	synctest.Test(t, func(t *testing.T) {
		app := openApplication(t, nodetest.Start(t, nodetest.Options{Nodes: 5, Shards: 6, Latency: 5 * time.Millisecond}))
		defer app.transfer(4, accounts)()
		var readers sync.WaitGroup
		defer readers.Wait()
		for name, read := range map[string]func(*client.Tx) int{
			"one scan": func(tx *client.Tx) int { return sumOf(tx, busyDir) + compute() },
			"gets": func(tx *client.Tx) int {
				return sumOfAccounts(tx, 0, half) + compute() + sumOfAccounts(tx, half, accounts)
			},
			"two scans": func(tx *client.Tx) int {
				return sumOf(tx, busyDir.Within("", account(half))) + compute() + sumOf(tx, busyDir.Within(account(half), ""))
			},
			"a scan and gets": func(tx *client.Tx) int {
				return sumOf(tx, busyDir.Within("", account(half))) + compute() + sumOfAccounts(tx, half, accounts)
			},
		} {
			readers.Go(func() {
				var sum int
				var e client.Explanation
				err := app.View(t.Context(), func(tx *client.Tx) error { sum = read(tx); return nil }, client.Explain(&e))
				if err != nil || sum != 0 || e.Runs < 1 || e.Runs > 2 {
					t.Errorf("%s: the sum is %d after %d runs: %v", name, sum, e.Runs, err)
				}
			})
		}
	})
}

func TestRG5_AnUpdateThatIsTooSlowDelaysNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Nodes: 1, Configure: nodetest.WithAdmin})
		app := openApplication(t, c)
		err := app.Update(t.Context(), func(tx *client.Tx) error {
			countIn(tx)
			app.put("d/a", "")
			time.Sleep(1200 * time.Millisecond)
			tx.Put("total", nil)
			return nil
		})
		if held := metric(t, c, "ringfort_range_held_write_seconds_total"); !errors.Is(err, client.ErrConflict) || !strings.Contains(err.Error(), "too slow") || held > 0 {
			t.Errorf("writes have waited for %v s: %v", held, err)
		}
	})
}

// The time passes in the function, because a thousand round trips with a latency would exceed a hold.
func TestRG5_TransactionsOfAnySizeFinish(t *testing.T) {
	const accounts, maxScans = 2000, 1000
	draws := testtier.Pick(t, 2, 4, 40)
	synctest.Test(t, func(t *testing.T) {
		app := openApplication(t, nodetest.Start(t, nodetest.Options{Shards: 6, WrapDisk: nodetest.BenchmarkDisk}))
		defer app.transfer(1, accounts)()
		for seed := range draws {
			rng := nodetest.Rand(uint64(seed))
			gets, scans, depth, leave := 1+rng.IntN(accounts), rng.IntN(maxScans+1)>>rng.IntN(8), 1+rng.IntN(3), rng.IntN(2) == 0
			if seed < 2 {
				gets, scans = accounts, maxScans
			}
			var scan func(tx *client.Tx, i int)
			scan = func(tx *client.Tx, i int) {
				for item := range tx.Scan(client.Range(account(2*i), account(2*i+2))) {
					if next := i + 1; item.Key == account(2*i) && next%depth != 0 && next < scans {
						scan(tx, next)
					}
					if leave {
						break
					}
				}
			}
			var sum int
			read := func(tx *client.Tx) error {
				for i := 0; i < scans; i += depth {
					scan(tx, i)
				}
				sum = sumOfAccounts(tx, accounts-gets, accounts)
				time.Sleep(20 * time.Millisecond)
				return nil
			}
			var err error
			if seed%2 == 0 {
				err = app.View(t.Context(), read)
			} else {
				err = app.Update(t.Context(), func(tx *client.Tx) error { tx.Put("total", nil); return read(tx) })
			}
			if err != nil || gets == accounts && sum != 0 {
				t.Fatalf("seed %d, with %d gets and %d scans: the sum is %d: %v", seed, gets, scans, sum, err)
			}
		}
	})
}

func TestRG5_NestedScansFinish(t *testing.T) {
	const callers = 1000
	synctest.Test(t, func(t *testing.T) {
		app := openApplication(t, nodetest.Start(t, nodetest.Options{Nodes: 1, WrapDisk: nodetest.BenchmarkDisk}))
		app.fill(6000, func(i int) string { return fmt.Sprint("{t}", i) }, strings.Repeat("v", 1<<10))
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		var all, inLoop sync.WaitGroup
		defer all.Wait()
		inLoop.Add(callers)
		for range callers {
			all.Go(func() {
				seen := 0
				err := app.View(ctx, func(tx *client.Tx) error {
					for item := range tx.Scan(client.Prefix("{t}")) {
						if seen++; seen == 1 {
							inLoop.Done()
							inLoop.Wait()
						}
						if sumOf(tx, client.Prefix(item.Key+"/")); seen == 2 {
							break
						}
					}
					return nil
				})
				if seen == 0 {
					inLoop.Done()
				}
				if err != nil || seen != 2 {
					t.Errorf("saw %d keys: %v", seen, err)
				}
			})
		}
	})
}

func TestAScanReadsAboutWhatItsLoopConsumes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		app := openApplication(t, nodetest.Start(t, nodetest.Options{Nodes: 1, Shards: 3, WrapDisk: nodetest.BenchmarkDisk}))
		app.fill(3000, account, "")
		for _, c := range []struct {
			consume, examined uint64
			pause             time.Duration
		}{{5, 100, 0}, {5, 16, 0}, {20, 100, 0}, {3000, 3100, time.Minute}, {3000, 3100, 0}} {
			var report client.ScanReport
			for item, err := range app.Scan(t.Context(), busyDir, client.WithReport(&report)) {
				if err != nil || item.Key != account(int(report.Items-1)) {
					t.Fatalf("item %d is %q: %v", report.Items, item.Key, err)
				}
				if report.Items == 1 {
					time.Sleep(c.pause) // a slow loop must not lose its snapshot
				}
				if report.Items == c.consume {
					break
				}
			}
			streams := 1 + int(c.pause/time.Minute) // a node ends a stream that nobody reads
			if report.Items != c.consume || report.Examined > c.examined || report.Streams != streams || report.Checks != 1 {
				t.Errorf("%+v: %+v", c, report)
			}
		}
	})
}

func TestRG6_AViewOfOneScanIsCheckedAtItsStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		app := openApplication(t, nodetest.Start(t, nodetest.Options{Nodes: 1}))
		var e client.Explanation
		err := app.View(t.Context(), func(tx *client.Tx) error { countIn(tx); app.put("d/a", ""); return nil }, client.Explain(&e))
		if err != nil || e.Runs != 1 {
			t.Errorf("after %d runs: %v", e.Runs, err)
		}
	})
}

// The first keys are quiet, so that a hold on only those stops no writer.
func TestRG5_AHoldCoversEveryKeyThatWasRead(t *testing.T) {
	const accounts = 300
	synctest.Test(t, func(t *testing.T) {
		app := openApplication(t, nodetest.Start(t, nodetest.Options{Nodes: 1, Shards: 3, WrapDisk: nodetest.BenchmarkDisk}))
		app.fill(100, func(i int) string { return fmt.Sprint("a/", i) }, "")
		defer app.transfer(4, accounts)()
		var e client.Explanation
		err := app.Update(t.Context(), func(tx *client.Tx) error {
			for item := range tx.Scan(client.Prefix("a/")) {
				_, _ = tx.Get(item.Key) // Update reports an error
			}
			tx.Put("total", fmt.Append(nil, sumOfAccounts(tx, 0, accounts)))
			time.Sleep(20 * time.Millisecond)
			return nil
		}, client.Explain(&e))
		if err != nil || e.Runs != 3 {
			t.Errorf("after %d runs: %v", e.Runs, err)
		}
	})
}
