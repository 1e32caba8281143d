package growth

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// replication is what one node does to store and replicate entries.
type replication struct {
	writes   uint64 // to the log
	syncs    uint64 // of any file
	messages uint64 // sent to other nodes
}

// TestReplicationWorkPerEntry counts the work of an entry that shares nothing with others.
func TestReplicationWorkPerEntry(t *testing.T) {
	leader := replication{writes: 1, syncs: 1, messages: 2}
	follower := replication{writes: 1, syncs: 1, messages: 1}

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
				got := meters[s.Index].take()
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
	writes, syncs, messages atomic.Uint64
}

func (m *replicationMeter) wrapDisk(disk vfs.FS) vfs.FS {
	m.FS = countingDisk{disk, &m.syncs}
	return m
}

func (m *replicationMeter) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := m.FS.Create(name, category)
	if err != nil || category != "raft-log" {
		return f, err
	}
	return countedWrites{f, &m.writes}, nil
}

type countedWrites struct {
	vfs.File
	count *atomic.Uint64
}

func (f countedWrites) Write(p []byte) (int, error) {
	f.count.Add(1)
	return f.File.Write(p)
}

func (m *replicationMeter) intercept(_ shardmap.NodeID, message *peerv1.Message, send func(*peerv1.Message)) {
	m.messages.Add(1)
	send(message)
}

// take returns the work since the last call.
func (m *replicationMeter) take() replication {
	return replication{m.writes.Swap(0), m.syncs.Swap(0), m.messages.Swap(0)}
}
