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

// retryAfter is the longest pause between two passes. It is also how soon a shard is compared
// again after a mismatch or an incomplete attempt.
const retryAfter = 10 * time.Minute

// Candidate is a shard that can be compared now.
type Candidate struct {
	verify.Shard
	Last *adminv1.Verification // nil if it has never been compared
}

// Catalog lists shards and stores their results.
type Catalog interface {
	// Candidates lists the shards that have a leader and several replicas or a key index, and whose
	// replicas all run. It returns none unless this node leads the system shard.
	Candidates(context.Context) []Candidate
	// Record stores results.
	Record(context.Context, ...*adminv1.Verification) error
}

// Scrubber runs the comparisons. All fields are required.
type Scrubber struct {
	Catalog  Catalog
	Replicas verify.Replicas
	Interval time.Duration // between two comparisons of a shard; 0 disables them
	Now      func() time.Time
	Logger   *slog.Logger
}

// Run compares the shards that are due until ctx ends.
func (s Scrubber) Run(ctx context.Context) {
	for s.Interval > 0 && clock.Sleep(ctx, min(s.Interval, retryAfter)) == nil {
		s.pass(ctx)
	}
}

// pass attempts each shard that is due once.
func (s Scrubber) pass(ctx context.Context) {
	attempted := make(map[uint64]bool)
	for ctx.Err() == nil {
		due := slices.DeleteFunc(s.Catalog.Candidates(ctx), func(c Candidate) bool { return attempted[c.ID] || !s.due(c) })
		if len(due) == 0 {
			return
		}
		var running sync.WaitGroup
		for _, shard := range nextBatch(due) {
			attempted[shard.ID] = true
			running.Go(func() { s.compare(ctx, shard) })
		}
		running.Wait()
	}
}

func (s Scrubber) due(c Candidate) bool {
	// Abs keeps a result that a wrong clock dated far ahead from postponing the shard forever.
	age := s.Now().Sub(time.UnixMicro(int64(c.Last.GetUnixUs()))).Abs()
	return c.Last == nil || c.Last.GetDifferent() || age >= s.Interval
}

// nextBatch picks the shards with the oldest results such that no two share a node.
func nextBatch(due []Candidate) (batch []verify.Shard) {
	slices.SortStableFunc(due, func(a, b Candidate) int { return cmp.Compare(a.Last.GetUnixUs(), b.Last.GetUnixUs()) })
	busy := make(map[string]bool)
	for _, c := range due {
		if slices.ContainsFunc(c.Replicas, func(r verify.Replica) bool { return busy[r.NodeID] }) {
			continue
		}
		for _, r := range c.Replicas {
			busy[r.NodeID] = true
		}
		batch = append(batch, c.Shard)
	}
	return batch
}

func (s Scrubber) compare(ctx context.Context, shard verify.Shard) {
	result := verify.Once(ctx, s.Replicas, shard)
	switch v := result.Verification(); {
	case ctx.Err() != nil:
	case v == nil:
		s.Logger.Warn("the replicas of a shard could not be compared; retrying later", "shard", shard.ID, "problem", result.Problem, "replicas", result.Replicas)
	default:
		if err := s.Catalog.Record(ctx, v); err != nil {
			s.Logger.Warn("the result of a comparison was not recorded; retrying later", "shard", shard.ID, "result", result.Result, "error", err)
		}
	}
}
