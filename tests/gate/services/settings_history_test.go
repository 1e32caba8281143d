package services

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/testing/quotafs"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/history"
	"github.com/ringfort/ringfort/raftstore/storage/diskspace"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	mib        = 1 << 20
	historyDir = "/data/store/history"
)

func (c settingsCluster) writeHistory(bytes int) {
	c.t.Helper()
	value := make([]byte, 64<<10)
	_, _ = rand.NewChaCha8([32]byte{}).Read(value) // it must not shrink by compression
	for i := range bytes / len(value) {
		_, err := c.kv.Put(c.t.Context(), fmt.Sprint("k", i%8), value)
		must(c.t, err)
	}
}

// wantHistory checks the summary in the status of a healthy cluster.
func (c settingsCluster) wantHistory(prefix, suffix string) *health.Report {
	c.t.Helper()
	time.Sleep(takesEffect)
	answer, err := c.admin(c.Servers[0]).ClusterStatus(c.t.Context(), &adminv1.ClusterStatusRequest{})
	must(c.t, err)
	report := health.Diagnose(answer, time.Now())
	if got := report.History.String(); !report.Healthy || !strings.HasPrefix(got, prefix) || !strings.HasSuffix(got, suffix) {
		c.t.Fatalf("the history is %q, want %q ... %q; problems: %v", got, prefix, suffix, report.Problems)
	}
	return report
}

func TestTheHistoryFollowsItsSettings(t *testing.T) {
	withSettingsCluster(t, nodetest.Options{}, func(t *testing.T, c settingsCluster) {
		c.writeHistory(2 * mib)
		c.wantHistory("covers the last 24h, 6.0 MiB", "in total")
		c.set("history-bytes", "1MiB")
		if h := c.wantHistory("covers the last", "limited by history-bytes on n1, n2, n3").History; h.Bytes > 3*mib || *h.Reach > 60 {
			t.Errorf("the history still %s", h)
		}
		c.set("history-bytes", "auto")
		c.writeHistory(mib)
		c.set("history-keep", "0")
		c.writeHistory(mib)
		c.wantHistory("off", "")
		for _, s := range c.Servers {
			must(t, s.Stop())
			if names, err := s.Image().List(historyDir); len(names) > 0 || err != nil {
				t.Errorf("%s has the files %v: %v", s.Name, names, err)
			}
		}
	})
}

func TestTurningTheHistoryOffAlsoEmptiesTheBuffers(t *testing.T) {
	withSettingsCluster(t, nodetest.Options{Nodes: 1, Shards: 1}, func(t *testing.T, c settingsCluster) {
		must(t, c.put("secret", 10))
		c.set("history-keep", "0")
		time.Sleep(takesEffect)
		groups := c.Servers[0].Node().Store().Groups()
		if _, err := groups[len(groups)-1].Watch(t.Context(), 0, false); kverr.KindOf(err) != kverr.Compacted {
			t.Errorf("a watch from the beginning: %v", err)
		}
	})
}

func TestHF8_ANodeWithoutItsMapKeepsItsHistory(t *testing.T) {
	own := func(_ int, cfg *config.Config) { cfg.HistoryKeep, cfg.HistoryBytes = 0, mib }
	withSettingsCluster(t, nodetest.Options{Nodes: 4, Shards: 4, Configure: own}, func(t *testing.T, c settingsCluster) {
		c.set("history-keep", "1h")
		c.set("history-bytes", "8MiB")
		c.writeHistory(2 * mib)
		time.Sleep(takesEffect)
		s := c.Servers[slices.IndexFunc(c.Servers, func(s *nodetest.Server) bool {
			_, canRebuildMap := s.Node().Store().Group(shardmap.SystemShard)
			return !canRebuildMap
		})]
		s.Node().Store().Engine().History().Sync()
		before := s.Node().Store().Engine().History().Bytes()
		for _, s := range c.Servers {
			s.Crash(0, nil)
		}
		image := s.Image()
		must(t, image.Remove("/data/map"))
		s.SetImage(image)
		must(t, s.Start())
		time.Sleep(takesEffect)
		if h := s.Node().Store().Keeper().Status(); before == 0 || h.Bytes < before {
			t.Errorf("%d bytes of history became %+v", before, h)
		}
		for _, s := range c.Servers {
			if !s.Up() {
				must(t, s.Start())
			}
		}
		must(t, c.AwaitLeaders(t.Context()))
		c.wantHistory("covers the last 1h,", "in total")
	})
}

