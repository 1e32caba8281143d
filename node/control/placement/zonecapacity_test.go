package placement

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/shardmap"
)

// kvctl cannot import the planner, so the diagnosis has its own model of a repair. With three zones, it
// must warn of exactly those nodes whose repair would overflow their zone. With four, no replica has to
// stay in its zone.
func TestTheWarningOfZoneCapacityAgreesWithThePlan(t *testing.T) {
	outcomes := make(map[bool]int)
	for seed := range uint64(200) {
		zones := 3 + int(seed%2)
		v := randomZonedView(rand.New(rand.NewPCG(seed, 0)), zones)
		warnings := health.Diagnose(statusOfView(v), time.Time{}).Warnings
		for i, n := range v.Nodes {
			warned := slices.ContainsFunc(warnings, func(p health.Problem) bool {
				return p.Code == health.ZoneCapacity && slices.Contains(p.Nodes, string(n.ID))
			})
			if want := zones == 3 && repairLeavesZone(v, i); warned != want {
				t.Fatalf("seed %d: the warning for %s is %t, want %t", seed, n.ID, warned, want)
			}
			outcomes[warned]++
		}
	}
	if len(outcomes) != 2 {
		t.Errorf("the seeds cover only %v", outcomes)
	}
}

// randomZonedView has two to four nodes in each zone. The ID of a node begins with its zone.
func randomZonedView(random *rand.Rand, zones int) View {
	v := View{Factor: 3, Bytes: make(map[shardmap.ShardID]uint64)}
	ids := make([][]shardmap.NodeID, zones)
	for zone := range zones {
		for i := range 2 + random.IntN(3) {
			n := Node{ID: shardmap.NodeID(fmt.Sprint(zone, "-", i)), Zone: fmt.Sprint(zone), Room: random.Uint64N(60)}
			v.Nodes = append(v.Nodes, n)
			ids[zone] = append(ids[zone], n.ID)
		}
	}
	for i := range shardmap.ShardID(12) {
		record := shardmap.Record{Shard: 2 + i}
		for _, zone := range random.Perm(zones)[:v.Factor] {
			record.Replicas = append(record.Replicas, shardmap.Replica{Node: ids[zone][random.IntN(len(ids[zone]))], Role: shardmap.Voter})
		}
		v.Records = append(v.Records, record)
		v.Bytes[record.Shard] = 10
	}
	return v
}

func repairLeavesZone(v View, lost int) bool {
	v.Nodes = slices.Clone(v.Nodes)
	v.Nodes[lost].Condition = Leaving
	v.Nodes[lost].Away = true
	v.Copysets = Regroup(v)
	steps, stuck := All(v)
	return len(stuck) > 0 || slices.ContainsFunc(steps, func(s Step) bool { return s.To[0] != s.From[0] })
}

func statusOfView(v View) *adminv1.ClusterStatusResponse {
	status := &adminv1.ClusterStatusResponse{ReplicationFactor: uint32(v.Factor)}
	for _, n := range v.Nodes {
		status.Nodes = append(status.Nodes, &adminv1.NodeSummary{
			Node: &kvv1.NodeInfo{Id: string(n.ID), Zone: n.Zone}, Reachable: true,
			Disk: &adminv1.DiskUsage{TotalBytes: 1000, LowBytes: 50, FreeBytes: new(50 + n.Room)},
		})
	}
	for _, record := range v.Records {
		s := &adminv1.ShardSummary{Record: &kvv1.ShardRecord{Shard: uint64(record.Shard)}}
		for _, r := range record.Replicas {
			s.Record.Replicas = append(s.Record.Replicas, &kvv1.Replica{NodeId: string(r.Node), Role: kvv1.Role_ROLE_VOTER})
			s.Replicas = append(s.Replicas, &adminv1.ReplicaStatus{NodeId: string(r.Node), DataBytes: new(v.Bytes[record.Shard])})
		}
		status.Shards = append(status.Shards, s)
	}
	return status
}
