package clients

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/grpc"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/testing/quotafs"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/shardmap"
)

var busyDir = client.Prefix("d/")

func countIn(tx *client.Tx) (n int) {
	for range tx.Scan(busyDir, client.KeysOnly()) { // Update reports an error
		n++
	}
	return n
}

func TestRG5_ReadersOfABusyRangeFinish(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Nodes: 5, Shards: 6, Latency: 5 * time.Millisecond})
		app, ctx := openApplication(t, c), t.Context()
		if _, err := c.SetSetting(ctx, "history-keep", "0"); err != nil {
			t.Fatal(err)
		}
		const files = 12
		var writers sync.WaitGroup
		var stop atomic.Bool
		defer writers.Wait()
		defer stop.Store(true)
		for w := range files {
			name := func(i int) string { return fmt.Sprintf("d/%d-%d", w, i) }
			app.put(name(0), "")
			writers.Go(func() {
				for i := 0; !stop.Load(); i++ {
					write := app.Txn().Then(client.OpPut(name(0), nil))
					if w%2 == 0 {
						write = app.Txn().Then(client.OpDelete(name(i)), client.OpPut(name(i+1), nil))
					}
					if _, err := write.Commit(ctx, client.CrossSlot()); err != nil {
						t.Error(err)
						return
					}
				}
			})
		}
		for range 2 {
			var report client.ScanReport
			if n, err := app.Count(ctx, busyDir, client.Consistent(), client.WithReport(&report)); n != files || err != nil {
				t.Fatalf("counted %d files with %+v: %v", n, report, err)
			}
			var viewed, updated int
			err := errors.Join(
				app.View(ctx, func(tx *client.Tx) error { viewed = countIn(tx); return nil }),
				app.Update(ctx, func(tx *client.Tx) error { updated = countIn(tx); tx.Delete("d/none"); return nil }))
			if err != nil || viewed != files || updated != files {
				t.Fatalf("transactions saw %d and %d files: %v", viewed, updated, err)
			}
		}
	})
}

func TestRG5_ABurstUnderOneQuotaFinishes(t *testing.T) {
	for _, clients := range []int{1, 20} {
		synctest.Test(t, func(t *testing.T) {
			c := nodetest.Start(t, nodetest.Options{Latency: 3 * time.Millisecond})
			const calls, quota = 60, 50
			var callers sync.WaitGroup
			var app application
			began := time.Now()
			for i := range calls {
				if i%(calls/clients) == 0 {
					app = openApplication(t, c)
				}
				caller := app
				callers.Go(func() {
					err := caller.Update(t.Context(), func(tx *client.Tx) error {
						if countIn(tx) < quota {
							tx.Put(fmt.Sprint("d/", i), nil)
						}
						return nil
					})
					if err != nil {
						t.Error(err)
					}
				})
			}
			callers.Wait()
			t.Logf("%d clients took %v", clients, time.Since(began))
			if n, err := app.Count(t.Context(), busyDir); n != quota || err != nil {
				t.Errorf("%d clients created %d files: %v", clients, n, err)
			}
		})
	}
}

func TestRG5_ExpirationsWaitForAHold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		app, ctx := openApplication(t, nodetest.Start(t, nodetest.Options{})), t.Context()
		for i := range 150 {
			if _, err := app.Put(ctx, fmt.Sprint("d/", i), nil, client.WithTTL(time.Duration(i+1)*100*time.Millisecond)); err != nil {
				t.Fatal(err)
			}
		}
		err := app.Update(ctx, func(tx *client.Tx) error {
			countIn(tx)
			time.Sleep(400 * time.Millisecond)
			return nil
		})
		if err != nil {
			t.Error(err)
		}
	})
}

func TestRG2_AKeyNeverExpiresSilentlyBetweenPages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		app, ctx := openApplication(t, nodetest.Start(t, nodetest.Options{})), t.Context()
		if _, err := app.Put(ctx, "d/a", nil, client.WithTTL(time.Second)); err != nil {
			t.Fatal(err)
		}
		var report client.ScanReport
		for range 1000 {
			n, err := app.Count(ctx, busyDir, client.At(report.Token()), client.WithReport(&report))
			if errors.Is(err, client.ErrChanged) {
				return
			}
			if n != 1 || err != nil {
				t.Fatalf("counted %d: %v", n, err)
			}
			time.Sleep(7 * time.Millisecond)
		}
		t.Error("the key has not expired")
	})
}

