package clients

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/grpc"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/testing/quotafs"
	"github.com/ringfort/ringfort/node/data/readsnapshots"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/shardmap"
)

func metric(t *testing.T, c *nodetest.Cluster, name string) float64 {
	series, _ := c.Scrape(t, 0)
	value, found := series[name]
	if !found {
		t.Fatalf("there is no metric %s", name)
	}
	return value
}

// page returns the values of a page, and its token as another process would have it.
func (a application) page(keys client.Keys, opts ...client.ScanOption) (values string, _ client.Token, _ error) {
	var report client.ScanReport
	for item, err := range a.Scan(a.t.Context(), keys, append(opts, client.WithReport(&report))...) {
		if err != nil {
			return values, client.Token{}, err
		}
		values += string(item.Value)
	}
	token, err := client.ParseToken(report.Token().String())
	return values, token, err
}

func TestRG6_APageHasItsSnapshotUntilThatGivesWay(t *testing.T) {
	for _, event := range []string{"a pause", "a split", "expiry", "age", "a purge", "a low disk", "an excise", "a restart", "other keys"} {
		synctest.Test(t, func(t *testing.T) {
			var disk *quotafs.FS
			c := nodetest.Start(t, nodetest.Options{Nodes: 1, Shards: 2,
				Tune: func(_ int, o *raftstore.Options) { o.LowSpaceBytes, o.BallastBytes = nodetest.LowSpace, -1 },
				WrapDisk: func(_ int, fs vfs.FS) vfs.FS {
					disk, _ = quotafs.New(fs, "/data", nodetest.SmallDisk)
					return disk
				},
			})
			app, keys := openApplication(t, c), busyDir
			app.fill(10, account, "o")
			_, token, err := app.page(keys, client.Consistent(), client.Limit(1))
			app.fill(11, account, "n")
			lasts := false
			switch event {
			case "a pause":
				time.Sleep(readsnapshots.MaxIdle - time.Second)
				lasts = true
			case "a split":
				_, err = c.Split(t, &adminv1.SplitShardRequest{Shard: 2, At: 4000})
				lasts = true
			case "expiry":
				time.Sleep(readsnapshots.MaxIdle + time.Second)
			case "age":
				for i := 0; i < 6 && err == nil; i++ {
					_, _, err = app.page(keys, client.At(token))
					time.Sleep(readsnapshots.MaxIdle - time.Second)
				}
				lasts = true
			case "a purge":
				err = c.PurgeHistory(t.Context())
			case "a low disk":
				disk.FillUp(nodetest.LowSpace - 1<<20)
				time.Sleep(10 * time.Second)
			case "an excise":
				err = c.Servers[0].Node().Store().Engine().State().Excise(t.Context(), []byte("\xfe"), []byte("\xff"))
				lasts = true
			case "a restart":
				nodetest.Restart(t, c.Servers[0])
			case "other keys":
				keys = client.Prefix("d")
			}
			if err != nil {
				t.Fatalf("%s: %v", event, err)
			}
			values, _, err := openApplication(t, c).page(keys, client.At(token), client.StartAfter(account(0)))
			failed := values == "" && (errors.Is(err, client.ErrChanged) || errors.Is(err, client.ErrCompacted))
			if lasts && (err != nil || values != "ooooooooo") || !lasts && !failed {
				t.Errorf("after %s, the page has %q: %v", event, values, err)
			}
		})
	}
}

func TestRG2_AnOrdinaryTokenNeedsUnchangedEarlierPages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		app := openApplication(t, nodetest.Start(t, nodetest.Options{Nodes: 1}))
		app.fill(3, account, "o")
		_, token, _ := app.page(busyDir, client.Piecewise(), client.Limit(1))
		for _, want := range []error{nil, client.ErrChanged} {
			if _, _, err := app.page(busyDir, client.At(token), client.StartAfter(account(0))); !errors.Is(err, want) {
				t.Errorf("got %v, want %v", err, want)
			}
			app.put(account(0), "n")
		}
	})
}

func TestRG6_AbandonedListingsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Nodes: 1, Shards: 6, Configure: nodetest.WithAdmin})
		app := openApplication(t, c)
		want := func(when string, n int, err error) {
			time.Sleep(time.Second) // for the releases, which the client collects
			kept, pinned := metric(t, c, "ringfort_kept_snapshots"), c.Servers[0].Node().Store().Engine().State().Metrics().Snapshots.Count
			if err != nil || int(kept) != n || pinned != n {
				t.Fatalf("%s, the node has %v snapshots and its database %d, want %d: %v", when, kept, pinned, n, err)
			}
		}
		app.fill(3, account, "o")
		_, _, err := app.page(busyDir, client.Consistent(), client.Limit(4))
		want("after a single page", 0, err)
		runs := 0
		want("after a View", 0, app.View(t.Context(), func(tx *client.Tx) error {
			countIn(tx)
			countIn(tx)
			want("in a View", runs, nil)
			app.put(account(0), "o")
			runs++
			return nil
		}))
		var last client.Token
		for i := 0; i < 10_000 && err == nil; i++ {
			_, last, err = app.page(busyDir, client.Consistent(), client.Limit(1))
		}
		want("after many listings", readsnapshots.MaxPerUser, err)
		app.put(account(2), "n")
		_, _, err = app.page(busyDir, client.At(last))
		want("after a last page", readsnapshots.MaxPerUser, err)
		_, next, _ := app.page(busyDir, client.Consistent(), client.Limit(1)) // it takes the place of the last
		app.put(account(2), "m")
		_, _, err = app.page(busyDir, client.At(next))
		time.Sleep(readsnapshots.MaxIdle)
		want("a minute later", 0, err)
	})
}

