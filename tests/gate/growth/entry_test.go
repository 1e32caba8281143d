package growth

import (
	"errors"
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/batchrepr"
	"github.com/cockroachdb/pebble/v2/record"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/wal"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// replication is what one node does to store and replicate entries.
type replication struct {
	records, batches uint64 // in the log database
	syncs            uint64 // of any file
	messages         uint64 // sent to other nodes
}

// TestReplicationWorkPerEntry counts the work of an entry that shares nothing with others.
func TestReplicationWorkPerEntry(t *testing.T) {
	leader := replication{records: 1, batches: 1, syncs: 1, messages: 2}
	follower := replication{records: 1, batches: 1, syncs: 1, messages: 1}

	synctest.Test(t, func(t *testing.T) {
		var meters [3]replicationMeter
		c := &cluster{t: t, Cluster: nodetest.Start(t, nodetest.Options{
			Nodes: len(meters), Shards: 1, Production: true,
			WrapDisk:  func(node int, disk vfs.FS) vfs.FS { return meters[node].wrapDisk(disk) },
			Intercept: func(node int) transport.Intercept { return meters[node].intercept },
		})}
		kv := c.client()
		shard, _ := c.shardMap().Lookup(0)
		time.Sleep(10 * time.Second) // for the entries that set the cluster up

		// Without latency no virtual time passes, so no periodic work is counted.
		for i := range 10 {
			_, err := kv.Put(t.Context(), "key", make([]byte, 256))
			c.must(err)
			synctest.Wait()
			for _, s := range c.Servers {
				got, err := meters[s.Index].take()
				c.must(err)
				want := follower
				if s == c.Leader(shard.Shard) {
					want = leader
				}
				if i > 0 && got != want { // the first includes the setup
					t.Errorf("put %d cost %s %+v, want %+v", i, s.Name, got, want)
				}
			}
		}
	})
}

// replicationMeter is the disk of one node, and also sees its messages.
type replicationMeter struct {
	vfs.FS
	syncs, messages atomic.Uint64
	logDir          atomic.Pointer[string]
	counted         replication // of the write-ahead log, by the last take
}

func (m *replicationMeter) wrapDisk(disk vfs.FS) vfs.FS {
	m.FS = countingDisk{disk, &m.syncs}
	return m
}

func (m *replicationMeter) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if dir := m.PathDir(name); category == "pebble-wal" && m.PathBase(dir) != "state" {
		m.logDir.Store(&dir)
	}
	return m.FS.Create(name, category)
}

func (m *replicationMeter) intercept(_ shardmap.NodeID, message *peerv1.Message, send func(*peerv1.Message)) {
	m.messages.Add(1)
	send(message)
}

// take returns the work since the last call.
func (m *replicationMeter) take() (_ replication, err error) {
	before := m.counted
	m.counted, err = m.readLog()
	return replication{m.counted.records - before.records, m.counted.batches - before.batches, m.syncs.Swap(0), m.messages.Swap(0)}, err
}

// readLog counts the records and batches in the current write-ahead log. Pebble skips empty
// batches, such as the one by which a leader asks for its sync.
func (m *replicationMeter) readLog() (found replication, err error) {
	logs, err := wal.Scan(wal.Dir{FS: m.FS, Dirname: *m.logDir.Load()})
	if err != nil {
		return found, err
	}
	batches := logs[len(logs)-1].OpenForRead()
	defer batches.Close()
	for {
		r, _, err := batches.NextRecord()
		if errors.Is(err, io.EOF) || errors.Is(err, record.ErrUnexpectedEOF) { // zeros may follow the end
			return found, nil
		} else if err != nil {
			return found, err
		}
		batch, err := io.ReadAll(r)
		if err != nil {
			return found, err
		}
		header, _ := batchrepr.ReadHeader(batch)
		found.batches++
		found.records += uint64(header.Count)
	}
}