func TestRG2_AnInterruptedScanContinuesOnlyIfTheRestIsUnchanged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Nodes: 1, WrapDisk: nodetest.BenchmarkDisk})
		app, ctx := openApplication(t, c), t.Context()
		const files = 40 // more than the connection buffers
		for i := range files {
			app.put(fmt.Sprintf("d/%02d", i), string(make([]byte, 1<<19)))
		}
		for written, want := range map[string]error{"d/00": nil, "d/39": client.ErrChanged} {
			var report client.ScanReport
			var got error
			for _, got = range app.Scan(ctx, busyDir, client.Consistent(), client.WithReport(&report)) {
				if report.Items == 1 && got == nil {
					app.put(written, "new")
					c.Network.CutBoth(0, nodetest.Outside)
					time.Sleep(2 * time.Minute) // the node drops the snapshot of a client that seems dead
					c.Network.HealBoth(0, nodetest.Outside)
				}
			}
			if !errors.Is(got, want) || report.Resumed == 0 || (report.Items == files) != (want == nil) {
				t.Errorf("after a put of %s: %v with %+v", written, got, report)
			}
		}
	})
}

func TestRG1_ChecksUseTheHistoryFilesUntilTheyArePurged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Tune: func(_ int, o *raftstore.Options) { o.WatchBytesPerShard = 1 }})
		app, ctx := openApplication(t, c, client.WithDialOptions(grpc.WithPerRPCCredentials(database.Selection(3)))), t.Context()
		var report client.ScanReport
		if _, err := app.Count(ctx, client.All(), client.Consistent(), client.WithReport(&report)); err != nil {
			t.Fatal(err)
		}
		app.put("e/a", "")
		other := openApplication(t, c)
		for i := range 20 {
			other.put(fmt.Sprint("d/", i), "")
		}
		want := func(compare client.Compare, holds bool, wantErr error) {
			t.Helper()
			r, err := app.Txn().If(compare).Then(client.OpPut("k", nil)).Commit(ctx, client.CrossSlot())
			if r.Succeeded != holds || !errors.Is(err, wantErr) {
				t.Errorf("got %+v, %v", r, err)
			}
		}
		want(client.Empty(busyDir), true, nil)
		want(client.Empty(client.Prefix("e/")), false, nil)
		want(client.Unchanged(busyDir, report.Token()), true, nil)
		want(client.Unchanged(client.Prefix("e/"), report.Token()), false, nil)
		if err := c.PurgeHistory(ctx); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		want(client.Unchanged(client.Prefix("e/"), report.Token()), false, client.ErrCompacted)
	})
}

// rangeCalls returns the errors of a transaction, a check and a hold on the keys from "d/" up to a bound.
func rangeCalls(ctx context.Context, kv kvv1.KVClient, ranges kvv1.ChecksClient, to string) (errs [3]error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	keys := &kvv1.KeyRange{From: []byte("d/"), To: []byte(to)}
	_, errs[0] = kv.Txn(ctx, &kvv1.TxnRequest{Txn: &kvv1.Txn{CrossSlot: true, Compares: []*kvv1.Compare{
		{Kind: kvv1.CompareKind_COMPARE_KIND_RANGE_EMPTY, Range: keys}, {Kind: kvv1.CompareKind_COMPARE_KIND_ABSENT, Key: []byte("d/a")},
	}}})
	read := &kvv1.KeyRange{From: keys.From, To: keys.To, Versions: []*kvv1.ArcVersion{{Arc: &kvv1.Arc{To: shardmap.Slots}}}}
	_, errs[1] = ranges.Check(ctx, &kvv1.CheckRequest{Ranges: []*kvv1.KeyRange{read}})
	errs[2] = awaitHold(ctx, ranges, &kvv1.HoldRequest{Ranges: []*kvv1.KeyRange{keys}})
	return errs
}

