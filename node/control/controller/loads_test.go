package controller

import (
	"math"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/shardmap"
)

// A shard's data affects its weight immediately, and its load after some minutes. Weights follow the
// slots if the cluster has little of both.
func TestShardsWeighByDataAndWork(t *testing.T) {
	var l loads
	m, err := shardmap.NewMap(observe(3, 2, 0).spec)
	if err != nil {
		t.Fatal(err)
	}
	leaders := func() map[shardmap.ShardID]float64 {
		weights := make(map[shardmap.ShardID]float64)
		for _, rec := range m.Records() {
			weights[rec.Shard] = l.leader(rec)
		}
		return weights
	}
	now, done := time.Unix(0, 0), [2]uint64{}
	look := func(bytes [2]uint64, perSecond [2]uint64) {
		status := &adminv1.ClusterStatusResponse{}
		for i := range 2 {
			rec, _ := m.Shard(shardmap.ShardID(i + 2))
			done[i] += perSecond[i] * 60
			status.Shards = append(status.Shards, &adminv1.ShardSummary{Record: wire.RecordToProto(rec),
				Applied: done[i], Replicas: []*adminv1.ReplicaStatus{{Served: done[i]}}})
			l.setSize(rec, bytes[i])
		}
		now = now.Add(time.Minute)
		l.look(now, status)
	}
	want := func(what string, weights map[shardmap.ShardID]float64, a, b float64) {
		t.Helper()
		if near := func(x, y float64) bool { return x > y-0.02 && x < y+0.02 }; !near(weights[2], a) || !near(weights[3], b) {
			t.Errorf("%s: %v, want %v and %v", what, weights, a, b)
		}
	}
	look([2]uint64{1 << 20, 9 << 20}, [2]uint64{1, 5})
	look([2]uint64{1 << 20, 9 << 20}, [2]uint64{1, 5})
	want("little", l.replicas(m), 0.5, 0.5)
	look([2]uint64{10 << 30, 30 << 30}, [2]uint64{10_000, 0})
	want("much data, and work since a minute", l.replicas(m), 0.125+0.375, 0.375+0.125)
	for range 50 {
		look([2]uint64{10 << 30, 30 << 30}, [2]uint64{30_000, 10_000})
	}
	want("much of both", l.replicas(m), 0.5, 0.5)
	want("leaders", leaders(), 0.75, 0.25)
	if busy := l.tooBusy(5000, 2); len(busy) != 1 || busy[2] != 30_000 || len(l.tooBusy(5000, 1)) != 0 || l.calm(3, 79_000) || !l.calm(3, 80_000) {
		t.Errorf("busy on two nodes: %v, by %+v", busy, l.recent)
	}
	done[0] = 0
	look([2]uint64{10 << 30, 30 << 30}, [2]uint64{30_000, 10_000})
	if len(l.tooBusy(5000, 2)) != 0 || l.calm(3, 80_000) {
		t.Error("a shard counts as busy or calm while the work of shard 2 is not known")
	}
	look([2]uint64{10 << 30, 30 << 30}, [2]uint64{30_000, 10_000})
	done = [2]uint64{} // the replicas were restarted
	look([2]uint64{10 << 30, 30 << 30}, [2]uint64{30_000, 10_000})
	want("after a restart", leaders(), 0.75, 0.25)
	if half := (shardmap.Record{Shard: 9, Arc: shardmap.Arc{To: shardmap.Slots / 4}}); math.Abs(l.leader(half)-0.375) > 0.02 {
		t.Errorf("half of shard 2 weighs %v before it is measured", l.leader(half))
	}
}

func TestTheDefaultLimitOfLoadAppliesOnlyToABusyLeader(t *testing.T) {
	spare := &adminv1.NodeUsage{CpuCores: 0.9, CpuLimit: 2}
	for name, tc := range map[string]struct {
		shards        int
		leader        *adminv1.NodeUsage
		applying      time.Duration // in each minute
		explicit, due bool
	}{
		"spare CPU":       {shards: 1, leader: spare, applying: 40 * time.Second},
		"two shards":      {shards: 2, leader: spare},
		"busy apply loop": {shards: 1, leader: spare, applying: 45 * time.Second, due: true},
		"busy CPU":        {shards: 1, leader: &adminv1.NodeUsage{CpuCores: 1.5, CpuLimit: 2}, due: true},
		"near its quota":  {shards: 1, leader: &adminv1.NodeUsage{CpuCores: 0.9, CpuLimit: 2, CpuQuota: 1}, due: true},
		"unknown usage":   {shards: 1, due: true},
		"explicit limit":  {shards: 1, leader: spare, explicit: true, due: true},
	} {
		o := observe(3, tc.shards, 0)
		o.status.Nodes[0].Usage, o.status.Nodes[1].Usage = tc.leader, spare
		var l loads
		for minute := range uint64(lasting + 1) {
			r := o.status.Shards[1].Replicas[0]
			r.Served = minute * 60 * 30_000
			r.ApplyingUs = minute * uint64(tc.applying.Microseconds())
			l.look(time.Unix(int64(60*minute), 0), o.status)
		}
		if due := l.dueForLoad(Settings{SplitLoad: 10_000, DefaultSplitLoad: !tc.explicit}, 3); (len(due) > 0) != tc.due {
			t.Errorf("%s: the busy shards are %v", name, due)
		}
	}
}
