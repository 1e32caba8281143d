package growth

import (
	"flag"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// With syncs of exactly equal length, the disks of a small cluster fall into lockstep, which real ones
// never do.
var syncJitter = flag.Float64("growth.jitter", 0.25, "fraction by which the time of a sync varies in both directions")

const meanSyncTime = time.Millisecond

// awaitSync takes as long as a sync of the log does.
func awaitSync() {
	time.Sleep(time.Duration(float64(meanSyncTime) * (1 + *syncJitter*(2*rand.Float64()-1))))
}

// countingDisk counts the syncs of all files and directories. The fault injection of nodetest could
// not, because it does not see the log files that Pebble recycles.
type countingDisk struct {
	vfs.FS
	syncs *atomic.Uint64
}

func (d countingDisk) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	return d.wrap(d.FS.Create(name, category))
}

func (d countingDisk) ReuseForWrite(from, to string, category vfs.DiskWriteCategory) (vfs.File, error) {
	return d.wrap(d.FS.ReuseForWrite(from, to, category))
}

func (d countingDisk) OpenReadWrite(name string, category vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	return d.wrap(d.FS.OpenReadWrite(name, category, opts...))
}

func (d countingDisk) OpenDir(name string) (vfs.File, error) { return d.wrap(d.FS.OpenDir(name)) }

func (d countingDisk) wrap(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return countingFile{f, d.syncs}, nil
}

type countingFile struct {
	vfs.File
	syncs *atomic.Uint64
}

func (f countingFile) Sync() error {
	f.syncs.Add(1)
	return f.File.Sync()
}

func (f countingFile) SyncData() error {
	f.syncs.Add(1)
	return f.File.SyncData()
}
