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
	// rateMargin is how much faster than necessary a raised rate is, since nodes wait for each other.
	rateMargin = 1.5
)

// Candidate is a shard that can be compared now.
type Candidate struct {
	verify.Shard
	Last *adminv1.Verification     // nil if it has never been compared
	Pass *adminv1.VerificationPass // nil if none is under way
	// DiskBytes is the compressed size of a replica. It stands in for data that no pass has read yet.
	DiskBytes uint64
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

// Scrubber runs the comparisons. All fields but MaxRate are required.
type Scrubber struct {
	Catalog  Catalog
	Replicas func(bytesPerSecond uint64) verify.Replicas
	Interval time.Duration // between two comparisons of a shard; 0 disables them
	Rate     uint64        // the bytes per second that a node reads; 0 means no limit
	MaxRate  uint64        // up to which Rate is raised if Interval requires it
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
		for _, shard := range s.round(ctx, s.Replicas(s.rate(all)), nextBatch(due)) {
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

// fullestNode returns the node that has the most to read.
func fullestNode(all []Candidate) (node string, bytes uint64) {
	sums := make(map[string]uint64)
	for _, c := range all {
		for _, r := range c.Replicas {
			if sums[r.NodeID] += max(c.Last.GetBytes(), c.DiskBytes); sums[r.NodeID] > sums[node] {
				node = r.NodeID
			}
		}
	}
	return node, sums[node]
}

// rate returns the bytes per second at which nodes read these shards.
func (s Scrubber) rate(all []Candidate) uint64 {
	_, bytes := fullestNode(all)
	return max(s.Rate, min(uint64(rateMargin*float64(bytes)/s.Interval.Seconds()), s.MaxRate))
}

// warnIfTooSlow reports the fullest node if it cannot read its replicas within the interval.
func (s Scrubber) warnIfTooSlow(all []Candidate) {
	fullest, bytes := fullestNode(all)
	if needed, rate := uint64(float64(bytes)/s.Interval.Seconds()), s.rate(all); rate > 0 && needed > rate {
		s.Logger.Warn("background verification cannot finish within --verify-interval; raise verify-rate or verify-interval with kvctl settings set",
			"node", fullest, "bytes", bytes, "bytes_per_second", rate, "needed_bytes_per_second", needed)
	}
}

// nextBatch picks the shards with the oldest results such that no node has too many of them.
func nextBatch(due []Candidate) (batch []Candidate) {
	slices.SortStableFunc(due, func(a, b Candidate) int { return cmp.Compare(began(a.Last), began(b.Last)) })
	queues := make(verify.Queues)
	for _, c := range due {
		if queues.Add(c.Shard) {
			batch = append(batch, c)
		}
	}
	return batch
}

// round compares one range of each shard and records all outcomes in one write. It returns the
// shards that must not continue at once.
func (s Scrubber) round(ctx context.Context, replicas verify.Replicas, batch []Candidate) (stopped []uint64) {
	results, passes := make([]*adminv1.Verification, len(batch)), make([]*adminv1.VerificationPass, len(batch))
	var running sync.WaitGroup
	for i, c := range batch {
		running.Go(func() { results[i], passes[i] = s.compare(ctx, replicas, c) })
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
func (s Scrubber) compare(ctx context.Context, replicas verify.Replicas, c Candidate) (v *adminv1.Verification, progress *adminv1.VerificationPass) {
	since := uint64(s.Now().UnixMicro())
	pass, resumed := verify.Resume(c.Shard, c.Pass)
	if resumed {
		since = c.Pass.GetBeganUnixUs()
	}
	result, advanced := pass.Step(ctx, replicas, c.Shard)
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
