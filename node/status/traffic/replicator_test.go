package traffic

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/shardmap"
)

// testCluster has nodes in three zones. Each stores one byte, and serves 60 writes when it first starts.
type testCluster struct {
	t       *testing.T
	members []shardmap.Node
	running map[shardmap.NodeID]*Replicator
	bytes   atomic.Int64
}

func withCluster(t *testing.T, size int, test func(*testing.T, *testCluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := &testCluster{t: t, running: make(map[shardmap.NodeID]*Replicator)}
		for i := range size {
			c.members = append(c.members, shardmap.Node{ID: shardmap.NodeID(fmt.Sprintf("n%02d", i)), Zone: fmt.Sprint(3 * i / size)})
			c.start(i).write(60, time.Millisecond)
		}
		c.pass(2, pointInterval)
		test(t, c)
	})
}

func (c *testCluster) start(i int) *testNode {
	n, id := startNode(c.t, 1), c.members[i].ID
	n.locked(func() { n.disk.DataBytes = 1 })
	c.running[id] = NewReplicator(n.Recorder, string(id), c)
	c.running[id].self.node = id
	return n
}

func (c *testCluster) stop(i int) { delete(c.running, c.members[i].ID) }

func (c *testCluster) pass(rounds int, each time.Duration) {
	for range rounds {
		sleep(each)
		for _, r := range c.running {
			r.update(c.t.Context())
		}
	}
}

func (c *testCluster) Nodes() []shardmap.Node { return c.members }

func (c *testCluster) History(_ context.Context, id shardmap.NodeID, req *adminv1.HistoryRequest) (*adminv1.HistoryResponse, error) {
	if c.running[id] == nil {
		return nil, errors.New("the node is down")
	}
	resp := c.running[id].Local(req)
	c.bytes.Add(int64(proto.Size(req) + proto.Size(resp)))
	return resp, nil
}

func (c *testCluster) merged() *adminv1.HistoryResponse {
	var reports []*adminv1.HistoryResponse
	var missing []*adminv1.MissingNode
	for _, n := range c.members {
		if r := c.running[n.ID]; r != nil {
			reports = append(reports, r.Local(nil))
		} else {
			missing = append(missing, &adminv1.MissingNode{NodeId: string(n.ID), Name: string(n.ID)})
		}
	}
	h, err := c.running[idOf(reports[0].Run).node].Merge(c.t.Context(), reports, missing, 0)
	if err != nil {
		c.t.Fatal(err)
	}
	return h
}

// wantExtension requires that the history still begins with earlier points, and returns it.
func (c *testCluster) wantExtension(before *adminv1.HistoryResponse) *adminv1.HistoryResponse {
	c.t.Helper()
	h := c.merged()
	for i, p := range before.Points {
		if !proto.Equal(p, h.Points[i]) {
			c.t.Fatalf("point %d has changed from %v to %v", i, p, h.Points[i])
		}
	}
	return h
}

func TestUI6_TheHistorySurvivesRollingRestarts(t *testing.T) {
	withCluster(t, 6, func(t *testing.T, c *testCluster) {
		h := c.merged()
		for i := range 12 {
			c.stop(i % 6)
			h = c.wantExtension(h)
			c.pass(2, pointInterval)
			h = c.wantExtension(h)
			c.start(i % 6)
			h = c.wantExtension(h)
			c.pass(1, pointInterval)
		}
		if len(h.Gaps) != 12 || h.Gaps[0].ToUs-h.Gaps[0].FromUs != micros(10) || h.Points[0].Rate.Writes != 6*60/pointSeconds {
			t.Errorf("the gaps are %v, and the first point is %v", h.Gaps, h.Points[0])
		}
		if rate := slices.Max(h.Heat[0].Rates); rate < 5.99 || rate > 6.01 {
			t.Errorf("the heat of the first minute is %v, want 6 keys/s", rate)
		}
		c.pass(7, 10*time.Minute)
		if h = c.merged(); len(h.Copied)+len(h.Gaps) > 0 {
			t.Errorf("after an hour, the runs %v and the gaps %v are left", h.Copied, h.Gaps)
		}
		for _, kept := range c.running["n00"].archive.copies {
			if len(kept.Points) != keptSeconds/pointSeconds {
				t.Errorf("a copy has %d points", len(kept.Points))
			}
		}
	})
}

func TestUI6_TheHistorySurvivesTheLossAndRemovalOfAZone(t *testing.T) {
	withCluster(t, 9, func(t *testing.T, c *testCluster) {
		h := c.merged()
		for i := range 3 {
			c.stop(i)
		}
		c.pass(4, pointInterval)
		h = c.wantExtension(h)
		c.members = c.members[3:]
		c.pass(4, pointInterval)
		h = c.wantExtension(h)
		if last := h.Points[len(h.Points)-1]; len(h.Gaps) != 3 || h.Gaps[0].ToUs-h.Gaps[0].FromUs != micros(20) || last.DataBytes != 6 {
			t.Errorf("the gaps are %v, and the last point is %v", h.Gaps, last)
		}
	})
}

func TestAnOutageThatBeganOverAnHourAgoIsShown(t *testing.T) {
	withCluster(t, 3, func(t *testing.T, c *testCluster) {
		c.stop(2)
		c.pass(4, 30*time.Minute)
		c.start(2)
		c.pass(2, 10*time.Minute)
		if h := c.merged(); len(h.Gaps) != 1 || h.Gaps[0].ToUs-h.Gaps[0].FromUs != micros(40*60) || h.Points[0].DataBytes != 3 {
			t.Errorf("the gaps are %v, and the first point is %v", h.Gaps, h.Points[0])
		}
	})
}

func TestCopyingCostsANodeTheSameInAnyCluster(t *testing.T) {
	cost := func(size int, age time.Duration) (bytes int64) {
		withCluster(t, size, func(_ *testing.T, c *testCluster) {
			c.pass(1, age)
			c.bytes.Store(0)
			c.pass(1, pointInterval)
			bytes = c.bytes.Load() / int64(size)
		})
		return bytes
	}
	if small, large := cost(3, 2*time.Minute), cost(96, 20*time.Minute); small == 0 || large != small {
		t.Errorf("an idle node exchanges %d bytes per interval among 3 young nodes, and %d among 96 older ones", small, large)
	}
}
