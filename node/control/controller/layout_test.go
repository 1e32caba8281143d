package controller

import (
	"context"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/node/control/placement"
	"github.com/ringfort/ringfort/shardmap"
)

// loaded is a cluster under a load that a test chooses. The first node serves all of it, except for
// the reads of followers.
type loaded struct {
	Observer
	*observed
	t *testing.T
	c *Controller

	width     int // the slots of a write, or 0 for gets
	slots     int // that are used
	perSecond float64
	spread    bool // all nodes serve the requests
	silent    int  // nodes that have no sample

	hotSlots int           // at the start of the first shard; every other request uses only these
	applying time.Duration // by the first shard's leader, in each minute
}

func startLoaded(t *testing.T, o *observed) *loaded {
	l := &loaded{observed: o, t: t, width: 2, slots: shardmap.Slots, perSecond: 600}
	l.c = New(Config{}, nil, l)
	return l
}

func (l *loaded) Map() *shardmap.Map {
	m, err := shardmap.NewMap(l.spec)
	if err != nil {
		l.t.Fatal(err)
	}
	return m
}

func (l *loaded) SampleRequests(_ context.Context, nodes []shardmap.Node) (samples []*adminv1.RequestSample) {
	for _, node := range nodes[:len(nodes)-l.silent] {
		samples = append(samples, &adminv1.RequestSample{NodeId: string(node.ID)})
	}
	const size = 600
	random := rand.New(rand.NewPCG(uint64(time.Now().Unix()), 0))
	for i := range size {
		r := &adminv1.SampledRequest{Write: l.width > 0, PerSecond: l.perSecond / size}
		slots := l.slots
		if l.hotSlots > 0 && i%2 == 0 {
			slots = l.hotSlots
		}
		for range max(1, l.width) {
			r.Slots = append(r.Slots, uint32(random.IntN(slots)))
		}
		slices.Sort(r.Slots)
		r.Slots = slices.Compact(r.Slots)
		sample := samples[0]
		if l.spread {
			sample = samples[i%len(samples)]
		}
		sample.Requests = append(sample.Requests, r)
	}
	return samples
}

// run takes one sample per minute, and returns the splits for limits that are due after the last.
func (l *loaded) run(minutes int) (splits []change) {
	l.c.settings = l.cfg
	for range minutes {
		time.Sleep(sizeInterval)
		l.status.Shards[1].Replicas[0].Served += uint64(60 * l.perSecond)
		l.status.Shards[1].Replicas[0].ApplyingUs += uint64(l.applying.Microseconds())
		points := l.c.measure(l.t.Context(), l.Map(), l.status)
		splits = newPolicy(l.cfg, &l.c.loads, l.intent, l.Map(), l.status, l.view).splitsForLimits(points)
	}
	return splits
}

func (l *loaded) wantAdvice(when string, shards uint32) {
	l.t.Helper()
	if a := l.c.LayoutAdvice(); a.GetShards() != shards {
		l.t.Errorf("%s, the advice is %v; want %d shards", when, a, shards)
	}
}

func TestWhatRulesOutAdvice(t *testing.T) {
	everyReplica := func(change func(*adminv1.ReplicaStatus)) func(*loaded) {
		return func(l *loaded) {
			for _, s := range l.status.Shards {
				for _, r := range s.Replicas {
					change(r)
				}
			}
		}
	}
	for name, change := range map[string]func(*loaded){
		"nearly idle":        func(l *loaded) { l.perSecond = 8 },
		"puts":               func(l *loaded) { l.width = 1 },
		"a silent node":      func(l *loaded) { l.silent = 1 },
		"a restore":          func(l *loaded) { l.spec.Restoring = "backup" },
		"a reshard":          func(l *loaded) { l.c.changes.reshard = new(adminv1.ReshardProgress) },
		"no leader":          func(l *loaded) { l.status.Shards[3].Ready = false },
		"data near a split":  everyReplica(func(r *adminv1.ReplicaStatus) { *r.DataBytes = 6 << 30 }),
		"a table near split": everyReplica(func(r *adminv1.ReplicaStatus) { r.EphemeralPercent = 5 }),
	} {
		synctest.Test(t, func(t *testing.T) {
			l := startLoaded(t, observe(3, 6, 0))
			change(l)
			l.run(lasting + 1)
			l.wantAdvice("with "+name, 0)
		})
	}
}

