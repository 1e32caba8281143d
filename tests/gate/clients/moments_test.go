package clients

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/clienthooks"
	"github.com/ringfort/ringfort/internal/testing/quotafs"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/shardmap"
)

// repeatMeanwhile calls each function with 0, 1, 2 and so on, until stop is called.
func repeatMeanwhile(t *testing.T, steps ...func(i int) error) (stop func()) {
	var running sync.WaitGroup
	var stopped atomic.Bool
	for _, step := range steps {
		running.Go(func() {
			for i := 0; !stopped.Load(); i++ {
				if err := step(i); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	return func() {
		stopped.Store(true)
		running.Wait()
	}
}

// renames returns a step that moves an entry from one name to the next.
func (a application) renames(prefix string) func(int) error {
	a.put(prefix+"0", "")
	return func(i int) error {
		rename := a.Txn().Then(client.OpDelete(fmt.Sprint(prefix, i)), client.OpPut(fmt.Sprint(prefix, i+1), nil))
		_, err := rename.Commit(a.t.Context(), client.CrossSlot())
		return err
	}
}

func scannedKeys(items iter.Seq2[client.Item, error]) (keys []string, _ error) {
	for item, err := range items {
		if err != nil {
			return nil, err
		}
		keys = append(keys, item.Key)
	}
	return keys, nil
}

func countChecks(c *nodetest.Cluster, verdict kvv1.CheckVerdict) (n uint64) {
	for _, s := range c.Servers {
		n += s.Node().Parts().KV.RangeChecks().Count(verdict)
	}
	return n
}

func TestRG2_OneShardNeedsNoCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Shards: 1, Latency: time.Millisecond})
		app, ctx := openApplication(t, c), t.Context()
		defer repeatMeanwhile(t, app.renames("d/a"), app.renames("d/b"), app.renames("e/"))()
		for range 20 {
			if keys, err := scannedKeys(app.Scan(ctx, busyDir)); len(keys) != 2 || err != nil {
				t.Fatalf("scanned %q: %v", keys, err)
			}
			if n, err := app.Count(ctx, client.All(), client.FromFollower()); n != 3 || err != nil {
				t.Fatalf("counted %d: %v", n, err)
			}
			snap, err := app.Snapshot(ctx, busyDir, client.Prefix("e/"))
			if err != nil {
				t.Fatal(err)
			}
			if err := snap.Close(); err != nil {
				t.Fatal(err)
			}
		}
		if n := countChecks(c, kvv1.CheckVerdict_CHECK_VERDICT_UNCHANGED) + countChecks(c, kvv1.CheckVerdict_CHECK_VERDICT_CHANGED); n > 0 {
			t.Errorf("the nodes have made %d checks", n)
		}
	})
}

// A put can be applied before a transaction that has not seen it, and that therefore precedes it.
func TestRG2_OneShardShowsNoPutWithoutAnEarlierTransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Shards: 1, Latency: 3 * time.Millisecond})
		app, ctx := openApplication(t, c), t.Context()
		rng := nodetest.Rand(1)
		app.put("source", "0")
		app.put("copy", "0")
		raise := func(i int) error {
			time.Sleep(time.Duration(20+rng.IntN(30)) * time.Millisecond)
			_, err := app.Put(ctx, "source", []byte(strconv.Itoa(i+1)))
			return err
		}
		var mu sync.Mutex
		copied := make(map[uint64]int) // the source that a transaction has read, by the version that it has written
		duplicate := func(int) error {
			var report client.ScanReport
			var read client.Item
			for item, err := range app.Scan(ctx, client.Key("source"), client.WithReport(&report)) {
				if err != nil {
					return err
				}
				read = item
			}
			r, err := app.Txn().If(client.Unchanged(client.Key("source"), report.Token())).
				Then(client.OpPut("copy", read.Value)).Commit(ctx, client.CrossSlot())
			if r.Succeeded {
				mu.Lock()
				copied[r.Results[0].Version], _ = strconv.Atoi(string(read.Value))
				mu.Unlock()
			}
			return err
		}
		seen := make(map[uint64]int) // the highest source, by the version of the copy beside it
		observe := func(int) error {
			snap, err := app.Snapshot(ctx, client.Key("source"), client.Key("copy"))
			if err != nil {
				return err
			}
			defer snap.Close()
			got, err := snap.GetMany(ctx, []string{"source", "copy"})
			if err != nil {
				return err
			}
			source, err := strconv.Atoi(string(got[0].Item.Value))
			mu.Lock()
			defer mu.Unlock()
			seen[got[1].Item.Version] = max(seen[got[1].Item.Version], source)
			return err
		}
		stop := repeatMeanwhile(t, raise, duplicate, observe)
		time.Sleep(5 * time.Second)
		stop()
		for version, source := range seen {
			for later, read := range copied {
				if later > version && read < source {
					t.Fatalf("a snapshot had the source %d, but not the transaction that had read %d", source, read)
				}
			}
		}
	})
}