func awaitHold(ctx context.Context, ranges kvv1.ChecksClient, req *kvv1.HoldRequest) error {
	hold, err := ranges.Hold(ctx, req)
	if err == nil {
		_, err = hold.Recv()
	}
	return err
}

func TestRG4_RangesNeedReadPermissionAndHoldsBelongToTheirUser(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.StartSecure(t, nodetest.Options{}, &adminv1.AccessRole{Name: "reader", Rules: []*adminv1.AccessRule{{Prefix: []byte("d/"), Read: true}}})
		conn := c.ConnAs("reader", 0)
		for to, want := range map[string]kverr.Kind{"d0": kverr.None, "e": kverr.Denied} {
			for i, err := range rangeCalls(t.Context(), kvv1.NewKVClient(conn), kvv1.NewChecksClient(conn), to) {
				if kverr.KindOf(wire.ErrorFromStatus(err, wire.Unsent)) != want {
					t.Errorf("call %d up to %q: %v", i, to, err)
				}
			}
		}
		req := &kvv1.HoldRequest{Ranges: []*kvv1.KeyRange{{From: []byte("d/"), To: []byte("d0")}}, OnBehalfOf: "other"}
		if awaitHold(t.Context(), kvv1.NewChecksClient(conn), req) == nil {
			t.Error("a user has taken the budget of another")
		}
	})
}

func TestRG4_AHoldDelaysOnlyItsRangeAndFailsNoWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Shards: 1})
		app := openApplication(t, c)
		app.put("e/a", "")
		conn := c.Conn(0)
		defer conn.Close()
		err := awaitHold(t.Context(), kvv1.NewChecksClient(conn), &kvv1.HoldRequest{Ranges: []*kvv1.KeyRange{{From: []byte("d/"), To: []byte("d0")}}})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 600*time.Millisecond)
		defer cancel()
		results, err := app.PutMany(ctx, []client.KV{{Key: "d/a"}, {Key: "e/a"}})
		if err != nil || results[0].Version < results[1].Version {
			t.Errorf("got %+v, %v", results, err)
		}
		var e client.Explanation
		if _, err := app.Put(ctx, "d/b", nil, client.Explain(&e)); err != nil || e.Hold == 0 {
			t.Errorf("got %+v, %v", e, err)
		}
	})
}

func TestRG3_RangesNeedNeitherDiskSpaceNorCorrectClocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var disks []*quotafs.FS
		var skews nodetest.Skews
		c := nodetest.Start(t, nodetest.Options{Shards: 3, Clock: skews.Clock,
			Tune: func(_ int, o *raftstore.Options) { o.LowSpaceBytes, o.BallastBytes = nodetest.LowSpace, -1 },
			WrapDisk: func(_ int, disk vfs.FS) vfs.FS {
				quota, err := quotafs.New(disk, "/data", nodetest.SmallDisk)
				if err != nil {
					t.Error(err)
				}
				disks = append(disks, quota)
				return quota
			},
		})
		app, ctx := openApplication(t, c), t.Context()
		const files = 6
		for i := range files {
			app.put(fmt.Sprint("d/", i), "")
		}
		skews.Set(0, time.Hour)
		skews.Set(1, -time.Hour)
		for _, disk := range disks {
			disk.FillUp(nodetest.LowSpace - 1<<20)
		}
		nodetest.Await(t, "puts are refused", func() bool {
			_, err := app.Put(ctx, "e/a", nil)
			return errors.Is(err, client.ErrNoSpace)
		})
		for left := files; left > 0; left -= 2 {
			var seen []int
			err := app.Update(ctx, func(tx *client.Tx) (err error) {
				if seen = append(seen, countIn(tx)); len(seen) == 1 {
					_, err = app.Delete(ctx, fmt.Sprint("d/", left-1))
				}
				tx.Delete(fmt.Sprint("d/", left-2))
				return err
			})
			if err != nil || !slices.Equal(seen, []int{left, left - 1}) {
				t.Fatalf("with %d files, the runs saw %v: %v", left, seen, err)
			}
		}
	})
}