func TestAdviceFollowsTheLoadAndTheLayout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := startLoaded(t, observe(3, 6, 0))
		l.run(lasting)
		l.wantAdvice("after two samples", 0)
		l.run(1)
		l.wantAdvice("after three samples", 1)
		l.silent = 1
		l.run(1)
		l.wantAdvice("after a node has missed a sample", 1)
		l.run(3)
		l.wantAdvice("after it has missed four", 0)

		l.silent = 0
		l.run(lasting)
		l.width = 1
		l.run(1)
		l.wantAdvice("after the transactions have ended", 0)

		l.width = 2
		l.run(lasting)
		l.wantAdvice("after they have returned", 1)
		six := l.spec
		l.spec = observe(3, 5, 0).spec
		l.wantAdvice("after a merge", 0)
		l.spec = six
		time.Sleep(3 * sizeInterval)
		l.wantAdvice("while the control loop waits", 0)
	})
}

func TestOnlyALoadThatGainsIsSplit(t *testing.T) {
	for name, tc := range map[string]struct {
		change func(*loaded)
		splits int
	}{
		"puts":            {func(l *loaded) { l.width = 1 }, 1},
		"gets":            {func(l *loaded) { l.width = 0 }, 1},
		"spread gets":     {func(l *loaded) { l.width, l.spread = 0, true }, 0},
		"commits":         {func(l *loaded) { l.width = 2 }, 0},
		"one slot":        {func(l *loaded) { l.width, l.slots = 1, 1 }, 0},
		"below the limit": {func(l *loaded) { l.width, l.perSecond = 1, 400 }, 0},
		"a silent node":   {func(l *loaded) { l.width, l.silent = 1, 1 }, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := startLoaded(t, observe(3, 1, 0))
			l.cfg.SplitLoad = 500
			tc.change(l)
			if splits := l.run(lasting + 1); len(splits) != tc.splits {
				t.Errorf("%s: the splits are %+v", name, splits)
			}
		})
	}
}

// The first of six shards has over half of the writes. Since all nodes apply them, its node gains little
// from a split, but the halves have an apply loop each.
func TestAShardThatItsApplyLoopLimitsIsSplit(t *testing.T) {
	for name, tc := range map[string]struct {
		hotSlots, width int
		applying        time.Duration
		cores           float64 // of 16
		splits          int
	}{
		"busy apply loop": {2000, 1, 55 * time.Second, 4, 1},
		"busy CPU":        {2000, 1, 20 * time.Second, 15, 0},
		"both busy":       {2000, 1, 55 * time.Second, 15, 0},
		"one slot":        {1, 1, 55 * time.Second, 4, 0},
		"commits":         {2000, 2, 55 * time.Second, 4, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := startLoaded(t, observe(3, 6, 0))
			l.cfg.SplitLoad, l.cfg.DefaultSplitLoad = 500, true
			l.hotSlots, l.width, l.applying = tc.hotSlots, tc.width, tc.applying
			l.status.Nodes[0].Usage = &adminv1.NodeUsage{CpuCores: tc.cores, CpuLimit: 16}
			if splits := l.run(lasting + 1); len(splits) != tc.splits {
				t.Errorf("%s: the splits are %+v", name, splits)
			}
		})
	}
}

// A slot with a fifth of the load gets a node to itself, so that another node leads half of the data.
func TestLC3_AHotSlotCausesNoSplitForBalance(t *testing.T) {
	for name, tc := range map[string]struct {
		leaders []int
		hot     float64
		splits  int
	}{
		"a hot slot":          {[]int{0, 1, 1, 1, 2, 2}, 0.2, 0},
		"coarse":              {[]int{0, 1, 1, 2}, 0, 1},
		"coarse and hot slot": {[]int{0, 1, 1, 2}, 0.15, 1},
	} {
		o := observe(3, len(tc.leaders), 0)
		c, m := o.controller(t)
		const total = 10_000
		c.loads.keys.approach(shardmap.Arc{To: shardmap.Slots}, (1-tc.hot)*total, 1)
		c.loads.keys.approach(shardmap.Arc{To: 1}, tc.hot*total, 1)
		var led []placement.Led
		for i, node := range tc.leaders {
			rec := m.Records()[i]
			led = append(led, placement.Led{Shard: rec.Shard, Nodes: []shardmap.NodeID{nodeID(node)}, Weight: c.loads.leader(rec)})
		}
		if splits := newPolicy(o.cfg, &c.loads, o.intent, m, o.status, o.view).splitsForBalance(led); len(splits) != tc.splits {
			t.Errorf("%s: the splits are %+v", name, splits)
		}
	}
}
