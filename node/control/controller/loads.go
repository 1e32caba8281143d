package controller

import (
	"slices"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/node/control/placement"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// steady is the number of samples over which a shard's load is smoothed, so that replicas do not
	// move for a burst that lasts only minutes.
	steady = 10
	// littleData, in bytes, and littleWork, in keys or entries per second, are the cluster totals
	// below which shards are weighed more and more by their slots. So little says nothing about what is
	// to come, however unevenly it is spread.
	littleData = 4 << 30
	littleWork = 2000
	// lasting is the number of consecutive samples in which a shard must be busy to be split, or calm
	// to be merged.
	lasting = 3
	// unfair is the multiple of one node's share of the total load above which a shard is split.
	// Below it, moving leaders balances the load, and more shards would only batch fewer writes into
	// each Raft entry.
	unfair = 1.25
	// busyShare is the share of its CPU, or of its apply loop's time, above which a leader is busy.
	busyShare = 0.7
)

// loads tracks the size of each shard, and its load from samples taken sizeInterval apart. It weighs
// shards for rebalancing and finds those that are busy enough to split or calm enough to merge.
type loads struct {
	looked time.Time
	bytes  map[shardmap.ShardID]uint64
	sized  map[shardmap.ShardID]uint64 // the arc epoch that bytes was measured for
	seen   map[shardmap.ShardID]totals // at the last sample
	recent map[shardmap.ShardID]recentWork
	tables tables
	// requests is for package layoutcost.
	requests requestSamples
	// partial is set if the recent load of some shard is unknown. No shard counts as busy then,
	// because its share would seem too large. None counts as calm either, because each merge would
	// leave the next sample incomplete as well.
	partial bool

	// Bytes, and the averaged entries and keys per second.
	data, entries, keys bySlot
}

// bySlot spreads a quantity of each shard evenly over its slots. It stays valid through splits and
// merges, so a new shard has a weight before it has been measured.
type bySlot struct {
	slots []float64 // nil until something is recorded
	total float64
}

// approach moves the quantity in a slot range toward value, by a fraction of the difference.
func (b *bySlot) approach(arc shardmap.Arc, value, fraction float64) {
	if b.slots == nil {
		b.slots = make([]float64, shardmap.Slots)
	}
	for slot := arc.From; slot < arc.To; slot++ {
		change := (value/float64(arc.Len()) - b.slots[slot]) * fraction
		b.slots[slot] += change
		b.total += change
	}
}

func (b *bySlot) sum(arc shardmap.Arc) (sum float64) {
	if b.slots != nil {
		for _, value := range b.slots[arc.From:arc.To] {
			sum += value
		}
	}
	return sum
}

// share returns the fraction of the total that is in a slot range. What the total lacks of little is
// assumed to be spread evenly, so the shares of an empty or idle cluster follow the slots.
func (b *bySlot) share(arc shardmap.Arc, little float64) float64 {
	assumed := max(0, little-b.total)
	return (b.sum(arc) + assumed*float64(arc.Len())/shardmap.Slots) / (b.total + assumed)
}

// recentWork holds the keys per second that a shard served in the latest sampling intervals in which
// it had its current slot range.
type recentWork struct {
	arcEpoch uint64
	rates    []float64 // at most lasting values, the newest last
	// leaderBusy counts the latest consecutive samples in which the shard's leader was busy.
	leaderBusy int
	// applyBound counts those in which its apply loop was busy, although its node had spare CPU.
	applyBound int
}

// totals counts the entries that every replica of a shard has applied and the keys that it has served.
type totals struct {
	entries, keys float64
	// applying is the time that the leader has spent in its apply loop.
	applying time.Duration
	leader   string
	// A replica that leaves or does not respond takes its count with it.
	memberEpoch uint64
	replicas    int
}

// setSize records the size that a shard has with the slot range in rec.
func (l *loads) setSize(rec shardmap.Record, bytes uint64) {
	if l.bytes == nil {
		l.forgetSizes()
	}
	l.bytes[rec.Shard], l.sized[rec.Shard] = bytes, rec.ArcEpoch
	l.data.approach(rec.Arc, float64(bytes), 1)
}

func (l *loads) forgetSizes() {
	l.bytes, l.sized = make(map[shardmap.ShardID]uint64), make(map[shardmap.ShardID]uint64)
}

// size returns the size of a shard if it has been measured since its slot range changed.
func (l *loads) size(rec shardmap.Record) (bytes uint64, known bool) {
	return l.bytes[rec.Shard], l.sized[rec.Shard] == rec.ArcEpoch
}

// look records a sample of the counters that the nodes report.
func (l *loads) look(now time.Time, status *adminv1.ClusterStatusResponse) {
	passed := now.Sub(l.looked).Seconds()
	before, recent := l.seen, l.recent
	l.looked, l.partial = now, false
	l.seen, l.recent = make(map[shardmap.ShardID]totals), make(map[shardmap.ShardID]recentWork)
	var unmeasured []shardmap.Arc
	var slots, entries, keys float64 // of the measured shards
	for _, s := range status.GetShards() {
		rec := s.GetRecord()
		shard, arc := shardmap.ShardID(rec.GetShard()), shardmap.Arc{From: shardmap.Slot(rec.GetArc().GetFrom()), To: shardmap.Slot(rec.GetArc().GetTo())}
		is, was := totalsOf(s), before[shard]
		entryRate, keyRate := (is.entries-was.entries)/passed, (is.keys-was.keys)/passed
		lately := recentWork{arcEpoch: rec.GetArcEpoch()}
		if r, known := recent[shard]; known && r.arcEpoch == lately.arcEpoch && entryRate >= 0 && keyRate >= 0 { // no replica was restarted
			lately.rates = append(r.rates[max(0, len(r.rates)+1-lasting):], keyRate)
			switch {
			case !hasSpareCPU(status, is.leader):
				lately.leaderBusy = r.leaderBusy + 1
			case is.leader == was.leader && (is.applying-was.applying).Seconds() > busyShare*passed:
				lately.leaderBusy = r.leaderBusy + 1
				lately.applyBound = r.applyBound + 1
			}
		}
		l.seen[shard], l.recent[shard] = is, lately
		l.partial = l.partial || len(lately.rates) == 0
		switch {
		case shard == shardmap.SystemShard:
		case len(lately.rates) == 0 || is.memberEpoch != was.memberEpoch || is.replicas != was.replicas:
			unmeasured = append(unmeasured, arc)
		default:
			l.average(arc, entryRate, keyRate)
			slots, entries, keys = slots+float64(arc.Len()), entries+entryRate, keys+keyRate
		}
	}
	// While the load rises, a shard that missed samples would otherwise seem lighter than the others.
	for _, arc := range unmeasured {
		if slots > 0 {
			l.average(arc, entries/slots*float64(arc.Len()), keys/slots*float64(arc.Len()))
		}
	}
}

