package lifecycle

import (
	"fmt"
	"testing"
	"testing/synctest"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/nodetest"
)

func TestClusterFormsAndServes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Shards: 4})
		for i := range c.Servers {
			client := c.Client(t, i)
			for k := range 8 {
				client.MustPut(fmt.Sprintf("key%d", k), fmt.Sprint(i))
			}
			for k := range 8 {
				client.WantValue(fmt.Sprintf("key%d", k), fmt.Sprint(i))
			}
		}
		client := c.Client(t, 1)
		_, err := c.Init(t.Context(), 1)
		if got := wire.ErrorFromStatus(err, wire.MaybeSent); kverr.KindOf(got) != kverr.Conflict {
			t.Fatalf("second init: %v", got)
		}
		st := client.Status()
		if len(st.GetNodes()) != 3 || len(st.GetShards()) != 5 || st.GetReplicationFactor() != 3 {
			t.Fatalf("%d nodes, %d shards", len(st.GetNodes()), len(st.GetShards()))
		}
		var leaders uint32
		for _, n := range st.GetNodes() {
			leaders += n.GetLeaders()
			if !n.GetReachable() || !n.GetAlive() || n.GetReplicas() != 5 || n.GetNote() != "" {
				t.Errorf("node %+v", n)
			}
		}
		for _, s := range st.GetShards() {
			if s.GetLeaderNode() == "" || !s.GetReady() || len(s.GetReplicas()) != 3 || s.GetNoQuorumUs() != 0 {
				t.Errorf("shard %+v", s)
			}
		}
		if leaders != 5 {
			t.Errorf("%d leaders", leaders)
		}
		counters, err := client.Counters(t.Context(), &adminv1.CountersRequest{})
		if err != nil || counters.GetLogSyncs() == 0 || counters.GetCpuUs() == 0 || counters.GetPeerMessages() == 0 {
			t.Errorf("%+v, %v", counters, err)
		}
	})
}
