package seeding

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/testing/quotafs"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
	"github.com/ringfort/ringfort/tests/harness"
)

// cutAt loses the power of every node when it begins a staged table.
func (w *world) cutAt(table string) {
	for _, s := range w.Servers {
		s.CutPower(func(op errorfs.Op) bool {
			return strings.Contains(op.Path, "staging") && strings.HasSuffix(op.Path, table)
		})
	}
	if w.job.Run(w.t.Context()) == nil {
		w.t.Fatal("the power cuts did not interrupt the seeding")
	}
	for _, s := range w.Servers {
		s.Crash(0, nil)
	}
}

func TestSD2_AnInterruptedShardContinuesAfterItsTables(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, nodetest.Options{Latency: time.Millisecond})
		w.cutAt("000008.sst")
		nodetest.StartNodes(t, w.Servers...)
		w.sent.Store(0)
		w.complete()
		if _, all, _ := w.job.Backup.Totals(); w.sent.Load() > all*3/4 {
			t.Errorf("%d of %d bytes were sent again", w.sent.Load(), all)
		}
		app := w.open()
		defer app.Close()
		for item, err := range app.Scan(t.Context(), client.Prefix("t")) {
			if left := item.Expires.Sub(w.job.Backup.Time); err != nil || left > ttl || left < ttl-20*time.Second {
				t.Fatalf("%s expires %v after the backup: %v", item.Key, left, err)
			}
		}
	})
}

func TestSD1_DamagedTablesAreBuiltAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, nodetest.Options{Latency: time.Millisecond})
		w.cutAt("000008.sst")
		for i, table := range []int{0, 6} { // the first and the last
			w.damage(w.Servers[i], stagedFiles(t, w.Servers[i])[table], nodetest.Rand(1))
		}
		nodetest.StartNodes(t, w.Servers...)
		w.complete()
	})
}

// brokenPacks returns a part of each object.
type brokenPacks struct{ locations.Storage }

func (b brokenPacks) Get(ctx context.Context, name string) ([]byte, error) {
	data, err := b.Storage.Get(ctx, name)
	return data[:len(data)/2], err
}

func TestSD1_AShardServesAllItsKeysOrNone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var disks []*quotafs.FS
		var skews nodetest.Skews
		w := newWorld(t, nodetest.Options{Clock: skews.Clock, WrapDisk: func(_ int, disk vfs.FS) vfs.FS {
			quota, err := quotafs.New(disk, "/data", nodetest.SmallDisk)
			harness.Check(t, err)
			disks = append(disks, quota)
			return quota
		}})
		broken := w.job
		broken.From = brokenPacks{w.job.From}
		if err := broken.Run(t.Context()); !errors.As(err, new(*locations.DamagedError)) {
			t.Fatalf("with a damaged pack: %v", err)
		}
		synctest.Wait() // The nodes notice that the job has canceled its streams.
		w.refuseBadStreams()
		if _, err := w.Recreate(t, 2, true); err == nil || !strings.Contains(err.Error(), "being formed") { // SD4
			t.Fatalf("recreate: %v", err)
		}
		disks[0].FillUp(nodetest.LowSpace / 2)
		time.Sleep(5 * time.Second)
		if err := w.job.Run(t.Context()); !errors.Is(err, kverr.NoSpace) {
			t.Fatalf("with a full disk: %v", err)
		}
		disks[0].FillUp(10 * nodetest.LowSpace)
		skews.Set(0, 2*ttl)
		time.Sleep(5 * time.Second)
		if err := w.job.Run(t.Context()); err == nil || !strings.Contains(err.Error(), "the clock of node n1") { // SD3
			t.Fatalf("with a wrong clock: %v", err)
		}
		w.wantUnseeded()
		skews.Set(0, 0)
		harness.Check(t, w.job.Run(t.Context()))
		w.complete() // a second run has nothing to do

		app := w.open()
		defer app.Close()
		_, err := app.Put(t.Context(), "k100", []byte("new"))
		harness.Check(t, err)
		w.want["k100"] = "new"
		if err := w.job.Run(t.Context()); err == nil || !strings.Contains(err.Error(), "is not being formed") {
			t.Errorf("after the cluster has begun to serve: %v", err)
		}
		w.wantContents()
	})
}

func (w *world) refuseBadStreams() {
	m := w.Servers[0].Node().Map()
	rec, _ := m.Shard(2)
	holder, _ := m.Node(rec.Replicas[0].Node)
	own, other := new(adminv1.CutRecord), new(adminv1.CutRecord)
	for key := range w.want {
		if rec.Arc.Contains(shardmap.SlotOf([]byte(key))) {
			own.Key = []byte(key)
		} else {
			other.Key = []byte(key)
		}
	}
	for _, tc := range []struct {
		want, restoring string
		records         []*adminv1.CutRecord
		last            bool
	}{
		{"before its last record", w.job.Restoring, []*adminv1.CutRecord{own}, false},
		{"out of order", w.job.Restoring, []*adminv1.CutRecord{own, own}, true},
		{"another shard", w.job.Restoring, []*adminv1.CutRecord{other}, true},
		{"invalid name", w.job.Restoring, []*adminv1.CutRecord{{}}, true},
		{"not being formed", "x" + w.job.Restoring, nil, true},
	} {
		err := w.OnNode(w.t.Context(), holder.Address, func(node adminv1.SeedsClient) error {
			stream, err := node.SeedShard(w.t.Context())
			harness.Check(w.t, err)
			// Recv reports why a send has failed.
			_ = stream.Send(&adminv1.SeedShardRequest{Header: &adminv1.SeedHeader{Shard: 2, Restoring: tc.restoring}})
			_ = stream.Send(&adminv1.SeedShardRequest{Records: tc.records, Last: tc.last})
			for err = stream.CloseSend(); err == nil; {
				_, err = stream.Recv()
			}
			return err
		})
		if !strings.Contains(err.Error(), tc.want) {
			w.t.Fatalf("got %v, want %q", err, tc.want)
		}
	}
}
