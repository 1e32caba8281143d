package deletejob

import (
	"context"
	"errors"
	"math"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/tokenbucket"
	"github.com/ringfort/ringfort/node/data/leadersearch"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// retryKeys bounds the step after a failed one. It fits the rate of deletes on a critical disk, and is
	// less likely to meet a lock.
	retryKeys = 32
	// yieldTime is how long all nodes yield after one was busy, because it may hold their followers.
	yieldTime = 2 * stepTime
)

// part is what remains of the slots that formed one shard at the start. runner.mu guards its changes,
// which only its own goroutine makes.
type part struct {
	slots    shardmap.Arc
	version  uint64
	after    []byte
	obstacle error   // of the last step
	load     float64 // of its leader, likewise
	loadedAt time.Time
}

// runPart requests steps until the part is finished or running ends. It awaits the last step, so that its
// deletes are counted.
func (r *runner) runPart(ctx, running context.Context, p *part) {
	var retries leadersearch.Search
	for p.slots.Valid() && running.Err() == nil {
		var step *peerv1.DeleteStepResponse
		err := r.o.Leaders.call(ctx, p.slots.From, 0, func(ctx context.Context, leader peerv1.DeleteJobsClient) (err error) {
			step, err = leader.Step(ctx, r.request(p))
			return err
		})
		if err == nil {
			err = wire.ErrorFromProto(step.Error)
		}
		pause := r.advance(p, step, err)
		if err != nil {
			pause = max(pause, retries.Pause())
		} else {
			retries = leadersearch.Search{}
		}
		if pause > 0 && clock.Sleep(running, pause) != nil {
			return
		}
	}
}

func (r *runner) request(p *part) *peerv1.DeleteStepRequest {
	job := r.adopted.Job
	req := &peerv1.DeleteStepRequest{
		ClusterId: r.o.Leaders.Map().ClusterID(), User: job.User, Spec: job.Spec,
		Part: newPart(p.slots, p.version), After: p.after, MaxKeys: math.MaxUint64,
	}
	if job.Spec.Rate > 0 { // all parts together get ahead by a quarter of a second
		req.MaxKeys = max(job.Spec.Rate/uint64(4*len(r.parts)), 1)
	}
	if p.obstacle != nil {
		req.MaxKeys = min(req.MaxKeys, retryKeys)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	req.Load = r.loadLocked()
	return req
}

// loadLocked returns the load that the job yields to.
func (r *runner) loadLocked() (load float64) {
	for _, p := range r.parts {
		if !r.adopted.Job.Spec.NoYield && time.Since(p.loadedAt) < yieldTime {
			load = max(load, p.load)
		}
	}
	return load
}

// advance takes the result of a step, which is nil if the call has failed. It returns the pause that the
// job's rate demands.
func (r *runner) advance(p *part, step *peerv1.DeleteStepResponse, err error) time.Duration {
	shard, _ := r.o.Leaders.Map().Lookup(p.slots.From)
	r.mu.Lock()
	defer r.mu.Unlock()
	p.obstacle = obstacleOf(shard.Shard, err)
	r.undercounted = r.undercounted || errors.Is(err, kverr.OutcomeUnknown)
	if step == nil {
		return 0
	}
	p.slots.From, p.after = shardmap.Slot(step.NextSlot), step.After
	r.deleted += step.Deleted
	r.skipped += step.Skipped
	now := time.Now()
	p.load, p.loadedAt = step.Load, now
	if step.Deleted == 0 {
		return 0
	}
	return max(r.rate.Take(float64(step.Deleted), now.Sub(r.began), tokenbucket.AnyDebt), 0)
}

// obstacleOf describes the error of a step for the status, where no key may appear.
func obstacleOf(shard shardmap.ShardID, err error) error {
	switch {
	case err == nil, errors.Is(err, kverr.NoSpace):
		return err
	case kverr.IsDenial(err):
		return errNoPermission
	case leadersearch.Leaderless(err), errors.Is(err, kverr.OutcomeUnknown):
		return kverr.New(kverr.Unavailable, "shard %d has no reachable leader", shard)
	}
	return kverr.New(kverr.KindOf(err), "shard %d has refused deletes: %v", shard, kverr.KindOf(err))
}