func TestRG2_AQuietRangeOnOneNodeTakesOneRound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		app := openApplication(t, nodetest.Start(t, nodetest.Options{Shards: 6, Latency: 10 * time.Millisecond}))
		defer repeatMeanwhile(t, app.renames("e/"))()
		timeOf := func(opts ...client.ScanOption) time.Duration {
			began := time.Now()
			for range 20 {
				if _, err := scannedKeys(app.Scan(t.Context(), busyDir, opts...)); err != nil {
					t.Fatal(err)
				}
			}
			return time.Since(began)
		}
		timeOf() // connects
		if piecewise, whole := timeOf(client.Piecewise()), timeOf(); whole > piecewise*6/5 {
			t.Errorf("scans have taken %v, and piecewise ones %v", whole, piecewise)
		}
	})
}

func TestRG2_SlotOrderShowsOneMoment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Nodes: 5, Shards: 6, Latency: time.Millisecond})
		app, ctx := openApplication(t, c), t.Context()
		quiet := make([]client.KV, 700) // more than a client sorts itself
		for i := range quiet {
			quiet[i].Key = fmt.Sprintf("d/quiet%d", i)
		}
		if _, err := app.PutMany(ctx, quiet); err != nil {
			t.Fatal(err)
		}
		defer repeatMeanwhile(t, app.renames("d/a"), app.renames("d/b"))()
		inSlotOrder := func(a, b string) int {
			return cmp.Or(cmp.Compare(shardmap.SlotOf([]byte(a)), shardmap.SlotOf([]byte(b))), cmp.Compare(a, b))
		}
		for round := range 6 {
			opts := []client.ScanOption{client.BySlot()}
			if round%2 == 1 {
				opts = append(opts, client.Reverse())
			}
			var keys []string
			var report client.ScanReport
			for last, limit := "", 300*(1+round/2); report.Items == uint64(limit) || last == ""; last = keys[len(keys)-1] {
				page := append(opts, client.At(report.Token()), client.StartAfter(last), client.Limit(limit), client.WithReport(&report))
				more, err := scannedKeys(app.Scan(ctx, busyDir, page...))
				if err != nil {
					t.Fatal(err)
				}
				keys = append(keys, more...)
			}
			if round%2 == 1 {
				slices.Reverse(keys)
			}
			if len(keys) != len(quiet)+2 || !slices.IsSortedFunc(keys, inSlotOrder) {
				t.Fatalf("round %d has %d keys, in order: %t", round, len(keys), slices.IsSortedFunc(keys, inSlotOrder))
			}
			if n, err := app.Count(ctx, client.All()); int(n) != len(keys) || err != nil {
				t.Fatalf("counted %d: %v", n, err)
			}
		}
	})
}

func TestRG4_KeysBeyondALimitDoNotWait(t *testing.T) {
	for _, nodes := range []int{3, 5} {
		synctest.Test(t, func(t *testing.T) {
			c := nodetest.Start(t, nodetest.Options{Nodes: nodes, Shards: 6, Latency: time.Millisecond})
			app := openApplication(t, c)
			for i := range 10 {
				app.put(fmt.Sprintf("d/a%d", i), "")
			}
			defer repeatMeanwhile(t, app.renames("d/x"), app.renames("d/y"), app.renames("d/z"))()
			for range 10 {
				before := countChecks(c, kvv1.CheckVerdict_CHECK_VERDICT_CHANGED)
				keys, err := scannedKeys(app.Scan(t.Context(), busyDir, client.Limit(10)))
				if len(keys) != 10 || keys[9] != "d/a9" || err != nil {
					t.Fatalf("scanned %q: %v", keys, err)
				}
				if failed := countChecks(c, kvv1.CheckVerdict_CHECK_VERDICT_CHANGED) - before; failed > 1 { // a node first checks the whole range
					t.Fatalf("%d checks have failed with %d nodes", failed, nodes)
				}
			}
		})
	}
}

