package clients

import (
	"context"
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

// snapshotReader uses the snapshots of one node without the Go client.
type snapshotReader struct {
	t    *testing.T
	conn *grpc.ClientConn
}

// scan returns the first page of the keys of busyDir. By default, it reads all slots.
func (r snapshotReader) scan(req *kvv1.NodeScanRequest) *kvv1.NodeScanPage {
	r.t.Helper()
	ctx, cancel := context.WithCancel(r.t.Context())
	defer cancel()
	req.From, req.To, req.ForCheck = []byte("d/"), []byte("d0"), true
	if req.Slots == nil {
		req.Slots = []*kvv1.Arc{{To: shardmap.Slots}}
	}
	stream, err := kvv1.NewRangesClient(r.conn).Scan(ctx)
	if err != nil {
		r.t.Fatal(err)
	}
	_ = stream.Send(req) // Recv reports any failure
	page, err := stream.Recv()
	if err != nil {
		r.t.Fatal(err)
	}
	return page
}

func (r snapshotReader) keep(what kvv1.Keep) uint64 {
	r.t.Helper()
	page := r.scan(&kvv1.NodeScanRequest{Keep: what, Limit: 1})
	if page.Snapshot == 0 {
		r.t.Fatalf("the node has kept no snapshot: %q", page.SnapshotProblem)
	}
	return page.Snapshot
}

func (r snapshotReader) get(snapshot uint64, key string) (string, error) {
	req := &kvv1.SnapshotReadRequest{Snapshot: snapshot, Keys: []*kvv1.SnapshotKey{{Key: []byte(key)}}}
	response, err := kvv1.NewSnapshotsClient(r.conn).Read(r.t.Context(), req)
	if err != nil {
		return "", wire.ErrorFromStatus(err, wire.Unsent)
	}
	return string(response.Items[0].Value), nil
}

func readerOfNode(t *testing.T, c *nodetest.Cluster) snapshotReader {
	conn := c.Conn(0)
	t.Cleanup(func() { conn.Close() })
	return snapshotReader{t, conn}
}

func TestRG6_AListingFinishesBesideAbandonedSnapshots(t *testing.T) {
	const pages = 3
	for _, s := range []struct {
		name      string
		abandon   kvv1.Keep
		perSecond int
		pauses    [pages - 1]int // in seconds
	}{
		{"first pages", kvv1.Keep_KEEP_RANGE, 120, [...]int{5, 20}}, // more than the limit come in the second pause
		{"snapshots that were read once", kvv1.Keep_KEEP_ALL_KEYS, 50, [...]int{10, 10}},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := nodetest.Start(t, nodetest.Options{Nodes: 1, Configure: nodetest.WithAdmin})
			app, other := openApplication(t, c), readerOfNode(t, c)
			app.fill(pages, account, "o")
			abandon := func(n int) {
				for range n {
					id := other.keep(s.abandon)
					if s.abandon == kvv1.Keep_KEEP_RANGE {
						continue
					}
					if _, err := other.get(id, account(0)); err != nil {
						t.Fatal(err)
					}
				}
			}
			abandon(readsnapshots.MaxPerUser)
			_, token, err := app.page(busyDir, client.Consistent(), client.Limit(1))
			app.fill(pages, account, "n")
			for i, pause := range s.pauses {
				for range pause {
					abandon(s.perSecond)
					time.Sleep(time.Second)
				}
				var value string
				if err == nil {
					value, token, err = app.page(busyDir, client.At(token), client.StartAfter(account(i)), client.Limit(1))
				}
				if err != nil || value != "o" {
					t.Fatalf("beside %s, page %d has %q: %v", s.name, i+2, value, err)
				}
			}
			evicted := s.perSecond*(s.pauses[0]+s.pauses[1]) + 1
			if got := metric(t, c, "ringfort_kept_snapshots_evicted_total"); int(got) != evicted {
				t.Errorf("beside %s, %v snapshots have given way, want %d", s.name, got, evicted)
			}
		})
	}
}

