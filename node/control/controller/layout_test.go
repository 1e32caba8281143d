package controller

import (
	"context"
	"math/rand/v2"
	"slices"
	"strings"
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

func TestWhatAutoMeansForACluster(t *testing.T) {
	const gib = 1 << 30
	for name, tc := range map[string]struct {
		shards   int
		auto     bool
		cores    float64
		disk     uint64
		load     int
		splitGiB int64
	}{
		"large nodes":    {1, true, 16, 1000 * gib, 10_000, 200},
		"small nodes":    {1, true, 0.5, 100 * gib, 500, 64},
		"nothing known":  {1, true, 0, 0, 10_000, 64},
		"several shards": {2, true, 2, 1000 * gib, 2000, 64},
		"explicit":       {1, false, 2, 1000 * gib, 10_000, 64},
	} {
		o := observe(3, tc.shards, 0)
		o.cfg.SplitLoad = 10_000
		o.cfg.DefaultSplitLoad, o.cfg.DefaultSplitBytes = tc.auto, tc.auto
		for i, n := range o.status.Nodes[1:] { // the first has not answered, and the second is the smaller one
			n.Disk.TotalBytes = tc.disk << i
			if tc.cores > 0 {
				n.Usage = &adminv1.NodeUsage{CpuLimit: 64, CpuQuota: tc.cores * float64(i+1)}
			}
		}
		_, m := o.controller(t)
		if got := o.cfg.fitted(m, o.status); got.SplitLoad != tc.load || got.SplitBytes != tc.splitGiB*gib {
			t.Errorf("%s: %d keys per second and %d GiB", name, got.SplitLoad, got.SplitBytes/gib)
		}
	}
}

func TestLC4_ASplitAfterMergesThatStoppedShortIsARepeat(t *testing.T) {
	for _, merged := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			l := startLoaded(t, observe(3, 2, 0))
			formedWithOne(l.observed)
			l.cfg.SplitLoad = 500
			l.width, l.slots = 1, shardmap.Slots/2
			l.run(lasting + 1)
			p := newPolicy(l.cfg, &l.c.loads, l.intent, l.Map(), l.status, l.view)
			p.merging = merged
			if split := p.splitsForLoad()[shardmap.Arcs(2)[0]]; !split.forLoad || split.repeats != merged {
				t.Errorf("with merges %t, the split is %+v", merged, split)
			}
		})
	}
}

func TestABusyClusterReturnsToOneShardOnlyForTransactions(t *testing.T) {
	for name, tc := range map[string]struct {
		change func(*loaded)
		merges int
	}{
		"commits":               {func(*loaded) {}, 1},
		"puts":                  {func(l *loaded) { l.width = 1 }, 0},
		"formed with two":       {func(l *loaded) { l.intent.Formed = 2 }, 0},
		"split by an operator":  {func(l *loaded) { l.intent.Added = 1 }, 0},
		"near a split for size": {func(l *loaded) { l.cfg.SplitBytes = 8 << 30 }, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := startLoaded(t, observe(3, 3, 1<<30))
			formedWithOne(l.observed)
			l.cfg.SplitLoad = 500
			tc.change(l)
			l.run(lasting + 1)
			merges := newPolicy(l.cfg, &l.c.loads, l.intent, l.Map(), l.status, l.view).mergeBack(nil)
			// Only the first shard counts its load, so the other two are calm.
			merges = slices.DeleteFunc(merges, func(ch change) bool { return !strings.Contains(ch.why, "transactions") })
			if len(merges) != tc.merges {
				t.Errorf("%s: the merges are %+v", name, merges)
			}
		})
	}
}

// The load splits the only shard whenever it is there, and each pause is a reason to merge.
func TestLC4_ALoadThatComesAndGoesStopsChangingTheLayout(t *testing.T) {
	for pause, want := range map[time.Duration]int{10 * time.Minute: 1, 50 * time.Minute: 2, 23 * time.Hour: 5} {
		synctest.Test(t, func(t *testing.T) {
			var last *adminv1.LastSplit
			var wait mergeWait
			splits, whole := 0, true
			for range 12 {
				if whole {
					last = afterSplit(last, change{forLoad: true, repeats: true}, uint64(time.Now().UnixMicro()))
					splits++
				}
				whole = false
				wait.after(last).allows(false)
				for end := time.Now().Add(pause); time.Now().Before(end); time.Sleep(5 * time.Minute) {
					whole = whole || wait.after(last).allows(true)
				}
			}
			if splits != want {
				t.Errorf("with pauses of %v, there were %d splits, want %d", pause, splits, want)
			}
		})
	}
}

func TestOnlyARecentSplitForLoadDelaysMerges(t *testing.T) {
	const now = 1 << 50
	forLoad := afterSplit(nil, change{forLoad: true, repeats: true}, now)
	for name, tc := range map[string]struct {
		last *adminv1.LastSplit
		want time.Duration
	}{
		"for a table":         {afterSplit(nil, change{}, now), 0},
		"for load":            {forLoad, firstMergeDelay},
		"then for a table":    {afterSplit(forLoad, change{}, now+1), firstMergeDelay},
		"then one of a part":  {afterSplit(forLoad, change{forLoad: true}, now+1), firstMergeDelay},
		"again, a year later": {afterSplit(forLoad, change{forLoad: true, repeats: true}, now+365*24*3600e6), firstMergeDelay},
	} {
		if got := mergeDelayOf(tc.last); got != tc.want {
			t.Errorf("%s: got %v, want %v", name, got, tc.want)
		}
	}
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