func TestEV1_NoReaderSeesAnExpiredKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		app, ctx := openApplication(t, nodetest.Start(t, nodetest.Options{})), t.Context()
		found := func(_ client.Item, err error) (int, error) {
			if errors.Is(err, client.ErrNotFound) {
				return 0, nil
			}
			return 1, err
		}
		count := func(n uint64, err error) (int, error) { return int(n), err }
		onSnapshot := func(read func(*client.Snapshot) (int, error)) (int, error) {
			snap, err := app.Snapshot(ctx, busyDir)
			if err != nil {
				return 0, err
			}
			defer snap.Close()
			return read(snap)
		}
		for name, read := range map[string]func() (int, error){
			"count":    func() (int, error) { return count(app.Count(ctx, busyDir)) },
			"follower": func() (int, error) { return found(app.Get(ctx, "d/a", client.FromFollower())) },
			"snapshot count": func() (int, error) {
				return onSnapshot(func(s *client.Snapshot) (int, error) { return count(s.Count(ctx, busyDir)) })
			},
			"snapshot get": func() (int, error) {
				return onSnapshot(func(s *client.Snapshot) (int, error) { return found(s.Get(ctx, "d/a")) })
			},
			"update": func() (n int, err error) {
				err = app.Update(ctx, func(tx *client.Tx) error { n += countIn(tx); tx.Put("k", nil); return nil })
				return n, err
			},
			"empty": func() (int, error) {
				r, err := app.Txn().If(client.Empty(busyDir)).Then(client.OpPut("k", nil)).Commit(ctx, client.CrossSlot())
				return r.FailedCompare, err
			},
		} {
			for range 3 { // the removal may come first by chance
				putExpiring(app, "d/a", 70*time.Millisecond)
				time.Sleep(71 * time.Millisecond)
				if n, err := read(); n != 0 || err != nil {
					t.Errorf("%s has seen %d keys: %v", name, n, err)
				}
			}
		}
	})
}

// A generated client can send such a request, and would commit without having the key removed.
func TestEV1_ACheckedScanWithoutATimeSeesAKeyUntilItIsRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Nodes: 1})
		app, conn := openApplication(t, c), c.Conn(0)
		defer conn.Close()
		var seen int
		for range 3 { // the removal may come first by chance
			putExpiring(app, "d/a", 70*time.Millisecond)
			time.Sleep(71 * time.Millisecond)
			stream, err := kvv1.NewRangesClient(conn).Scan(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			if err := stream.Send(&kvv1.NodeScanRequest{Slots: []*kvv1.Arc{{To: shardmap.Slots}}, ForCheck: true}); err != nil {
				t.Fatal(err)
			}
			page, err := stream.Recv()
			if err != nil {
				t.Fatal(err)
			}
			seen += len(page.Items)
		}
		if seen == 0 {
			t.Error("the expired key was always hidden")
		}
	})
}

func putExpiring(app application, key string, ttl time.Duration) {
	app.t.Helper()
	if _, err := app.Put(app.t.Context(), key, nil, client.WithTTL(ttl)); err != nil {
		app.t.Fatal(err)
	}
}

func TestEV1_NoTransactionCommitsOnAKeyThatAnotherHasSeenExpired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		app, ctx := openApplication(t, nodetest.Start(t, nodetest.Options{})), t.Context()
		for name, collect := range map[string]func() error{
			"scan": func() error {
				return app.Update(ctx, func(tx *client.Tx) error { countIn(tx); tx.Delete("data"); return nil })
			},
			"count": func() error {
				return app.Update(ctx, func(tx *client.Tx) error { _, err := tx.Count(busyDir); tx.Delete("data"); return err })
			},
			"empty": func() error {
				_, err := app.Txn().If(client.Empty(busyDir)).Then(client.OpDelete("data")).Commit(ctx, client.CrossSlot())
				return err
			},
		} {
			for range 3 {
				putExpiring(app, "d/session", 70*time.Millisecond)
				tx, err := app.Begin(ctx)
				if err != nil || countIn(tx.Tx) != 1 {
					t.Fatalf("the session is missing: %v", err)
				}
				time.Sleep(71 * time.Millisecond)
				if err := collect(); err != nil {
					t.Fatal(err)
				}
				tx.Put("data", nil)
				if err := tx.Commit(); !errors.Is(err, client.ErrConflict) {
					t.Errorf("after the %s, the commit has returned %v", name, err)
				}
			}
		}
	})
}