func TestRG6_ANodeSaysWhyASnapshotHasEnded(t *testing.T) {
	for _, s := range []struct{ event, cause string }{
		{"the limit", "limit of 2048 snapshots per user"},
		{"a pause", "not read for a minute"},
		{"age", "five minutes"},
		{"a release", "closed by its reader"},
		{"a purge", "purge"},
		{"a low disk", "disk space is low"},
		{"a restart", "restarted"},
	} {
		synctest.Test(t, func(t *testing.T) {
			var disk *quotafs.FS
			c := nodetest.Start(t, nodetest.Options{Nodes: 1, Configure: nodetest.WithAdmin,
				Tune: func(_ int, o *raftstore.Options) { o.LowSpaceBytes, o.BallastBytes = nodetest.LowSpace, -1 },
				WrapDisk: func(_ int, fs vfs.FS) vfs.FS {
					disk, _ = quotafs.New(fs, "/data", nodetest.SmallDisk)
					return disk
				},
			})
			reader, limitMisses := readerOfNode(t, c), 0
			id := reader.keep(kvv1.Keep_KEEP_ALL_KEYS)
			var err error
			switch s.event {
			case "the limit":
				for range readsnapshots.MaxPerUser {
					reader.keep(kvv1.Keep_KEEP_RANGE)
				}
				limitMisses = 2
			case "a pause":
				id = reader.keep(kvv1.Keep_KEEP_RANGE)
				time.Sleep(readsnapshots.MaxIdle + time.Second)
			case "age":
				time.Sleep(readsnapshots.MaxLongIdle + time.Second)
			case "a release":
				_, err = kvv1.NewSnapshotsClient(reader.conn).Release(t.Context(), &kvv1.SnapshotReleaseRequest{Snapshot: id})
			case "a purge":
				err = c.PurgeHistory(t.Context())
			case "a low disk":
				disk.FillUp(nodetest.LowSpace - 1<<20)
				time.Sleep(10 * time.Second)
				if page := reader.scan(&kvv1.NodeScanRequest{Keep: kvv1.Keep_KEEP_RANGE}); !strings.Contains(page.SnapshotProblem, s.cause) {
					t.Errorf("a new snapshot on a low disk has the page %v", page)
				}
			case "a restart":
				nodetest.Restart(t, c.Servers[0])
				c.AwaitServed(t)
				reader = readerOfNode(t, c)
			}
			if err != nil {
				t.Fatalf("%s: %v", s.event, err)
			}
			page := reader.scan(&kvv1.NodeScanRequest{Snapshot: id})
			if page.Snapshot != 0 || !strings.Contains(page.SnapshotProblem, s.cause) {
				t.Errorf("after %s, the page has the snapshot %d and the problem %q", s.event, page.Snapshot, page.SnapshotProblem)
			}
			if _, err := reader.get(id, account(0)); kverr.KindOf(err) != kverr.Compacted || !strings.Contains(err.Error(), s.cause) {
				t.Errorf("after %s, a get fails with %v", s.event, err)
			}
			if series, _ := c.Scrape(t, 0); int(series["ringfort_kept_snapshot_limit_misses_total"]) != limitMisses {
				t.Errorf("after %s, the node has not counted %d misses at a limit", s.event, limitMisses)
			}
		})
	}
}

func TestRG6_ASnapshotOutlastsReadsOfOtherKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Nodes: 1, Configure: nodetest.WithAdmin})
		reader, some := readerOfNode(t, c), []*kvv1.Arc{{To: 100}}
		id := reader.scan(&kvv1.NodeScanRequest{Keep: kvv1.Keep_KEEP_RANGE, Slots: some}).Snapshot
		if page := reader.scan(&kvv1.NodeScanRequest{Snapshot: id}); page.Snapshot != 0 || !strings.Contains(page.SnapshotProblem, "other keys") {
			t.Errorf("a scan of more slots has the page %v", page)
		}
		if _, err := reader.get(id, "e"); err == nil || !strings.Contains(err.Error(), "other keys") {
			t.Errorf("a get beyond the range fails with %v", err)
		}
		if page := reader.scan(&kvv1.NodeScanRequest{Snapshot: id, Slots: some}); page.Snapshot != id || page.SnapshotProblem != "" {
			t.Errorf("afterward, a scan of the snapshot has the page %v", page)
		}
		if misses := metric(t, c, "ringfort_kept_snapshot_misses_total"); misses != 0 {
			t.Errorf("the node has counted %v misses", misses)
		}
	})
}

func TestRG6_ASnapshotOutlastsSplits(t *testing.T) {
	const keys = 40
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Shards: 1})
		app, reader := openApplication(t, c), readerOfNode(t, c)
		app.fill(keys, account, "o")
		time.Sleep(time.Second) // the reader does not retry, and its node may not know the new leader yet
		id := reader.keep(kvv1.Keep_KEEP_ALL_KEYS)
		for _, at := range []uint32{12000, 6000} {
			if _, err := c.Split(t, &adminv1.SplitShardRequest{Shard: 2, At: at}); err != nil {
				t.Fatal(err)
			}
			app.fill(2*keys, account, "n")
			app.scan() // it fills the row caches with the new values
			time.Sleep(time.Minute)
			page := reader.scan(&kvv1.NodeScanRequest{Snapshot: id})
			if page.Snapshot != id || len(page.Items) != keys {
				t.Fatalf("the scan has %d items and the problem %q", len(page.Items), page.SnapshotProblem)
			}
			for i, item := range page.Items {
				if value, err := reader.get(id, account(i)); value != "o" || string(item.Value) != "o" {
					t.Fatalf("key %d is %q in the scan and %q in a get: %v", i, item.Value, value, err)
				}
			}
		}
	})
}
