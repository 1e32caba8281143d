package storetest

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/internal/testing/hang"
	"github.com/ringfort/ringfort/internal/testing/quotafs"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storage/compaction"
	"github.com/ringfort/ringfort/raftstore/storage/diskspace"
	"github.com/ringfort/ringfort/raftstore/storage/statedb"
	"github.com/ringfort/ringfort/raftstore/storage/truncation"
	"github.com/ringfort/ringfort/shardmap"
)

// BulkKeys and BulkValueBytes make enough data to show in the size of a disk.
const BulkKeys, BulkValueBytes = 24, 256 << 10

// MustCompact runs a manual compaction.
func MustCompact(t *testing.T, s *raftstore.Store) compaction.Result {
	t.Helper()
	done, err := s.Compact(t.Context(), func(_, _ uint64) {})
	if err != nil {
		t.Fatal(err)
	}
	return done
}

// KeepFull is like FillAll, but also takes the space that the nodes free in response.
func KeepFull(c *Cluster, disks []*quotafs.FS, left int64, level diskspace.Level) {
	c.T.Helper()
	since := time.Now()
	c.Await(level.String(), time.Minute, func() bool {
		for i, d := range disks {
			if d.Free() > left || c.Nodes[NodeID(i+1)].Store.Engine().Space().Level() != level {
				d.FillUp(left)
				since = time.Now()
			}
		}
		return time.Since(since) > truncation.LowSpacePause
	})
}

// CountDeadlines is how many entries a replica's index of deadlines has.
func CountDeadlines(t *testing.T, g *group.Group) (n int) {
	t.Helper()
	from, to := state.Span(g.Record().Arc)
	err := statedb.Read(g.Engine().State()).Scan(from, to, func(key, _ []byte) error {
		if _, _, _, ok := state.ParseDeadlineKey(key); ok {
			n++
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// Traces says what is left of a shard on a node.
func (n *Node) Traces(shard shardmap.ShardID, arc shardmap.Arc) []string {
	var left []string
	if _, runs := n.Store.Group(shard); runs {
		left = append(left, "it runs")
	}
	if info := n.Store.Engine().Log().Info(uint64(shard)); info.Exists {
		left = append(left, fmt.Sprintf("log %+v", info))
	}
	from, to := state.Span(arc)
	it, err := n.Store.Engine().State().NewIter(&pebble.IterOptions{LowerBound: from, UpperBound: to})
	if err != nil {
		n.Cluster.T.Fatal(err)
	}
	defer it.Close()
	if it.First() {
		left = append(left, fmt.Sprintf("key %x", it.Key()))
	}
	return left
}

// SmallDisk is the size of the disks of WithSmallDisks.
const SmallDisk = 400 << 20

// WithSmallDisks is a cluster of three nodes whose disks can run full: low below
// 16 MiB, a ballast of 4 MiB.
func WithSmallDisks(t *testing.T) (c *Cluster, disks []*quotafs.FS) {
	t.Helper()
	c = NewCluster(t, 3)
	for i := 1; i <= 3; i++ {
		n := c.Nodes[NodeID(i)]
		n.Stop()
		disk, err := quotafs.New(n.FS, "data", SmallDisk)
		if err != nil {
			t.Fatal(err)
		}
		disks = append(disks, disk)
		n.Tune = func(o *raftstore.Options) {
			o.FS, o.LowSpaceBytes, o.BallastBytes, o.Name = disk, 16<<20, 4<<20, fmt.Sprint("node-", i)
		}
		n.Listen()
	}
	for _, n := range c.Nodes {
		n.Start()
	}
	c.Await("each has its ballast", 5*time.Second, func() bool {
		for _, n := range c.Nodes {
			if n.Store.Engine().Space().Status().Ballast == 0 {
				return false
			}
		}
		return true
	})
	return c, disks
}

// FillAll leaves so much on every disk and waits until all nodes know.
func FillAll(c *Cluster, disks []*quotafs.FS, left int64, level diskspace.Level) {
	c.T.Helper()
	for _, d := range disks {
		d.FillUp(left)
	}
	c.Await(level.String(), 5*time.Second, func() bool {
		for _, n := range c.Nodes {
			if n.Store.Engine().Space().Level() != level {
				return false
			}
			for _, g := range n.Store.Groups() { // a leader learns of its followers' space with the next heartbeat
				if level == diskspace.OK && g.Admission().ShortOfSpace() {
					return false
				}
			}
		}
		return true
	})
}

// Incompressible is a value that no compression makes smaller.
func Incompressible(seed, size int) string {
	value := make([]byte, size)
	rng := rand.NewChaCha8([32]byte{byte(seed), byte(seed >> 8)})
	_, _ = rng.Read(value)
	return string(value)
}

// HangingFS is a disk that hangs in some operations.
type HangingFS struct {
	vfs.FS
	Tables hang.Point // creation of tables of the state
	Syncs  hang.Point // syncs of the log's files

}

type hangingFile struct {
	vfs.File
	fs *HangingFS
}

// Create implements vfs.FS.
func (fs *HangingFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if strings.Contains(name, "/state/") && strings.HasSuffix(name, ".sst") {
		fs.Tables.Pass()
	}
	f, err := fs.FS.Create(name, c)
	if err != nil || !strings.Contains(name, "/log/") {
		return f, err
	}
	return hangingFile{f, fs}, nil
}

func (f hangingFile) Sync() error {
	f.fs.Syncs.Pass()
	return f.File.Sync()
}

func (f hangingFile) SyncData() error {
	f.fs.Syncs.Pass()
	return f.File.SyncData()
}

func (f hangingFile) SyncTo(n int64) (bool, error) {
	f.fs.Syncs.Pass()
	return f.File.SyncTo(n)
}

// OnDisk restarts node 1 on a disk of the test's making.
func (c *Cluster) OnDisk(wrap func(*Node) vfs.FS) *Node {
	n := c.Nodes[NodeID(1)]
	n.Stop()
	n.Listen()
	fs := wrap(n)
	n.Tune = func(o *raftstore.Options) { o.FS = fs }
	n.Start()
	return n
}

// HangingDisk is a shard on one node whose disk can be made to hang.
func HangingDisk(t *testing.T) (*HangingFS, *group.Group) {
	c := NewCluster(t, 1)
	fs := new(HangingFS)
	c.OnDisk(func(n *Node) vfs.FS {
		fs.FS = n.FS
		return fs
	})
	t.Cleanup(func() { fs.Tables.End(); fs.Syncs.End() }) // a stop waits for the disk
	c.Create(Record(2, WholeRing, 1))
	return fs, c.Leader(2)
}

// FillMemTables writes seven memtables' worth of values, with a pause after each.
func FillMemTables(t *testing.T, g *group.Group, pause time.Duration) {
	t.Helper()
	for i := range 7 * 16 {
		MustPut(t, g, fmt.Sprint("k", i), Incompressible(i, 64<<10))
		time.Sleep(pause)
	}
}
