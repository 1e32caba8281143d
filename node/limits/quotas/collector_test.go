package quotas

import (
	"testing"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/prefixquota"
	"github.com/ringfort/ringfort/shardmap"
)

var quota = prefixquota.Quota{Scope: prefixquota.Scope{Prefix: "a/"}, Limit: 100}

func replicaOf(from, to uint32, version, bytes uint64, traits ...string) *peerv1.ReplicaUsage {
	r := &peerv1.ReplicaUsage{From: from, To: to, Version: version, UsedBytes: []uint64{bytes}, Incomplete: []bool{false}}
	for _, trait := range traits {
		r.Leads = r.Leads || trait == "leads"
		r.Incomplete[0] = r.Incomplete[0] || trait == "counting"
	}
	return r
}

func TestQU6_EachSlotCountsOnce(t *testing.T) {
	const half, all = shardmap.Slots / 2, shardmap.Slots
	type replicas = []*peerv1.ReplicaUsage
	for name, c := range map[string]struct {
		replicas replicas
		want     total
	}{
		"copies":           {replicas{replicaOf(0, all, 5, 10), replicaOf(0, all, 6, 11), replicaOf(0, all, 4, 12)}, total{bytes: 11, complete: true}},
		"the leader":       {replicas{replicaOf(0, all, 5, 10, "leads"), replicaOf(0, all, 6, 11)}, total{bytes: 10, complete: true}},
		"a former leader":  {replicas{replicaOf(0, all, 5, 10, "leads"), replicaOf(0, all, 6, 11, "leads")}, total{bytes: 11, complete: true}},
		"a restart":        {replicas{replicaOf(0, all, 5, 1, "leads", "counting"), replicaOf(0, all, 5, 11)}, total{bytes: 11, complete: true}},
		"all are counting": {replicas{replicaOf(0, all, 5, 1, "leads", "counting"), replicaOf(0, all, 5, 3, "counting")}, total{bytes: 3, complete: false}},
		"a split":          {replicas{replicaOf(0, all, 5, 10), replicaOf(0, half, 6, 4), replicaOf(half, all, 6, 7)}, total{bytes: 11, complete: true}},
		"half a split":     {replicas{replicaOf(0, all, 5, 10), replicaOf(half, all, 6, 7)}, total{bytes: 7, complete: false}},
		"a merge":          {replicas{replicaOf(0, all, 7, 10), replicaOf(0, half, 6, 4), replicaOf(half, all, 6, 7)}, total{bytes: 10, complete: true}},
		"a lost shard":     {replicas{replicaOf(0, half, 6, 4)}, total{bytes: 4, complete: false}},
	} {
		var col collector
		now := time.Now()
		for i, r := range c.replicas {
			col.add(&peerv1.ExchangeUsageRequest{NodeId: string(rune('a' + i)), Quotas: []uint64{quota.ID()}, Replicas: replicas{r}}, now)
		}
		if got := col.addUp(now)[quota.ID()]; got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
		if got := col.addUp(now.Add(reportLife + time.Second)); len(got) > 0 {
			t.Errorf("%s: the reports of silent nodes still add up to %v", name, got)
		}
	}
}

func TestQU7_OldMeasurementsStopRefusingWrites(t *testing.T) {
	l := ledger{table: prefixquota.NewTable([]prefixquota.Quota{quota})}
	now := time.Now()
	for i, step := range []struct {
		after   time.Duration
		total   total
		refuses bool
	}{
		{0, total{bytes: 100, complete: true}, false},
		{time.Second, total{bytes: 101, complete: false}, true}, // a part is enough
		{time.Second, total{bytes: 150, complete: true}, true},
		{holdFor / 2, total{bytes: 10, complete: false}, true},
		{holdFor / 2, total{bytes: 10, complete: false}, false},
		{time.Second, total{bytes: 150, complete: true}, true},
		{time.Second, total{bytes: 99, complete: true}, false},
	} {
		now = now.Add(step.after)
		l.accept(totals{quota.ID(): step.total}, now)
		if refuses := l.full() != nil; refuses != step.refuses {
			t.Fatalf("step %d: refuses is %v", i, refuses)
		}
	}
}

func TestQU2_MovesAreLimitedByWhatTheyHaveAdded(t *testing.T) {
	const gib = 1 << 30
	var l ledger
	now := time.Now()
	for _, step := range []struct {
		what        string
		limit, used uint64
		complete    bool
		far         bool
	}{
		{"a backlog is being counted", gib, 2 * gib, false, false},
		{"it is far above its new quota", gib, 10 * gib, true, false},
		{"its workers add a little", gib, 12 * gib, true, false},
		{"they add too much", gib, 22 * gib, true, true},
		{"a shard does not report", gib, 5 * gib, false, true},
		{"it reports again", gib, 22 * gib, true, true},
		{"keys are deleted", gib, 3 * gib, true, false},
		{"moves add too much again", gib, 8 * gib, true, true},
		{"the quota is raised", 100 * gib, 50 * gib, true, false},
		{"it is lowered", gib, 50 * gib, true, false},
	} {
		l.table = prefixquota.NewTable([]prefixquota.Quota{{Scope: quota.Scope, Limit: step.limit}})
		l.accept(totals{quota.ID(): {bytes: step.used, complete: step.complete}}, now)
		full := l.full()
		if far := full != nil && len(full.FarExceeded.Quotas()) > 0; far != step.far {
			t.Errorf("%s: the refusal of moves is %v", step.what, far)
		}
	}
}
