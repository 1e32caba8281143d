package repair

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/control/registry"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/shardmap"
)

// An earlier attempt chose another replica, and ended without anybody's knowing how far it
// had come. That replica may have taken writes since, so no other one is recovered.
func TestOnlyOneReplicaIsEverChosen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 8, Shards: 1, ReplicationFactor: 5})
		with, _ := c.Holders(2)
		slices.SortStableFunc(with, func(a, b *nodetest.Server) int { // the system shard keeps its majority
			return len(a.Node().Store().Groups()) - len(b.Node().Store().Groups())
		})
		for _, s := range with[:3] {
			s.Crash(100, nodetest.Rand(1))
		}
		time.Sleep(20 * time.Second)
		system := c.Leader(shardmap.SystemShard)
		found, err := c.RecoverShard(t, system, 2, 0)
		if err != nil {
			t.Fatal(err)
		}
		chosen, _ := with[3].Node().Map().Shard(2)
		chosen.MemberEpoch += 1000
		chosen.Replicas = slices.DeleteFunc(slices.Clone(chosen.Replicas), func(r shardmap.Replica) bool {
			return uint64(r.ID) == found.GetBest() || r.Node != with[3].Node().Self().ID && r.Node != with[4].Node().Self().ID
		})
		writeSystem(t, system, registry.RecoveryEntry(chosen))
		_, err = c.RecoverShard(t, system, 2, found.GetBest())
		if !errors.Is(err, kverr.Conflict) || !strings.Contains(err.Error(), "was chosen by an earlier recovery") {
			t.Errorf("another replica than the one chosen before: %v", err)
		}
		if n := leaders(c, 2); n != 0 {
			t.Errorf("%d nodes lead the shard", n)
		}
	})
}

// writeSystem puts an entry into the system shard.
func writeSystem(t *testing.T, leader *nodetest.Server, e registry.Entry) {
	t.Helper()
	g, _ := leader.Node().Store().Group(shardmap.SystemShard)
	done := make(chan error, 1)
	g.Propose(&replica.Write{
		Ops: []state.Op{{Kind: state.OpPut, Key: e.Key, Value: e.Value}}, Deadline: time.Now().Add(time.Minute),
		Done: func(_ []state.Result, _ uint64, err error) { done <- err },
	})
	if err := <-done; err != nil {
		t.Fatal(err)
	}
}
