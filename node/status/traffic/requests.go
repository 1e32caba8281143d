package traffic

import (
	"math/rand/v2"
	"slices"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/node/data/kvserver"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// requestsPerPeriod is how many of a period's picks are kept with their slots.
	requestsPerPeriod = 64
	// keysPerRequest bounds the keys of a transaction that are hashed. A key that is compared and
	// written counts twice.
	keysPerRequest = 32
)

// request is a sampled operation.
type request struct {
	slots  []shardmap.Slot // in ascending order
	write  bool
	weight float64 // the operations that it stands for
}

// reservoir keeps a uniform sample of the picks of one period. The sampler's mutex guards it.
type reservoir struct {
	offered int
	kept    []request
}

// offer may keep operation i of a batch, which stands for weight operations.
func (r *reservoir) offer(random *rand.Rand, keys kvserver.Keys, i int, write bool, weight float64) {
	r.offered++
	place := len(r.kept)
	if place < requestsPerPeriod {
		r.kept = append(r.kept, request{})
	} else {
		place = random.IntN(r.offered)
	}
	if place < requestsPerPeriod {
		r.kept[place] = request{slots: appendSlots(r.kept[place].slots[:0], keys, i), write: write, weight: weight}
	}
}

// appendSlots adds the distinct slots of operation i to an empty slice.
func appendSlots(slots []shardmap.Slot, keys kvserver.Keys, i int) []shardmap.Slot {
	if txn := keys.Txn(i); txn != nil {
		for key := range txn.Keys() {
			slots = append(slots, shardmap.SlotOf(key))
			if len(slots) == keysPerRequest {
				break
			}
		}
	}
	if len(slots) == 0 {
		return append(slots, shardmap.SlotOf(keys.Key(i)))
	}
	slices.Sort(slots)
	return slices.Compact(slots)
}

// take empties the reservoir. The requests that it returns also stand for those that it has dropped.
func (r *reservoir) take() []request {
	taken := r.kept
	for i := range taken {
		taken[i].weight *= float64(r.offered) / float64(len(taken))
	}
	*r = reservoir{}
	return taken
}

// Requests returns a sample of the operations of the last seconds.
func (r *Recorder) Requests() *adminv1.RequestSample {
	r.advance()
	r.mu.Lock()
	periods := slices.Clone(r.periods)
	r.mu.Unlock()

	sample := &adminv1.RequestSample{NodeId: string(r.opts.Self)}
	for _, p := range periods {
		for _, req := range p.requests {
			sampled := &adminv1.SampledRequest{Write: req.write, PerSecond: req.weight / window}
			for _, slot := range req.slots {
				sampled.Slots = append(sampled.Slots, uint32(slot))
			}
			sample.Requests = append(sample.Requests, sampled)
		}
	}
	return sample
}
