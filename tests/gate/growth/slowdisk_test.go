package growth

import (
	"cmp"
	"strings"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/shardmap"
)

// diskRate is in bytes per second. It is scaled down with the data, so that it outweighs the latencies.
const diskRate = 8 << 20

// diskQueue is the time that a node's disk needs for the writes to all of its files, and for the reads of
// backups and snapshots.
type diskQueue struct {
	mu     sync.Mutex
	rate   int // 0 means diskRate
	idleAt time.Time
}

func (q *diskQueue) setRate(bytesPerSecond int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.rate = bytesPerSecond
}

// add queues a read or a write, and returns how long it takes to finish.
func (q *diskQueue) add(bytes int) time.Duration {
	q.mu.Lock()
	defer q.mu.Unlock()
	wait := max(0, time.Until(q.idleAt)) + time.Duration(bytes)*time.Second/time.Duration(cmp.Or(q.rate, diskRate))
	q.idleAt = time.Now().Add(wait)
	return wait
}

// await waits for the writes so far.
func (q *diskQueue) await() { time.Sleep(q.add(0)) }

// slowDisks has a queue for each node index.
type slowDisks []diskQueue

// install makes a node wait for its disk before it syncs or applies entries, since nothing may wait below
// Pebble (M1).
func (d slowDisks) install(o *nodetest.Options) {
	o.WrapDisk = func(node int, disk vfs.FS) vfs.FS { return slowDisk{disk, &d[node]} }
	o.Tune = func(node int, o *raftstore.Options) {
		o.Hooks.BeforeApply = func(shardmap.ShardID) { d[node].await() }
		o.Hooks.AfterCutRead = func(bytes int) { time.Sleep(d[node].add(bytes)) }
		o.Hooks.AfterSnapshotRead = o.Hooks.AfterCutRead
		o.Hooks.BeforeSync = func() {
			d[node].await()
			awaitSync()
		}
	}
}

// time returns how long an operation and the writes that it has queued take.
func (d slowDisks) time(operation func()) time.Duration {
	began := time.Now()
	operation()
	for i := range d {
		d[i].await()
	}
	return time.Since(began)
}

type slowDisk struct {
	vfs.FS
	queue *diskQueue
}

func (d slowDisk) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := d.wrap(d.FS.Create(name, category))
	return d.staged(name, f, err)
}

func (d slowDisk) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	f, err := d.FS.Open(name, opts...)
	return d.staged(name, f, err)
}

func (d slowDisk) staged(name string, f vfs.File, err error) (vfs.File, error) {
	if err != nil || !strings.Contains(name, "/staging/") || !strings.HasSuffix(name, ".sst") {
		return f, err
	}
	return stagedFile{f, d.queue}, nil
}

// stagedFile is a table of a snapshot. Its receiver waits for the disk when it writes the table and when it
// reads it back. Pebble uses neither method.
type stagedFile struct {
	vfs.File
	queue *diskQueue
}

func (f stagedFile) Write(p []byte) (int, error) {
	defer f.queue.await()
	return f.File.Write(p)
}

func (f stagedFile) Read(p []byte) (int, error) {
	n, err := f.File.Read(p)
	time.Sleep(f.queue.add(n))
	return n, err
}

func (d slowDisk) ReuseForWrite(from, to string, category vfs.DiskWriteCategory) (vfs.File, error) {
	return d.wrap(d.FS.ReuseForWrite(from, to, category))
}

func (d slowDisk) OpenReadWrite(name string, category vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	return d.wrap(d.FS.OpenReadWrite(name, category, opts...))
}

func (d slowDisk) wrap(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return slowFile{f, d.queue}, nil
}

type slowFile struct {
	vfs.File
	queue *diskQueue
}

func (f slowFile) Write(p []byte) (int, error) {
	f.queue.add(len(p))
	return f.File.Write(p)
}

func (f slowFile) WriteAt(p []byte, offset int64) (int, error) {
	f.queue.add(len(p))
	return f.File.WriteAt(p, offset)
}