// The second run reads a key that the first has not read. Another client writes that at different times.
func TestRG6_LaterReadsAreCheckedAgainstTheWindow(t *testing.T) {
	for _, c := range []struct {
		written, want string
		runs          int
	}{{"in the window", "new", 3}, {"after it", "old", 2}, {"after the snapshots", "new", 3}} {
		for _, read := range []string{"get", "scan"} {
			synctest.Test(t, func(t *testing.T) {
				cluster := nodetest.Start(t, nodetest.Options{Nodes: 1, Shards: 3})
				other, runs, got := openApplication(t, cluster), 0, ""
				app := openApplication(t, cluster, client.WithDialOptions(grpc.WithChainUnaryInterceptor(
					func(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, call grpc.UnaryInvoker, opts ...grpc.CallOption) error {
						if check, _ := req.(*kvv1.CheckRequest); check.GetWindowSlots() != nil && runs == 1 && c.written == "in the window" {
							other.put("e", "new")
						}
						return call(ctx, method, req, reply, cc, opts...)
					})))
				other.put("e", "old")
				err := app.View(t.Context(), func(tx *client.Tx) error {
					countIn(tx)
					countIn(tx)
					other.put("d/a", "")
					if runs++; runs == 1 {
						countIn(tx) // which ends the run
						return nil
					}
					if runs == 2 && c.written == "after the snapshots" {
						time.Sleep(readsnapshots.MaxLongIdle + time.Second)
					}
					other.put("e", "new")
					if read == "get" {
						item, err := tx.Get("e")
						got = string(item.Value)
						return err
					}
					for item := range tx.Scan(client.Prefix("e")) {
						got = string(item.Value)
					}
					return nil
				})
				if err != nil || got != c.want || runs != c.runs {
					t.Errorf("written %s, a %s returns %q in run %d: %v", c.written, read, got, runs, err)
				}
			})
		}
	}
}

// Each run reads a key of another shard, so the View asks for the snapshots of all.
func TestRG6_AViewNeedsOnlyTheShardsThatItReads(t *testing.T) {
	const conflicts, lost = 4, shardmap.ShardID(8)
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Nodes: 1, Shards: 7})
		app, pointer, runs := openApplication(t, c), c.KeyOf(2), 0
		c.LoseReplicas(lost)
		err := app.View(t.Context(), func(tx *client.Tx) error {
			_, _ = tx.Get(pointer) // View reports any error but ErrNotFound
			if runs++; runs <= conflicts {
				app.put(pointer, fmt.Sprint(runs))
				app.put(c.KeyOf(shardmap.ShardID(2+runs)), "")
			}
			_, _ = tx.Get(c.KeyOf(shardmap.ShardID(2 + min(runs, conflicts))))
			return nil
		})
		if err != nil || runs != conflicts+1 {
			t.Errorf("after %d runs: %v", runs, err)
		}
	})
}

// The function always changes a key that it has read, so it can finish only on snapshots.
func TestRG6_AViewOpensSnapshotsAgainAfterAFailure(t *testing.T) {
	for _, failures := range []int{1, math.MaxInt} {
		synctest.Test(t, func(t *testing.T) {
			c := nodetest.Start(t, nodetest.Options{Nodes: 1, Shards: 7})
			runs, failed := 0, 0
			app := openApplication(t, c, client.WithDialOptions(grpc.WithChainUnaryInterceptor(
				func(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, call grpc.UnaryInvoker, opts ...grpc.CallOption) error {
					if check, _ := req.(*kvv1.CheckRequest); check.GetWindowSlots() != nil && runs >= 3 && failed < failures {
						failed++
						<-ctx.Done()
					}
					return call(ctx, method, req, reply, cc, opts...)
				})))
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			err := app.View(ctx, func(tx *client.Tx) error {
				runs++
				_, _ = tx.Get(c.KeyOf(2)) // View reports any error but ErrNotFound
				app.put(c.KeyOf(2), fmt.Sprint(runs))
				app.put(c.KeyOf(shardmap.ShardID(3+runs%5)), "")
				time.Sleep(2 * time.Second)
				_, _ = tx.Get(c.KeyOf(shardmap.ShardID(3 + runs%5)))
				return nil
			})
			explained := errors.Is(err, client.ErrConflict) && strings.Contains(err.Error(), "could not be opened")
			if failed == 0 || failures == 1 && err != nil || failures > 1 && !explained {
				t.Errorf("after %d runs and %d failures: %v", runs, failed, err)
			}
		})
	}
}

