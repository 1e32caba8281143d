package storetest

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/history"
)

// WriteSteadily writes a value of a KiB again and again until stop is called.
func WriteSteadily(t *testing.T, g *group.Group, every time.Duration) (stop func()) {
	quit, over := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(over)
		for i := 0; ; i++ {
			select {
			case <-quit:
				return
			case <-time.After(every):
			}
			if err := <-Propose(g, fmt.Sprint("steady", i%100), strings.Repeat("x", 1024)); err != nil {
				t.Errorf("write %d: %v", i, err)
			}
		}
	}()
	return func() { close(quit); <-over }
}

// NewRecordingNode has the only replica of shard 2, so that no peer can make up for a lost file.
func NewRecordingNode(t *testing.T) (*Cluster, *Node) {
	c := NewCluster(t, 1)
	n := c.Nodes[NodeID(1)]
	n.Tune = func(o *raftstore.Options) {
		o.HistoryLimits = func() history.Limits { return history.Limits{Keep: time.Hour} }
	}
	n.Crash()
	n.Start()
	c.Create(Record(2, WholeRing, 1))
	return c, n
}

// TinyLogs makes nodes cut their logs after little, so that snapshots are needed.
func TinyLogs(c *Cluster) {
	for _, n := range c.Nodes {
		n.Stop()
		n.Listen()
	}
	for _, n := range c.Nodes {
		n.Tune = func(o *raftstore.Options) {
			o.LogBytesPerShard, o.MaxLogBytes, o.FlushBytes = 32<<10, 128<<10, 32<<10
			o.FlushInterval = time.Second
		}
		n.Start()
	}
}

// WithTinyLogs is a cluster of three whose shard 2 has short logs.
func WithTinyLogs(t *testing.T) *Cluster {
	c := NewCluster(t, 3)
	TinyLogs(c)
	c.Create(Record(2, WholeRing, 1, 2, 3))
	return c
}

// LeaveBehind cuts a follower off until its leader's log no longer reaches it.
func LeaveBehind(t *testing.T, c *Cluster) (leader *group.Group, behind *Node) {
	t.Helper()
	leader, behind = c.Leader(2), c.Nodes[NodeID(3)]
	c.Isolate(behind.ID, true)
	Fill(t, leader, "k", 300)
	CutLogs(c, leader, 100)
	return leader, behind
}

// Fill writes n values of a KiB and returns what they were.
func Fill(t *testing.T, g *group.Group, prefix string, n int) map[string]string {
	t.Helper()
	written := make(map[string]string, n)
	for i := range n {
		key, value := fmt.Sprint(prefix, i), fmt.Sprint(prefix, i, strings.Repeat(".", 1024))
		MustPut(t, g, key, value)
		written[key] = value
	}
	return written
}

// CutLogs waits until the leader's log no longer reaches a follower.
func CutLogs(c *Cluster, g *group.Group, beyond uint64) {
	c.T.Helper()
	c.Await("the leader's log is cut", time.Minute, func() bool {
		first, _ := g.Log().FirstIndex()
		return first > beyond
	})
}
