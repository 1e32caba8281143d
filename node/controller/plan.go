package controller

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/placement"
)

// progressTimeout bounds the query for a move's progress. If it expires, the plan is returned without
// the progress.
const progressTimeout = time.Second

// Plan returns the moves that are running, those that come next and those that are impossible.
func (c *Controller) Plan(ctx context.Context) (*adminv1.PlacementPlanResponse, error) {
	if _, err := c.Lead(); err != nil {
		return nil, err
	}
	next, stuck := c.plan()
	c.mu.Lock()
	running := slices.SortedFunc(maps.Values(c.running), func(a, b underWay) int {
		return cmp.Or(cmp.Compare(a.Reason, b.Reason), cmp.Compare(a.Shard, b.Shard))
	})
	waits, looked := c.waits, c.looked
	c.mu.Unlock()
	if !looked {
		return nil, kverr.New(kverr.NotLeader, "node %s has just become the leader of the system shard and has no plan yet", c.cfg.Self.Name)
	}
	resp := &adminv1.PlacementPlanResponse{Stuck: stepsToProto(stuck), Waits: waits, Moving: c.progress(ctx, running)}
	if len(resp.Moving) > 0 {
		resp.Running = resp.Moving[0]
	}
	for _, step := range stepsToProto(next) {
		if !slices.ContainsFunc(running, func(r underWay) bool { return uint64(r.Shard) == step.GetShard() }) {
			resp.Next = append(resp.Next, step)
		}
	}
	return resp, nil
}

// progress returns the running steps, with the bytes that each shard's leader has sent.
func (c *Controller) progress(ctx context.Context, running []underWay) []*adminv1.PlacementStep {
	ctx, cancel := context.WithTimeout(ctx, progressTimeout)
	defer cancel()
	steps := make([]*adminv1.PlacementStep, len(running))
	var asked sync.WaitGroup
	for i, r := range running {
		steps[i] = stepToProto(r.Step)
		steps[i].ElapsedUs = uint64(time.Since(r.since).Microseconds())
		rec, _ := c.cluster.Map().Shard(r.Shard)
		asked.Go(func() {
			if _, now, err := c.shards.ChangeMembers(ctx, rec, &peerv1.ChangeMembersRequest{}); err == nil {
				steps[i].SentBytes, steps[i].TotalBytes = now.GetSentBytes(), max(now.GetSentBytes(), now.GetTotalBytes())
			}
		})
	}
	asked.Wait()
	return steps
}

func stepsToProto(steps []placement.Step) (out []*adminv1.PlacementStep) {
	for _, s := range steps {
		out = append(out, stepToProto(s))
	}
	return out
}

func stepToProto(s placement.Step) *adminv1.PlacementStep {
	return &adminv1.PlacementStep{Shard: uint64(s.Shard), FromNode: string(s.From), ToNode: string(s.To), Reason: s.Reason.String()}
}

// underWay is a running step.
type underWay struct {
	placement.Step
	since time.Time
}

func (c *Controller) show(v placement.View, waits string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.view, c.sizes, c.waits, c.looked = v, c.loads.bytes, waits, true
	c.shown++
}

// plan returns the pending moves, in order, and the moves that are impossible. Planning is slow with
// thousands of shards, so it is done only on demand.
func (c *Controller) plan() (next, stuck []placement.Step) {
	c.mu.Lock()
	view, shown, planned := c.view, c.shown, c.planned == c.shown
	next, stuck = c.next, c.stuck
	c.mu.Unlock()
	if planned {
		return next, stuck
	}
	next, stuck = placement.All(view) // without mu, so that it blocks nothing else
	c.mu.Lock()
	defer c.mu.Unlock()
	if shown > c.planned {
		c.next, c.stuck, c.planned = next, stuck, shown
	}
	return next, stuck
}

// track shows a step as running until the returned function is called.
func (c *Controller) track(step placement.Step) (done func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.running[step.Shard] = underWay{step, time.Now()}
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.running, step.Shard)
	}
}

// Stats summarizes the plan for metrics.
type Stats struct {
	MovesDue, MovesStuck int
	BytesDue             uint64 // an estimate of what the due moves will send
	MovedBytes           uint64 // sent by the moves of this controller
}

// Stats returns the current figures. Only MovedBytes is set on a node that is not the leader.
func (c *Controller) Stats() Stats {
	next, stuck := c.plan()
	stats := Stats{MovesDue: len(next), MovesStuck: len(stuck), MovedBytes: c.movedBytes.Load()}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range next {
		stats.BytesDue += c.sizes[s.Shard]
	}
	return stats
}