// The call's time ends during an attempt to open snapshots, after an earlier attempt has failed.
func TestRG6_AViewThatTimesOutWhileOpeningSnapshotsReportsTheEarlierFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Nodes: 1, Shards: 7})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		runs, attempts := 0, 0
		app := openApplication(t, c, client.WithDialOptions(grpc.WithChainUnaryInterceptor(
			func(attempt context.Context, method string, req, reply any, cc *grpc.ClientConn, call grpc.UnaryInvoker, opts ...grpc.CallOption) error {
				if check, _ := req.(*kvv1.CheckRequest); check.GetWindowSlots() != nil && runs >= 3 {
					if attempts++; attempts > 1 {
						<-ctx.Done()
					}
					<-attempt.Done()
				}
				return call(attempt, method, req, reply, cc, opts...)
			})))
		err := app.View(ctx, func(tx *client.Tx) error {
			runs++
			_, _ = tx.Get(c.KeyOf(2)) // View reports any error but ErrNotFound
			app.put(c.KeyOf(2), fmt.Sprint(runs))
			app.put(c.KeyOf(shardmap.ShardID(3+runs%5)), "")
			time.Sleep(2 * time.Second)
			_, _ = tx.Get(c.KeyOf(shardmap.ShardID(3 + runs%5)))
			return nil
		})
		if !errors.Is(err, client.ErrConflict) || !strings.Contains(err.Error(), "could not be opened") {
			t.Errorf("after %d runs and %d attempts: %v", runs, attempts, err)
		}
	})
}

func readerRole(name string) *adminv1.AccessRole {
	return &adminv1.AccessRole{Name: name, Rules: []*adminv1.AccessRule{{Prefix: []byte("d/"), Read: true}}}
}

func TestRG6_EveryReadOfASnapshotNeedsPermission(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conn := nodetest.StartSecure(t, nodetest.Options{Nodes: 1}, readerRole("reader")).ConnAs("reader", 0)
		scan := func(prefix string, snapshot uint64) (*kvv1.NodeScanPage, error) {
			stream, err := kvv1.NewRangesClient(conn).Scan(t.Context())
			if err != nil {
				return nil, err
			}
			_ = stream.Send(&kvv1.NodeScanRequest{ // Recv reports any failure
				Slots: []*kvv1.Arc{{To: shardmap.Slots}}, From: []byte(prefix), To: []byte(prefix + "z"), ForCheck: true, Keep: kvv1.Keep_KEEP_ALL_KEYS, Snapshot: snapshot,
			})
			return stream.Recv()
		}
		first, err := scan("d/", 0)
		if err != nil {
			t.Fatal(err)
		}
		for key, want := range map[string]kverr.Kind{"d/a": kverr.None, "e/a": kverr.Denied} {
			_, scanErr := scan(key, first.Snapshot)
			_, getErr := kvv1.NewSnapshotsClient(conn).Read(t.Context(), &kvv1.SnapshotReadRequest{Snapshot: first.Snapshot, Keys: []*kvv1.SnapshotKey{{Key: []byte(key)}}})
			for _, err := range []error{scanErr, getErr} {
				if kverr.KindOf(wire.ErrorFromStatus(err, wire.Unsent)) != want {
					t.Errorf("%s: %v", key, err)
				}
			}
		}
	})
}

func TestRG4_UsersWhoOnlyReadShareOneBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		users := strings.Fields("ann bob cleo dan")
		var roles []*adminv1.AccessRole
		for _, name := range users {
			roles = append(roles, readerRole(name))
		}
		c := nodetest.StartSecure(t, nodetest.Options{Nodes: 1}, roles...)
		writer, began, waited := nodetest.NewClient(t, c.ConnAs(nodetest.Root, 0)), time.Now(), time.Duration(0)
		for i, name := range users {
			req := &kvv1.HoldRequest{Ranges: []*kvv1.KeyRange{{From: []byte("d/"), To: []byte("d0")}}, Id: uint64(1 + i)} // as if to write
			if err := awaitHold(t.Context(), kvv1.NewChecksClient(c.ConnAs(name, 0)), req); err != nil {
				t.Fatal(err)
			}
			sent := time.Now()
			writer.MustPut(fmt.Sprint("d/", i), "")
			waited += time.Since(sent)
		}
		if total := time.Since(began); waited == 0 || waited > total/3 {
			t.Errorf("the writer has waited for %v of %v", waited, total)
		}
	})
}
