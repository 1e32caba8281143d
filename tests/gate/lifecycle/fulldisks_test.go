package lifecycle

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/testing/quotafs"
	"github.com/ringfort/ringfort/node/backup/backupjob"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/history"
	"github.com/ringfort/ringfort/raftstore/storage/diskspace"
	"github.com/ringfort/ringfort/raftstore/views/cut"
	"github.com/ringfort/ringfort/shardmap"
)

// smallDisks is a cluster whose disks a test fills.
type smallDisks struct {
	*nodetest.Cluster
	t      *testing.T
	disks  [4]*quotafs.FS
	bucket nodetest.Bucket
	kv     *client.Client
}

func (c *smallDisks) options(nodes int) nodetest.Options {
	return nodetest.Options{Logger: nodetest.Logger(), Nodes: nodes, Shards: 1,
		Tune: func(_ int, o *raftstore.Options) {
			o.LowSpaceBytes, o.BallastBytes, o.WatchBytesPerShard = nodetest.LowSpace, 1<<20, 64<<10
		},
		WrapDisk: func(i int, disk vfs.FS) vfs.FS {
			var err error
			if c.disks[i], err = quotafs.New(disk, "/data", nodetest.SmallDisk); err != nil {
				c.t.Error(err)
			}
			return c.disks[i]
		},
		Backups: func(int) backupjob.Environment {
			return backupjob.Environment{Open: func(string) (locations.Storage, error) { return &c.bucket, nil }}
		},
	}
}

func onSmallDisks(t *testing.T, nodes int, test func(*testing.T, *smallDisks)) {
	synctest.Test(t, func(t *testing.T) {
		c := &smallDisks{t: t}
		c.Cluster = nodetest.Start(t, c.options(nodes))
		var err error
		c.kv, err = client.Open(t.Context(), c.Servers[0].Address(),
			client.WithDialer(c.Dial), client.WithClock(clock.NewVirtual()), client.WithTimeout(time.Minute))
		c.must(err)
		defer c.kv.Close()
		test(t, c)
	})
}

func (c *smallDisks) must(err error) {
	if c.t.Helper(); err != nil {
		c.t.Fatal(err)
	}
}

// fill leaves so many bytes on each disk, even after the node has freed what it can.
func (c *smallDisks) fill(left int64, want diskspace.Level) {
	c.t.Helper()
	for range 3 {
		for _, s := range c.Running() {
			c.disks[s.Index].FillUp(left)
		}
		time.Sleep(2 * time.Second)
	}
	for _, s := range c.Running() {
		if space := s.Node().Store().Disk().Space; space.Level != want {
			c.t.Fatalf("%s is not %v: %+v", s.Name, want, space)
		}
	}
}

// putRandom writes values of 256 KiB that cannot be compressed.
func (c *smallDisks) putRandom(count int) {
	random, value := rand.NewChaCha8([32]byte{}), make([]byte, 256<<10)
	for i := range count {
		_, _ = random.Read(value) // it cannot fail
		_, err := c.kv.Put(c.t.Context(), fmt.Sprint(i), value)
		c.must(err)
	}
}

func TestAD5_AnAddedNodeReplacesACriticalOne(t *testing.T) {
	onSmallDisks(t, 3, func(t *testing.T, c *smallDisks) {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		c.putRandom(2)
		c.fill(nodetest.LowSpace/16, diskspace.Critical)
		_, err := c.SetSetting(ctx, "history-keep", "1h")
		c.must(err)
		added, err := c.Join(ctx, c.Servers[1], 1)
		c.must(err)
		old := c.Servers[0].Node()
		c.must(c.AskController(ctx, func(admin adminv1.AdminClient) error {
			_, err := admin.DrainNode(ctx, &adminv1.DrainNodeRequest{Node: string(old.Self().ID)})
			return err
		}))
		nodetest.Await(t, "the replicas have moved", func() bool {
			return len(old.Store().Groups()) == 0 && len(added[0].Node().Store().Groups()) == 2
		})
	})
}

func TestAD5_TheBackupLeaseLeavesSomeBallast(t *testing.T) {
	onSmallDisks(t, 1, func(t *testing.T, c *smallDisks) {
		c.must(c.ScheduleBackups(t.Context(), &adminv1.BackupSchedule{Location: "/backups", EveryUs: time.Hour.Microseconds()}))
		c.fill(1<<20, diskspace.Critical)
		c.disks[0].FillUp(0)
		nodetest.Await(t, "the ballast is released", func() bool { return c.Servers[0].Node().Store().Disk().Space.Ballast == 0 })
		c.fill(520<<10, diskspace.Critical) // just over half of it
		time.Sleep(2 * time.Minute)
		_, err := c.kv.Delete(t.Context(), "key")
		c.must(err)
		_, err = c.SetSetting(t.Context(), "history-keep", "1h")
		c.must(err)
	})
}

