package lifecycle

import (
	"encoding/json"
	"testing"
	"testing/synctest"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/node/status/adminhttp"
	"github.com/ringfort/ringfort/shardmap"
)

// A node says that it serves when it does, and tells its shards apart: two dead
// peers leave it alive and ready, and its shards not (P8).
func TestReadiness(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.New(t, nodetest.Options{Logger: nodetest.Logger(), Shards: 2, Configure: nodetest.WithAdmin})
		for _, s := range c.Servers {
			if err := s.Start(); err != nil {
				t.Fatal(err)
			}
		}
		if status, body := c.HTTPGet(t, 0, "/readyz"); status != 503 || body != "not ready: uninitialized\n" {
			t.Fatalf("before init: %d %q", status, body)
		}
		if status, _ := c.HTTPGet(t, 0, "/healthz"); status != 200 {
			t.Fatalf("before init: %d", status)
		}
		nodetest.Await(t, "the cluster is formed", func() bool { _, err := c.Init(t.Context(), 0); return err == nil })
		c.AwaitServed(t)
		nodetest.Await(t, "all replicas know their leaders", func() bool {
			status, _ := c.HTTPGet(t, 0, "/shards")
			return status == 200
		})
		status, body := c.HTTPGet(t, 0, "/readyz?verbose")
		var r adminhttp.Readiness
		if err := json.Unmarshal([]byte(body), &r); err != nil || status != 200 || !r.Ready || r.Phase != "serving" || len(r.Shards) != 3 {
			t.Fatalf("%d %s, %v", status, body, err)
		}
		for _, s := range r.Shards {
			if !s.Ready || s.Leader == "" || s.Applied == 0 || s.NoQuorum != 0 {
				t.Errorf("shard %+v", s)
			}
		}

		c.Servers[1].Crash(0, nil)
		c.Servers[2].Crash(0, nil)
		nodetest.Await(t, "the shards have no quorum", func() bool {
			status, body = c.HTTPGet(t, 0, "/shards")
			return status == 503
		})
		if status, _ := c.HTTPGet(t, 0, "/readyz"); status != 200 {
			t.Fatalf("shards without quorum: /readyz says %d", status)
		}
	})
}

// What a node and a cluster say of themselves is what is there.
func TestStatusInDetail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Shards: 2, Configure: nodetest.WithAdmin})
		client := c.Client(t, 0)
		for _, key := range []string{"a", "b", "c", "d"} {
			client.MustPut(key, "x")
		}
		nodetest.Await(t, "all have applied all", func() bool {
			for _, s := range client.Status().GetShards() {
				for _, r := range s.GetReplicas() {
					if r.GetApplied() != s.GetApplied() {
						return false
					}
				}
			}
			return true
		})
		st := client.Status()
		for i, n := range st.GetNodes() {
			if n.GetAdminAddress() != c.Servers[i].Name+".test:7481" || n.GetPhase() != "serving" || n.GetUptimeUs() == 0 ||
				n.GetDisk().GetLogBytes() == 0 || n.GetDisk().GetStateBytes() == 0 {
				t.Errorf("node %v", n)
			}
		}
		for _, s := range st.GetShards() {
			for _, r := range s.GetReplicas() {
				if r.GetFirstIndex() != 10 || r.GetLastIndex() < r.GetCommit() || r.GetCommit() < r.GetApplied() || r.GetQueuedWrites() != 0 {
					t.Errorf("replica %v", r)
				}
			}
		}
		own, err := client.NodeStatus(t.Context(), &adminv1.NodeStatusRequest{})
		if err != nil || own.GetAdminAddress() != "n1.test:7481" || len(own.GetReplicas()) != 3 {
			t.Fatalf("%v, %v", own, err)
		}
		if own.GetReplicas()[0].GetShard() != uint64(shardmap.SystemShard) {
			t.Errorf("replicas are not in order: %v", own.GetReplicas())
		}
	})
}
