package verify

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
)

// Pass compares the replicas of one shard, one slot range after the other. The zero value has
// compared nothing yet.
//
// Each replica's digests are chained, so that the last link stands for the whole shard. A pass is
// valid only for the replicas that it began with, and must be replaced if they change (VR1).
type Pass struct {
	next     uint32 // the first slot that has not been compared
	ended    bool
	replicas map[uint64]replicaSum
}

// replicaSum is what one replica has contributed to a pass.
type replicaSum struct {
	Taken
	missed error // why it lacks a range; it is not asked for later ones
}

// Step makes one attempt to compare the next range, and returns the result of all ranges so far.
// That is Equal only after the last one. If advanced is false, the next Step repeats the range.
func (p *Pass) Step(ctx context.Context, c Replicas, shard Shard) (result Result, advanced bool) {
	result, advanced, _ = p.step(ctx, c, shard, roundTimeouts.First)
	return p.qualify(result), advanced
}

// step is Step without the qualification. mayImprove says that another attempt might get what is missing.
func (p *Pass) step(ctx context.Context, c Replicas, shard Shard, timeout time.Duration) (result Result, advanced, mayImprove bool) {
	tries := make([]replicaTry, len(shard.Replicas))
	for i, r := range shard.Replicas {
		tries[i].err = p.replicas[r.ID].missed
	}
	if err := attempt(ctx, c, shard, p.next, tries, timeout); err != nil {
		return shard.result(tries, err), false, true
	}
	for i, r := range shard.Replicas {
		if t := &tries[i]; t.err == nil && p.next > 0 {
			t.taken = p.replicas[r.ID].followedBy(t.taken)
		}
	}
	result = shard.result(tries, nil)
	for i, r := range shard.Replicas {
		err := tries[i].err
		mayImprove = mayImprove || err != nil && !errors.Is(err, ErrNothing) && p.replicas[r.ID].missed == nil
	}
	answered := slices.ContainsFunc(tries, func(t replicaTry) bool { return t.err == nil })
	if advanced = answered && (!mayImprove || result.Result == Different); advanced {
		p.advance(shard, tries)
	}
	return result, advanced, mayImprove
}

func (p *Pass) isFor(shard Shard) bool {
	return len(p.replicas) == len(shard.Replicas) && !slices.ContainsFunc(shard.Replicas, func(r Replica) bool {
		_, known := p.replicas[r.ID]
		return !known
	})
}

// advance moves past a range. Replicas that differ can end it at different slots, and only the
// slots below the lowest have been read by all.
func (p *Pass) advance(shard Shard, tries []replicaTry) {
	p.next, p.ended, p.replicas = math.MaxUint32, true, make(map[uint64]replicaSum)
	for i, t := range tries {
		p.replicas[shard.Replicas[i].ID] = replicaSum{t.taken, t.err}
		if t.err == nil {
			p.next, p.ended = min(p.next, t.taken.Next), p.ended && t.taken.Next >= t.taken.End
		}
	}
}

// followedBy chains the digest of a later range to that of the earlier ones.
func (t Taken) followedBy(later Taken) Taken {
	later.Hash = xxhash.Sum64(binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, t.Hash), later.Hash))
	later.Keys += t.Keys
	later.Bytes += t.Bytes
	later.IndexDamaged = later.IndexDamaged || t.IndexDamaged
	return later
}

// qualify keeps the result of some ranges from passing for that of the shard.
func (p *Pass) qualify(r Result) Result {
	if p.ended || p.replicas == nil && r.Result == Incomplete {
		return r
	}
	return r.lacking(p.next)
}

// lacking marks a result that does not cover the slots from a given one on.
func (r Result) lacking(slot uint32) Result {
	if r.Result == Equal {
		r.Result = Incomplete
	}
	if r.Problem == "" {
		r.Problem = fmt.Sprintf("the slots from %d on have not been compared", slot)
	}
	return r
}

// Progress returns what Resume needs, or nil if the pass is not worth resuming: it has not begun,
// has ended, or can no longer cover every replica.
func (p *Pass) Progress() *adminv1.VerificationPass {
	if p.ended || p.replicas == nil {
		return nil
	}
	saved := &adminv1.VerificationPass{NextSlot: p.next}
	for _, id := range slices.Sorted(maps.Keys(p.replicas)) {
		r := p.replicas[id]
		if r.missed != nil {
			return nil
		}
		saved.Replicas = append(saved.Replicas, &adminv1.VerificationPass_Replica{Id: id, Hash: r.Hash, Keys: r.Keys, Bytes: r.Bytes})
	}
	return saved
}

// Resume continues a pass over a shard from its Progress, if that is not nil and still applies.
func Resume(shard Shard, saved *adminv1.VerificationPass) (p *Pass, resumed bool) {
	p = &Pass{next: saved.GetNextSlot(), replicas: make(map[uint64]replicaSum)}
	for _, r := range saved.GetReplicas() {
		p.replicas[r.GetId()] = replicaSum{Taken: Taken{Hash: r.GetHash(), Keys: r.GetKeys(), Bytes: r.GetBytes()}}
	}
	if !p.isFor(shard) {
		return new(Pass), false
	}
	return p, true
}
