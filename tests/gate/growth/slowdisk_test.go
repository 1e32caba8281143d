package growth

import (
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
// backups.
type diskQueue struct {
	mu     sync.Mutex
	idleAt time.Time
}

// add queues a read or a write, and returns how long it takes to finish.
func (q *diskQueue) add(bytes int) time.Duration {
	q.mu.Lock()
	defer q.mu.Unlock()
	wait := max(0, time.Until(q.idleAt)) + time.Duration(bytes)*time.Second/diskRate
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
	return d.wrap(d.FS.Create(name, category))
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
