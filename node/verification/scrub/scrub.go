package scrub

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/verify"
	"github.com/ringfort/ringfort/internal/clock"
)

const (
	// retryAfter is the longest pause between two sweeps. It is also how soon a shard is compared
	// again after a mismatch or an incomplete attempt.
	retryAfter = 10 * time.Minute
	// rangesPerNode is how many ranges a round may queue on one node. The node still reads one at a
	// time. With a single one, nodes would often idle because a peer of each of their shards is busy.
	rangesPerNode = 4
)

// Candidate is a shard that can be compared now.
type Candidate struct {
	verify.Shard
	Last *adminv1.Verification     // nil if it has never been compared
	Pass *adminv1.VerificationPass // nil if none is under way
}

// Catalog lists shards and stores their results.
type Catalog interface {
	// Candidates lists the shards that have a leader and several replicas or a key index, and whose
	// replicas all run. It returns none unless this node leads the system shard.
	Candidates(context.Context) []Candidate
	// Record stores results and the progress of unfinished passes. A result ends the pass of its
	// shard, unless that is among them.
	Record(context.Context, []*adminv1.Verification, []*adminv1.VerificationPass) error
}

// Scrubber runs the comparisons. All fields are required.
type Scrubber struct {
	Catalog  Catalog
	Replicas verify.Replicas
	Interval time.Duration // between two comparisons of a shard; 0 disables them
	Rate     uint64        // the bytes per second that Replicas reads on a node; 0 means no limit
	Now      func() time.Time
	Logger   *slog.Logger
}

// Run compares the shards that are due until ctx ends.
func (s Scrubber) Run(ctx context.Context) {
	for s.Interval > 0 && clock.Sleep(ctx, min(s.Interval, retryAfter)) == nil {
		s.sweep(ctx)
	}
}

// sweep runs rounds until no shard is due, except for those that have just ended or failed.
func (s Scrubber) sweep(ctx context.Context) {
	stopped := make(map[uint64]time.Time)
	var warned time.Time
	for ctx.Err() == nil {
		all := s.Catalog.Candidates(ctx)
		due := slices.DeleteFunc(slices.Clone(all), func(c Candidate) bool {
			return s.Now().Sub(stopped[c.ID]).Abs() < retryAfter || !s.due(c)
		})
		if len(due) == 0 {
			return
		}
		if s.Now().Sub(warned).Abs() >= time.Hour {
			s.warnIfTooSlow(all)
			warned = s.Now()
		}
		for _, shard := range s.round(ctx, nextBatch(due)) {
			stopped[shard] = s.Now()
		}
	}
}

func (s Scrubber) due(c Candidate) bool {
	// Abs keeps a result that a wrong clock dated far ahead from postponing the shard forever.
	age := s.Now().Sub(time.UnixMicro(int64(began(c.Last)))).Abs()
	return c.Last == nil || c.Pass != nil || c.Last.GetDifferent() || age >= s.Interval
}

// began dates a result by its first range, so that the hours of a pass do not add to the interval.
func began(v *adminv1.Verification) uint64 { return cmp.Or(v.GetBeganUnixUs(), v.GetUnixUs()) }

// warnIfTooSlow reports the fullest node if it cannot read its replicas within the interval.
func (s Scrubber) warnIfTooSlow(all []Candidate) {
	bytes, fullest := make(map[string]uint64), ""
	for _, c := range all {
		for _, r := range c.Replicas {
			if bytes[r.NodeID] += c.Last.GetBytes(); bytes[r.NodeID] > bytes[fullest] {
				fullest = r.NodeID
			}
		}
	}
	if needed := uint64(float64(bytes[fullest]) / s.Interval.Seconds()); s.Rate > 0 && needed > s.Rate {
		s.Logger.Warn("background verification cannot finish within --verify-interval; raise verify-rate or verify-interval with kvctl settings set",
			"node", fullest, "bytes", bytes[fullest], "bytes_per_second", s.Rate, "needed_bytes_per_second", needed)
	}
}

// nextBatch picks the shards with the oldest results such that no node has too many of them.
func nextBatch(due []Candidate) (batch []Candidate) {
	slices.SortStableFunc(due, func(a, b Candidate) int { return cmp.Compare(began(a.Last), began(b.Last)) })
	queued := make(map[string]int)
	for _, c := range due {
		weight := 1
		if !c.Ranged() { // its view lasts long, and earlier releases ignore the rate while others wait
			weight = rangesPerNode
		}
		if slices.ContainsFunc(c.Replicas, func(r verify.Replica) bool { return queued[r.NodeID]+weight > rangesPerNode }) {
			continue
		}
		for _, r := range c.Replicas {
			queued[r.NodeID] += weight
		}
		batch = append(batch, c)
	}
	return batch
}

// round compares one range of each shard and records all outcomes in one write. It returns the
// shards that must not continue at once.
func (s Scrubber) round(ctx context.Context, batch []Candidate) (stopped []uint64) {
	results, passes := make([]*adminv1.Verification, len(batch)), make([]*adminv1.VerificationPass, len(batch))
	var running sync.WaitGroup
	for i, c := range batch {
		running.Go(func() { results[i], passes[i] = s.compare(ctx, c) })
	}
	running.Wait()
	if ctx.Err() != nil {
		return nil
	}
	err := s.Catalog.Record(ctx, present(results), present(passes))
	if err != nil {
		s.Logger.Warn("the results of comparisons were not recorded; retrying later", "error", err)
	}
	for i, c := range batch {
		if err != nil || passes[i] == nil {
			stopped = append(stopped, c.ID)
		}
	}
	return stopped
}

func present[T any](all []*T) []*T {
	return slices.DeleteFunc(slices.Clone(all), func(v *T) bool { return v == nil })
}

// compare takes a shard's pass one range further. There is a result after the last range, or as
// soon as replicas differ.
func (s Scrubber) compare(ctx context.Context, c Candidate) (v *adminv1.Verification, progress *adminv1.VerificationPass) {
	since := uint64(s.Now().UnixMicro())
	pass, resumed := verify.Resume(c.Shard, c.Pass)
	if resumed {
		since = c.Pass.GetBeganUnixUs()
	}
	result, advanced := pass.Step(ctx, s.Replicas, c.Shard)
	if v = result.Verification(); v != nil {
		v.BeganUnixUs = since
	}
	if advanced {
		progress = pass.Progress()
	}
	switch {
	case progress != nil:
		progress.Shard, progress.BeganUnixUs = c.ID, since
	case v == nil && ctx.Err() == nil:
		s.Logger.Warn("the replicas of a shard could not be compared; retrying later", "shard", c.ID, "problem", result.Problem, "replicas", result.Replicas)
	}
	return v, progress
}