// A node that restarts goes by its copies until it has reached the others.
func TestAD5_ChangesOnAFullDiskAreSavedLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &smallDisks{t: t}
		c.Cluster = nodetest.StartSecure(t, c.options(1), &adminv1.AccessRole{Name: "tenant"})
		c.fill(nodetest.LowSpace/4, diskspace.Critical)
		disk, began := c.disks[0], time.Now()
		written := func() (files []string) {
			names, err := disk.List("/data")
			c.must(err)
			for _, name := range names {
				info, err := disk.Stat("/data/" + name)
				if c.must(err); !info.IsDir() && info.ModTime().After(began) {
					files = append(files, name)
				}
			}
			return files
		}
		disk.Behave(quotafs.Behaviour{Deny: func(name string) bool { return !strings.HasPrefix(name, "/data/store/") }})
		c.Access.Users[0].Disabled = true
		c.StoreAccess()
		_, err := c.SetSetting(t.Context(), "history-keep", "1h")
		c.must(err)
		time.Sleep(10 * time.Second)
		disk.Behave(quotafs.Behaviour{})
		nodetest.Await(t, "the users and the map are saved", func() bool { return len(written()) == 2 })
	})
}

func TestAD7_TheRecordingOutlastsACrashOnFullDisks(t *testing.T) {
	onSmallDisks(t, 3, func(t *testing.T, c *smallDisks) {
		ctx, value := t.Context(), make([]byte, 50_000)
		put, err := c.kv.Put(ctx, "job", value)
		c.must(err)
		c.must(c.ScheduleBackups(ctx, &adminv1.BackupSchedule{Location: "/backups", EveryUs: time.Hour.Microseconds(), Continuous: true}))
		time.Sleep(5 * time.Second)
		first, err := backup.Find(ctx, &c.bucket, "")
		c.must(err)
		c.fill(nodetest.LowSpace*3/4, diskspace.Low)
		_, runner := c.Backups()
		runner.Crash(0, nil)
		for range 20 { // far more than the history in memory
			put, err = c.kv.Put(ctx, "job", value, client.IfVersion(put.Version))
			c.must(err)
		}
		c.fill(nodetest.LowSpace/4, diskspace.Critical)
		_, err = c.kv.Delete(ctx, "job")
		c.must(err)
		deleted := time.Now()
		time.Sleep(90 * time.Second)

		status, _ := c.Backups()
		if p := status.GetProgress(); len(p.GetGaps()) > 0 || p.GetChangesUntilUs() < deleted.UnixMicro() {
			t.Errorf("the recording is incomplete: %v", p)
		}
		_, err = backup.FindPast(ctx, &c.bucket, first, deleted)
		c.must(err)
	})
}

func TestAD7_ABackupOfAFullDiskLastsUntilItRetainsMuch(t *testing.T) {
	onSmallDisks(t, 1, func(t *testing.T, c *smallDisks) {
		const values = 16
		c.putRandom(values)
		c.fill(nodetest.LowSpace/16, diskspace.Critical)
		c.fill(nodetest.LowSpace/4, diskspace.Critical)
		created, err := c.Cluster.Client(t, 0).CreateCut(t.Context(), &adminv1.CreateCutRequest{})
		c.must(err)
		keep := func() error { return c.Servers[0].Node().Store().Cuts().Keep(cut.ID(created.GetCut())) }
		c.must(keep())
		for i := range values {
			_, err := c.kv.Delete(t.Context(), fmt.Sprint(i))
			c.must(err)
		}
		nodetest.Await(t, "the backup gives way", func() bool { return keep() != nil })
	})
}

func TestABackupIsUrgentBeforeItsSnapshotMakesTheDiskLow(t *testing.T) {
	onSmallDisks(t, 1, func(t *testing.T, c *smallDisks) {
		const values = 16
		store := c.Servers[0].Node().Store()
		c.putRandom(values)
		c.must(store.Engine().FlushWithin(t.Context()))
		c.fill(nodetest.LowSpace+6<<20, diskspace.OK) // the history counts as 4 MiB more, and the log will free 4
		created, err := c.Cluster.Client(t, 0).CreateCut(t.Context(), &adminv1.CreateCutRequest{})
		c.must(err)
		urgent := func() bool {
			c.must(store.Cuts().Keep(cut.ID(created.GetCut())))
			return store.Cuts().BackupIsUrgent()
		}
		if urgent() {
			t.Fatal("a backup that retains nothing is urgent")
		}
		for i := range values {
			_, err := c.kv.Delete(t.Context(), fmt.Sprint(i))
			c.must(err)
		}
		_, err = store.Compact(t.Context(), func(uint64, uint64) {})
		c.must(err)
		nodetest.Await(t, "the backup is urgent", urgent)
		if space := store.Disk().Space; space.Level != diskspace.OK {
			t.Errorf("the disk is low already: %+v", space)
		}
	})
}

func TestAD6_TheHistoryYieldsItsInodes(t *testing.T) {
	onSmallDisks(t, 1, func(t *testing.T, c *smallDisks) {
		store := c.Servers[0].Node().Store()
		for i := range 300 { // each range of slots has its own file
			slot, now := shardmap.Slot(i), uint64(time.Now().UnixMicro())
			store.Engine().History().Append(history.Span{Slots: shardmap.Arc{From: slot, To: slot + 1}, After: now - 1, UpTo: now}, nil)
		}
		store.Engine().History().Sync()
		c.disks[0].LeaveInodes(200)
		nodetest.Await(t, "the disk has inodes again", func() bool {
			space := store.Disk().Space
			return space.Inodes.Known && space.Level == diskspace.OK
		})
		time.Sleep(10 * time.Second)
		if files := store.Engine().History().Stats().Files; files < 100 {
			t.Errorf("only %d files of the history remain", files)
		}
	})
}
