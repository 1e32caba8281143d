package replicas

import (
	"fmt"
	"testing"

	"github.com/ringfort/ringfort/internal/testing/workcount"
	"github.com/ringfort/ringfort/node/nodetest/fixture"
	"github.com/ringfort/ringfort/shardmap"
)

func TestN1OnlyUnchangedUncoveredReplicasAreCreated(t *testing.T) {
	system := fixture.Shard(shardmap.SystemShard, shardmap.SystemArc, 1)
	unchanged := fixture.Shard(2, shardmap.Arc{From: 0, To: 100}, 1)
	changed := fixture.Shard(3, shardmap.Arc{From: 100, To: 200}, 2)
	split := fixture.Shard(4, shardmap.Arc{From: 200, To: 300}, 1)
	m := fixture.Map(t, 9, "c", system, unchanged, changed, split)
	// A local shard still covers the slots of shard 4: its split is not applied here.
	parent := fixture.Shard(7, shardmap.Arc{From: 150, To: 300}, 1)
	for _, c := range []struct {
		name                  string
		self                  shardmap.NodeID
		local                 []shardmap.Record
		retiredOrQuarantined  shardmap.ShardID
		missing, notCreatable string
	}{
		{"nothing here yet", fixture.NodeID(1), nil, 0, "[2 4]", "[3]"},
		{"named nowhere on this node", fixture.NodeID(4), nil, 0, "[]", "[]"},
		{"all here", fixture.NodeID(1), []shardmap.Record{system, unchanged, changed, split}, 0, "[]", "[]"},
		{"covered by another shard", fixture.NodeID(2), []shardmap.Record{parent}, 0, "[2]", "[]"},
		{"one quarantined", fixture.NodeID(1), nil, 2, "[4]", "[3]"},
	} {
		missing, notCreatable := missingReplicas(m, c.self, c.local, func(shard shardmap.ShardID, replica shardmap.ReplicaID) bool {
			return shard == c.retiredOrQuarantined && replica != 0
		})
		if got := ids(missing); got != c.missing {
			t.Errorf("%s: missing %s, want %s", c.name, got, c.missing)
		}
		if got := ids(notCreatable); got != c.notCreatable {
			t.Errorf("%s: not creatable %s, want %s", c.name, got, c.notCreatable)
		}
	}
}

func TestLookingForMissingReplicasTakesLinearWork(t *testing.T) {
	workcount.RequireLinear(t, 125, func(shards int) {
		local := []shardmap.Record{fixture.Shard(shardmap.SystemShard, shardmap.SystemArc, 1)}
		for i, slots := range shardmap.Arcs(shards) {
			local = append(local, fixture.Shard(shardmap.ShardID(2+i), slots, 1))
		}
		never := func(shardmap.ShardID, shardmap.ReplicaID) bool { return false }
		if missing, _ := missingReplicas(fixture.Map(t, 9, "c", local...), fixture.NodeID(1), local, never); len(missing) > 0 {
			t.Errorf("%s are missing", ids(missing))
		}
	})
}

func ids(records []shardmap.Record) string {
	out := []shardmap.ShardID{}
	for _, r := range records {
		out = append(out, r.Shard)
	}
	return fmt.Sprint(out)
}