func totalsOf(s *adminv1.ShardSummary) totals {
	t := totals{entries: float64(s.GetApplied()), memberEpoch: s.GetRecord().GetMemberEpoch(), replicas: len(s.GetReplicas())}
	for _, r := range s.GetReplicas() {
		t.keys += float64(r.GetServed())
	}
	t.leader = s.GetLeaderNode()
	t.applying = time.Duration(leaderReplica(s).GetApplyingUs()) * time.Microsecond
	return t
}

// hasSpareCPU reports whether a node is known to use less than busyShare of what it may.
func hasSpareCPU(status *adminv1.ClusterStatusResponse, node string) bool {
	return slices.ContainsFunc(status.GetNodes(), func(n *adminv1.NodeSummary) bool {
		return n.GetNode().GetId() == node && n.GetUsage().GetCpuCores() < busyShare*coresOf(n)
	})
}

// coresOf returns how many cores a node may use, or 0 if it has not told.
func coresOf(n *adminv1.NodeSummary) float64 {
	cores := float64(n.GetUsage().GetCpuLimit())
	if quota := n.GetUsage().GetCpuQuota(); quota > 0 {
		return min(cores, quota)
	}
	return cores
}

func (l *loads) average(arc shardmap.Arc, entries, keys float64) {
	l.entries.approach(arc, entries, 1.0/steady)
	l.keys.approach(arc, keys, 1.0/steady)
}

// replicas returns the weight of one replica of each data shard, for placement.View. Half of the
// weight comes from its data and half from the entries that it applies.
func (l *loads) replicas(m *shardmap.Map) map[shardmap.ShardID]float64 {
	weights := make(map[shardmap.ShardID]float64)
	for _, rec := range m.Records() {
		if rec.Shard != shardmap.SystemShard {
			weights[rec.Shard] = (l.data.share(rec.Arc, littleData) + l.entries.share(rec.Arc, littleWork)) / 2
		}
	}
	return weights
}

// leader returns a shard's share of the keys that all leaders of data shards serve.
func (l *loads) leader(rec shardmap.Record) float64 {
	if rec.Shard == shardmap.SystemShard {
		return 0
	}
	return l.keys.share(rec.Arc, littleWork)
}

// rate returns a high estimate of the keys per second that a data shard serves.
func (l *loads) rate(rec shardmap.Record) float64 {
	return slices.Max(append([]float64{l.keys.sum(rec.Arc)}, l.recent[rec.Shard].rates...))
}

// tooBusy returns the data shards, with their rates, that consistently serve more keys per second
// than both limit and a fair share for one node. A limit of 0 disables the check.
func (l *loads) tooBusy(limit, nodes int) map[shardmap.ShardID]float64 {
	if limit == 0 || l.partial {
		return nil
	}
	all := 0.0
	for _, r := range l.recent {
		all += r.rates[len(r.rates)-1]
	}
	busy := make(map[shardmap.ShardID]float64)
	for shard, r := range l.recent {
		if shard == shardmap.SystemShard || len(r.rates) < lasting {
			continue
		}
		if rate := slices.Min(r.rates); rate > max(float64(limit), unfair*all/float64(nodes)) {
			busy[shard] = rate
		}
	}
	return busy
}

// dueForLoad returns the shards that are busy enough for a split, with their rates. The default limit
// is far below what a large machine serves, so it applies only while the leader is busy (docs/design/sharding.md).
func (l *loads) dueForLoad(cfg Settings, nodes int) map[shardmap.ShardID]float64 {
	busy := l.tooBusy(cfg.SplitLoad, nodes)
	for shard := range busy {
		if cfg.DefaultSplitLoad && l.recent[shard].leaderBusy < lasting {
			delete(busy, shard)
		}
	}
	return busy
}

// idle reports whether no data shard is known to serve a key per second.
func (l *loads) idle() bool {
	for shard, r := range l.recent {
		if shard != shardmap.SystemShard && len(r.rates) > 0 && r.rates[len(r.rates)-1] >= 1 {
			return false
		}
	}
	return true
}

// skewed reports whether some shard has had clearly more than its share of the load.
func (l *loads) skewed(shards []placement.Sized) bool {
	return slices.ContainsFunc(shards, func(s placement.Sized) bool { return l.leader(s.Record) > unfair*s.Share })
}

// calm reports whether a shard's load stays far enough below limit for it to be merged with another
// calm shard.
func (l *loads) calm(shard shardmap.ShardID, limit int) bool {
	rates := l.recent[shard].rates
	return limit == 0 || !l.partial && len(rates) == lasting && 2*slices.Max(rates) <= float64(limit)/mergeShare
}