func TestHF8_StoredHistoryLimitsAreProvisional(t *testing.T) {
	var beforeReplay history.Limits
	note := func(_ int, o *raftstore.Options) { beforeReplay = o.HistoryLimits() }
	withSettingsCluster(t, nodetest.Options{Shards: 1, Tune: note}, func(t *testing.T, c settingsCluster) {
		for _, want := range []history.Limits{{Keep: time.Hour, Provisional: true}, {}} {
			c.set("history-keep", want.Keep.String())
			time.Sleep(takesEffect)
			s := c.follower()
			s.Crash(0, nil)
			must(t, s.Start())
			time.Sleep(takesEffect)
			if later := s.Node().Store().Keeper().Status().Limits; beforeReplay != want || later.Provisional {
				t.Errorf("the limits were %+v and then %+v, want %+v at first", beforeReplay, later, want)
			}
		}
	})
}

// smallDisk is the disk of a single node, of which the history may take all.
type smallDisk struct {
	*quotafs.FS
	fullAtStart bool

	history   atomic.Pointer[history.Store] // once it is set, leastFree is tracked
	leastFree atomic.Uint64                 // the history counts as free space
}

// GetDiskUsage tracks the least free space, which falls for a moment during a flush or compaction.
func (d *smallDisk) GetDiskUsage(dir string) (vfs.DiskUsage, error) {
	usage, err := d.FS.GetDiskUsage(dir)
	if h := d.history.Load(); h != nil {
		free := usage.AvailBytes + uint64(h.Bytes())
		d.leastFree.Store(min(free, cmp.Or(d.leastFree.Load(), free)))
	}
	return usage, err
}

func (d *smallDisk) options(t *testing.T) nodetest.Options {
	return nodetest.Options{
		Nodes: 1, Shards: 1,
		Configure: func(_ int, cfg *config.Config) { cfg.LowSpace, cfg.BallastSize, cfg.HistoryBytes = 2*mib, -1, 16*mib },
		WrapDisk: func(_ int, disk vfs.FS) vfs.FS {
			var err error
			d.FS, err = quotafs.New(disk, "/data", 128*mib)
			must(t, err)
			if d.fullAtStart {
				d.FillUp(0)
			}
			return d
		},
	}
}

func TestHF7_TheHistoryYieldsToData(t *testing.T) {
	var disk smallDisk
	withSettingsCluster(t, disk.options(t), func(t *testing.T, c settingsCluster) {
		s := c.Servers[0]
		c.writeHistory(15 * mib)
		c.wantHistory("covers the last 24h", "in total")
		disk.history.Store(s.Node().Store().Engine().History())
		disk.FillUp(0)
		c.writeHistory(mib)
		report := c.wantHistory("covers the last", "limited by disk space on n1")
		const fileBytes = 2*mib + 128<<10
		space := s.Node().Store().Disk().Space
		headroom, leastFree := space.Free-space.ExpendableRoom, disk.leastFree.Load()
		if space.FullHits > 0 || report.History.Bytes+fileBytes+headroom < leastFree {
			t.Errorf("%d bytes of history remain, although %d were always free on the disk %+v", report.History.Bytes, leastFree, space)
		}

		must(t, s.Stop())
		disk.fullAtStart = true
		image := s.Image()
		must(t, image.RemoveAll("/data/store/watch-history")) // which would make room too
		s.SetImage(image)
		rescue := time.AfterFunc(takesEffect, func() { disk.Fill(0) })
		must(t, s.Start())
		if space := s.Node().Store().Disk().Space; !rescue.Stop() || space.Level != diskspace.OK {
			t.Errorf("the node lacked space to start: %+v", space)
		}
		must(t, c.put("k", 1))
	})
}

func TestTheStatusNamesTheDiskWhileItLimitsTheHistory(t *testing.T) {
	var disk smallDisk
	withSettingsCluster(t, disk.options(t), func(t *testing.T, c settingsCluster) {
		c.writeHistory(8 * mib)
		time.Sleep(takesEffect)
		disk.FillUp(10 * mib)
		c.wantHistory("covers the last 24h", "in total")
		disk.FillUp(mib)
		c.wantHistory("covers the last", "limited by disk space on n1")
		disk.FillUp(10 * mib)
		c.wantHistory("covers the last", "limited by disk space on n1")
		disk.Fill(0)
		c.wantHistory("covers the last", "in total")
	})
}

func TestAFailingHistoryIsAWarning(t *testing.T) {
	var disk smallDisk
	withSettingsCluster(t, disk.options(t), func(t *testing.T, c settingsCluster) {
		disk.Behave(quotafs.Behaviour{Deny: func(name string) bool { return strings.HasPrefix(name, historyDir) }})
		c.writeHistory(mib)
		if w := c.wantHistory("covers the last", "of 24h, 0 B in total").Warnings; len(w) != 1 || w[0].Code != health.HistoryFaulty {
			t.Errorf("the warnings are %v", w)
		}
		disk.Behave(quotafs.Behaviour{})
		time.Sleep(10 * time.Minute)
		if w := c.wantHistory("covers the last 10m", "in total").Warnings; len(w) > 0 {
			t.Errorf("the warnings are still %v", w)
		}
	})
}
