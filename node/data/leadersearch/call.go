package leadersearch

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// Request describes a call to a shard's leader.
type Request struct {
	// Shard returns the shard's current record, which a split or a move may change between two rounds.
	Shard func() shardmap.Record
	// Resend says that the request may be sent again although it may have had an effect.
	Resend bool
	// RetryFor is how long further rounds may begin. With 0, each member is asked at most once.
	RetryFor time.Duration
}

// UntilCanceled is a Request.RetryFor that leaves the limit to the context.
const UntilCanceled time.Duration = math.MaxInt64

// OwnerOf is a Request.Shard for the shard that has a slot in the current map.
func OwnerOf(slot shardmap.Slot, current func() *shardmap.Map) func() shardmap.Record {
	return func() shardmap.Record {
		record, _ := current().Lookup(slot)
		return record
	}
}

// Leaderless reports whether a call has had no effect, and another node may do better.
func Leaderless(err error) bool {
	switch kverr.KindOf(err) {
	case kverr.NotLeader, kverr.WrongShard, kverr.Unavailable, kverr.Closed, kverr.NotInitialized, kverr.WrongCluster:
		return true
	}
	return false
}

// Final reports whether Call returns an error at once, instead of looking further.
func (r Request) Final(err error) bool {
	switch kverr.KindOf(err) {
	case kverr.None, kverr.Conflict, kverr.CondFailed, kverr.Invalid:
		return true
	}
	return !r.Resend && !Leaderless(err)
}

// Call asks the members of a shard in rounds, the known leader first, until send has a final result.
// If none has in time, it returns the error that says the most.
func (t *Tracker) Call(ctx context.Context, r Request, send func(context.Context, shardmap.NodeID) error) error {
	began := time.Now()
	var best error
	for failures := 1; ; failures++ {
		changed := t.Changed()
		err := t.round(ctx, r, send)
		if r.Final(err) {
			return err
		}
		if best == nil || ctx.Err() == nil && weight(err) > 0 { // an interrupted round says nothing new
			best = err
		}
		if time.Since(began) >= r.RetryFor {
			return best
		}
		select {
		case <-changed:
		case <-time.After(searchBackoff.Pause(failures)):
		case <-ctx.Done():
			return best
		}
	}
}

func (t *Tracker) round(ctx context.Context, r Request, send func(context.Context, shardmap.NodeID) error) (best error) {
	record := r.Shard()
	untried := slices.Clone(record.Replicas)
	for ctx.Err() == nil {
		leader := t.Leader(record.Shard).Node
		i := slices.IndexFunc(untried, func(m shardmap.Replica) bool { return m.Node == leader })
		if i < 0 {
			i = slices.IndexFunc(untried, func(m shardmap.Replica) bool { return !t.Silent(m.Node) })
		}
		if i < 0 {
			break
		}
		node := untried[i].Node
		untried = slices.Delete(untried, i, i+1)
		// It is not Repeatable, because control work may itself move the leadership before it responds.
		attempt, done := t.Attempt(ctx, Target{Node: node, Shard: record.Shard})
		err := send(attempt, node)
		done()
		if r.Final(err) {
			if node != leader {
				t.probe(node, probeEvery) // so that the next call starts here
			}
			return err
		}
		if best == nil || weight(err) > weight(best) {
			best = err
		}
	}
	if best == nil {
		return kverr.New(kverr.Unavailable, "shard %d has no reachable leader; try again", record.Shard)
	}
	return best
}

// weight ranks a leader's refusal above a missing response, and that above a follower's redirect.
func weight(err error) int {
	switch kind := kverr.KindOf(err); {
	case kind == kverr.NotLeader:
		return 0
	case Leaderless(err):
		return 1
	case kind == kverr.OutcomeUnknown, kind == kverr.Deadline:
		return 2
	}
	return 3
}
