package traffic

import (
	"bytes"
	"cmp"
	"maps"
	"math"
	"slices"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	defaultLimit = 20
	// MaxLimit is the largest number of hot keys, and of hot slots, in a report.
	MaxLimit = 200

	// hotFactor is how many times busier than the average a hot key or slot is.
	hotFactor = 3
	// minPopulation is the least number of keys or slots that the average is taken over. Because of it,
	// one that gets more than an eighth of the load is hot even if there are no others.
	minPopulation = 8 * hotFactor
	// falseAlarms bounds the probability that a report lists anything because of chance alone.
	falseAlarms = 1e-3
)

// Traffic reports the last seconds of this node. The map, which may be nil, tells the shards of slots.
func (r *Recorder) Traffic(m *shardmap.Map, limit uint32) *adminv1.TrafficResponse {
	r.advance()
	r.mu.Lock()
	periods := slices.Clone(r.periods)
	r.mu.Unlock()

	var served load
	shards, keys, slots := map[shardmap.ShardID]load{}, sample{}, map[shardmap.Slot]estimate{}
	for _, p := range periods {
		for id, l := range p.shards {
			served.add(l)
			l.add(shards[id])
			shards[id] = l
		}
		for hash, k := range p.sample {
			slot, earlier := slots[k.slot], keys[hash]
			slot.add(k.estimate)
			k.add(earlier.estimate)
			k.name = cmp.Or(k.name, earlier.name)
			slots[k.slot], keys[hash] = slot, k
		}
	}

	resp := &adminv1.TrafficResponse{
		Nodes:    []*adminv1.NodeTraffic{{NodeId: string(r.opts.Self), Rate: served.per(window)}},
		WindowUs: micros(window), SampledKeys: uint32(len(keys)), SampledSlots: uint32(len(slots)),
	}
	for _, id := range slices.Sorted(maps.Keys(shards)) {
		resp.Shards = append(resp.Shards, &adminv1.ShardTraffic{Shard: uint64(id), Rate: shards[id].per(window)})
	}
	shardOf := func(slot shardmap.Slot) uint64 {
		rec, _ := m.Lookup(slot)
		return uint64(rec.Shard)
	}
	for _, k := range keys {
		if k.name != "" && standsOut(k.total(), k.samples(), served.total(), len(keys)) {
			resp.Keys = append(resp.Keys, &adminv1.HotKey{
				Key: []byte(k.name), Slot: uint32(k.slot), Shard: shardOf(k.slot), Rate: k.per(window), Samples: k.samples(),
			})
		}
	}
	for slot, e := range slots {
		if standsOut(e.total(), e.samples(), served.total(), len(slots)) {
			resp.Slots = append(resp.Slots, &adminv1.HotSlot{Slot: uint32(slot), Shard: shardOf(slot), Rate: e.per(window), Samples: e.samples()})
		}
	}
	keepBusiest(resp, limit)
	return resp
}

// standsOut reports whether a key or slot is hot. Its own load was estimated from some samples, and it
// shares the total load with a population of others.
func standsOut(own, samples, total float64, population int) bool {
	n := float64(max(population, minPopulation))
	// This is how many samples it would have if it were just short of hot. With at least one sample for
	// the average, a handful of requests to an idle node is not hot.
	expected := hotFactor * max(1, total/n*samples/own)
	if samples <= expected {
		return false
	}
	// The Chernoff bound on the probability that a Poisson variable gets that far above its mean.
	chance := math.Exp(samples - expected - samples*math.Log(samples/expected))
	return n*chance < falseAlarms
}

// keepBusiest orders the hot keys and slots, and applies the limit of a request.
func keepBusiest(resp *adminv1.TrafficResponse, limit uint32) {
	most := int(min(cmp.Or(limit, defaultLimit), MaxLimit))
	slices.SortFunc(resp.Keys, func(a, b *adminv1.HotKey) int {
		return cmp.Or(cmp.Compare(totalOf(b.Rate), totalOf(a.Rate)), bytes.Compare(a.Key, b.Key))
	})
	slices.SortFunc(resp.Slots, func(a, b *adminv1.HotSlot) int {
		return cmp.Or(cmp.Compare(totalOf(b.Rate), totalOf(a.Rate)), cmp.Compare(a.Slot, b.Slot))
	})
	resp.Keys, resp.Slots = resp.Keys[:min(most, len(resp.Keys))], resp.Slots[:min(most, len(resp.Slots))]
}

// per is the rate of a load that was spread over some seconds.
func (l load) per(seconds float64) *adminv1.Rate {
	return &adminv1.Rate{Reads: l.reads / seconds, Writes: l.writes / seconds}
}

func totalOf(r *adminv1.Rate) float64 { return r.GetReads() + r.GetWrites() }

func micros(seconds int64) uint64 { return uint64(seconds) * uint64(time.Second/time.Microsecond) }
