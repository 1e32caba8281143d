package growth

import (
	"errors"
	"flag"
	"slices"
	"testing"
	"time"

	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/node/control/placement"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

var repairNodes = flag.Int("growth.repair", 0, "nodes of the cluster that loses one; 0 skips the test")

// keptRate is the part of their rate that clients must keep during a repair.
const keptRate = 0.7

func TestRepairTime(t *testing.T) {
	if *repairNodes == 0 {
		t.Skip("needs -growth.repair")
	}
	for name, callers := range map[string]repairCallers{"idle": noCallers, "loaded": busySenders} {
		t.Run(name, func(t *testing.T) {
			run := func(name string, r repairCase) (result repairResult) {
				r.nodes = *repairNodes
				r.callers = callers
				r.replicaTime = 8 * time.Second
				t.Run(name, func(t *testing.T) { result = loseNode(t, r) })
				return result
			}
			spread := run("explicit rate without copysets", repairCase{mode: placement.NoCopysets, explicit: true})
			limited := run("explicit rate", repairCase{mode: placement.UseCopysets, explicit: true})
			fast := run("default", repairCase{mode: placement.UseCopysets})
			if spread.took > 12*time.Second {
				t.Errorf("without copysets the repair took %v, so its transfers did not run at once", spread.took)
			}
			if ideal := time.Duration(limited.replicas/2) * 8 * time.Second; limited.took > ideal+ideal/10 {
				t.Errorf("two senders needed %v at their rate, want about %v", limited.took, ideal)
			}
			if spread.took > 0 && fast.took > spread.took*3/2 {
				t.Errorf("the repair took %v, which is more than 1.5 times %v", fast.took, spread.took)
			}
			if fast.took > 0 && fast.kept < keptRate {
				t.Errorf("the clients of one node kept only %.2f of their rate", fast.kept)
			}
		})
	}
}

// Six nodes form two copysets, so two nodes send three replicas each.
func smallRepair() repairCase {
	return repairCase{nodes: 6, mode: placement.UseCopysets, replicaTime: 3 * time.Second}
}

func TestSN10_ARepairExceedsOnlyTheDefaultRate(t *testing.T) {
	small := smallRepair()
	atRate := 3 * small.replicaTime
	if r := loseNode(t, small); r.took > atRate*2/3 {
		t.Errorf("the repair took %v, and would take %v at the default rate", r.took, atRate)
	}
	small.explicit = true
	r := loseNode(t, small)
	if r.took < atRate*9/10 || r.took > atRate*11/10 || r.speedup > 1 {
		t.Errorf("with an explicit rate, the repair took %v at up to %.1f times that rate, want about %v", r.took, r.speedup, atRate)
	}
	if r.first > small.replicaTime*5/4 {
		t.Errorf("the first copy was restored after %v, although it takes %v to send", r.first, small.replicaTime)
	}
}

func TestSN10_AQuarantinedReplicaIsRepairedFast(t *testing.T) {
	testtier.Require(t, testtier.Gate)
	small := smallRepair()
	small.replicaTime = 20 * time.Second
	small.filled = 1
	withRepairCluster(t, small, func(c *cluster, damaged *nodetest.Server) {
		shard, store := c.shardsOn(damaged)[0].Shard, damaged.Node().Store()
		g, _ := store.Group(shard)
		store.Quarantine(g, errors.New("damaged by the test"))
		time.Sleep(small.replicaTime * 3 / 4)
		if rec, _ := c.shardMap().Shard(shard); slices.ContainsFunc(rec.Replicas, func(r shardmap.Replica) bool { return r.ID == g.Replica() }) {
			c.t.Errorf("the shard still has the quarantined replica: %v", rec.Replicas)
		}
	})
}

func TestSN10_AMoveKeepsTheDefaultRate(t *testing.T) {
	small := smallRepair()
	small.filled = 1
	withRepairCluster(t, small, func(c *cluster, from *nodetest.Server) {
		shard := c.shardsOn(from)[0].Shard
		_, others := c.Holders(shard)
		began := time.Now()
		_, err := c.Move(c.t, shard, from, others[0])
		c.must(err)
		if took := time.Since(began); took < small.replicaTime*9/10 {
			c.t.Errorf("the move took %v, want %v", took, small.replicaTime)
		}
	})
}

// In each case, one resource has eight times the default rate, which the repair would use up.
func TestARepairYieldsToClients(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	const slow = 8 * repairRate
	for name, r := range map[string]repairCase{
		"slow network":        {network: slow, callers: busySenders},
		"slow sending disks":  {senderDisk: slow, callers: busySenders},
		"slow receiver disks": {otherDisk: slow, callers: busyReceivers},
	} {
		t.Run(name, func(t *testing.T) {
			r.nodes = 6
			r.mode = placement.UseCopysets
			r.replicaTime = 5 * time.Second
			got := loseNode(t, r)
			if atRate := 3 * r.replicaTime * 21 / 20; got.took > atRate { // with the keys and the table format
				t.Errorf("the repair took %v, but needs only %v at the default rate", got.took, atRate)
			}
			if got.kept < keptRate {
				t.Errorf("the clients of one node kept only %.2f of their rate", got.kept)
			}
		})
	}
}

// typicalNode returns a node with the median number of replicas, other than the first.
func (c *cluster) typicalNode() *nodetest.Server {
	servers := c.Running()[1:]
	slices.SortStableFunc(servers, func(a, b *nodetest.Server) int { return holdingOf(a).replicas - holdingOf(b).replicas })
	return servers[len(servers)/2]
}