// A reader removes no key, so the history shows nothing until the next sweep.
func TestEV1_NoTransactionCommitsOnAKeyThatAReaderHasMissed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		app, ctx := openApplication(t, nodetest.Start(t, nodetest.Options{})), t.Context()
		// Each of these reads the session, and returns a function that reports whether its commit has succeeded.
		inTx := func(read func(*client.Tx)) func() bool {
			tx, err := app.Begin(ctx)
			if err != nil {
				t.Fatal(err)
			}
			read(tx.Tx)
			tx.Put("data", nil)
			return func() bool { return !errors.Is(tx.Commit(), client.ErrConflict) }
		}
		for name, begin := range map[string]func() func() bool{
			"scan":  func() func() bool { return inTx(func(tx *client.Tx) { countIn(tx) }) },
			"count": func() func() bool { return inTx(func(tx *client.Tx) { _, _ = tx.Count(busyDir) }) },
			"list": func() func() bool {
				return inTx(func(tx *client.Tx) {
					for range tx.List("d/", "/") {
					}
				})
			},
			"unchanged": func() func() bool {
				var report client.ScanReport
				if _, err := app.Count(ctx, busyDir, client.WithReport(&report)); err != nil {
					t.Fatal(err)
				}
				txn := app.Txn().If(client.Unchanged(busyDir, report.Token())).Then(client.OpPut("data", nil))
				return func() bool {
					result, err := txn.Commit(ctx, client.CrossSlot())
					return err != nil || result.Succeeded
				}
			},
		} {
			for range 3 { // the removal may come first by chance
				putExpiring(app, "d/sessions/1", 70*time.Millisecond)
				commit := begin()
				time.Sleep(71 * time.Millisecond)
				if n, err := app.Count(ctx, busyDir); n != 0 || err != nil {
					t.Fatalf("counted %d: %v", n, err)
				}
				if commit() {
					t.Errorf("the commit after the %s has had no conflict", name)
				}
			}
		}
	})
}

// The checker of the simulator's directories allows this outcome.
func TestTheRemovalOfAKeyThatAScanHasHiddenIsAChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		app := openApplication(t, nodetest.Start(t, nodetest.Options{}))
		for range 3 { // the removal may come first by chance
			putExpiring(app, "d/a", 70*time.Millisecond)
			time.Sleep(71 * time.Millisecond)
			var report client.ScanReport
			if n, err := app.Count(t.Context(), busyDir, client.WithReport(&report)); n != 0 || err != nil {
				t.Fatalf("counted %d: %v", n, err)
			}
			time.Sleep(2 * time.Second)
			txn := app.Txn().If(client.Unchanged(busyDir, report.Token())).Then(client.OpPut("data", nil))
			result, err := txn.Commit(t.Context(), client.CrossSlot())
			if err != nil {
				t.Fatal(err)
			}
			if !result.Succeeded {
				return
			}
		}
		t.Error("no removal has counted as a change")
	})
}

func TestEV1_AScanAgreesWithTheEarlierReadsOfItsRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		app, ctx := openApplication(t, nodetest.Start(t, nodetest.Options{})), t.Context()
		for name, sees := range map[string]func(*client.Tx) bool{
			"get": func(tx *client.Tx) bool {
				_, err := tx.Get("d/a")
				return err == nil
			},
			"scan": func(tx *client.Tx) bool { return countIn(tx) == 1 },
		} {
			for range 3 { // the removal may come first by chance
				putExpiring(app, "d/a", 70*time.Millisecond)
				err := app.View(ctx, func(tx *client.Tx) error {
					saw := sees(tx)
					time.Sleep(71 * time.Millisecond)
					n, err := tx.Count(busyDir)
					if err == nil && saw != (n == 1) {
						t.Errorf("the %s has seen the key: %v, but the count is %d", name, saw, n)
					}
					return err
				})
				if err != nil {
					t.Fatal(err)
				}
			}
		}
	})
}

func TestEV1_AKeyThatALoopHasNotReachedMayExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		app, ctx := openApplication(t, nodetest.Start(t, nodetest.Options{})), t.Context()
		putExpiring(app, "d/a", time.Hour)
		putExpiring(app, "d/b", 70*time.Millisecond)
		runs := 0
		err := app.Update(ctx, func(tx *client.Tx) error {
			runs++
			for range tx.Scan(busyDir) {
				break
			}
			time.Sleep(71 * time.Millisecond)
			tx.Put("data", nil)
			return nil
		})
		if runs != 1 || err != nil {
			t.Errorf("the function has run %d times: %v", runs, err)
		}
	})
}

func TestRG5_AnUpdateFinishesWhereKeysExpireAllTheTime(t *testing.T) {
	for name, beside := range map[string]func(application) error{
		"nothing": func(application) error { return nil },
		"a reader": func(app application) error {
			_, err := app.Count(app.t.Context(), busyDir)
			return err
		},
		"a writer of other keys": func(app application) error {
			_, err := app.Put(app.t.Context(), fmt.Sprint("other/", time.Now().UnixMilli()), nil)
			return err
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			app, ctx := openApplication(t, nodetest.Start(t, nodetest.Options{Latency: 2 * time.Millisecond})), t.Context()
			var others sync.WaitGroup
			for i := range 1500 { // one each millisecond
				others.Go(func() { putExpiring(app, fmt.Sprintf("d/%04d", i*7%1500), time.Duration(200+i)*time.Millisecond) })
			}
			others.Wait()
			time.Sleep(300 * time.Millisecond)
			var finished atomic.Bool
			others.Go(func() {
				for ; !finished.Load(); time.Sleep(5 * time.Millisecond) {
					if err := beside(app); err != nil {
						t.Error(err)
					}
				}
			})
			var left int
			err := app.Update(ctx, func(tx *client.Tx) error { left = countIn(tx); tx.Put("k", nil); return nil })
			finished.Store(true)
			others.Wait()
			if left == 0 || err != nil {
				t.Errorf("beside %s, the update has seen %d keys: %v", name, left, err)
			}
		})
	}
}

func TestRG6_AListingAvoidsANodeThatCanKeepNoSnapshot(t *testing.T) {
	for _, shards := range []int{1, 3} {
		synctest.Test(t, func(t *testing.T) {
			c, disks := startWithQuotas(t, shards)
			app := openApplication(t, c)
			app.fill(2, account, "")
			leader := slices.Index(c.Servers, c.Leader(2))
			disks[leader].FillUp(nodetest.LowSpace - 1<<20)
			time.Sleep(3 * time.Second) // the node measures its disk
			for range 6 {
				_, token, err := app.page(busyDir, client.Limit(1))
				if err != nil {
					t.Fatal(err)
				}
				if _, err := app.Delete(t.Context(), account(2)); err != nil { // a low disk still takes deletes
					t.Fatal(err)
				}
				if _, _, err := app.page(busyDir, client.At(token), client.StartAfter(account(0))); err != nil {
					t.Fatalf("with %d shards: %v", shards, err)
				}
			}
		})
	}
}

func TestASnapshotThatNoNodeCanKeepServesScansOfUnchangedKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, disks := startWithQuotas(t, 3)
		app, ctx := openApplication(t, c), t.Context()
		app.fill(2, account, "")
		for _, disk := range disks {
			disk.FillUp(nodetest.LowSpace - 1<<20)
		}
		time.Sleep(3 * time.Second) // the nodes measure their disks
		snap, err := app.Snapshot(clienthooks.EvenIfUnkept(ctx), busyDir)
		if err != nil {
			t.Fatal(err)
		}
		if n, err := snap.Count(ctx, busyDir); n != 2 || err != nil {
			t.Errorf("counted %d: %v", n, err)
		}
		if _, err := app.Delete(ctx, account(1)); err != nil {
			t.Fatal(err)
		}
		if n, err := snap.Count(ctx, busyDir); !errors.Is(err, client.ErrSnapshotGone) {
			t.Errorf("counted %d after a delete: %v", n, err)
		}
	})
}

func startWithQuotas(t *testing.T, shards int) (*nodetest.Cluster, []*quotafs.FS) {
	disks := make([]*quotafs.FS, 3)
	c := nodetest.Start(t, nodetest.Options{
		Shards: shards,
		Tune:   func(_ int, o *raftstore.Options) { o.LowSpaceBytes, o.BallastBytes = nodetest.LowSpace, -1 },
		WrapDisk: func(i int, disk vfs.FS) vfs.FS {
			disks[i], _ = quotafs.New(disk, "/data", nodetest.SmallDisk)
			return disks[i]
		},
	})
	return c, disks
}
