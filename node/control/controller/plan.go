package controller

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/fanout"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/control/placement"
	"github.com/ringfort/ringfort/shardmap"
)

// progressTimeout bounds the query for a move's progress. If it expires, the plan is returned without
// the progress.
const progressTimeout = time.Second

// Plan returns the moves that are running, those that come next and those that are impossible.
func (c *Controller) Plan(ctx context.Context) (*adminv1.PlacementPlanResponse, error) {
	if _, err := c.Lead(); err != nil {
		return nil, err
	}
	c.mu.Lock()
	running, next := c.pending()
	stuck, waits, looked, copysets := c.stuck, c.waits, c.looked, c.view.Copysets
	c.mu.Unlock()
	if !looked {
		return nil, kverr.New(kverr.NotLeader, "node %s has just become the leader of the system shard and has no plan yet", c.cfg.Self.Name)
	}
	for _, r := range running {
		if r.waits != "" {
			waits = strings.TrimPrefix(waits+"; "+r.waits, "; ")
		}
	}
	resp := &adminv1.PlacementPlanResponse{Next: stepsToProto(next), Stuck: stepsToProto(stuck), Waits: waits, Moving: c.progress(ctx, running)}
	resp.ShardChanges, resp.Copysets = c.plannedChanges(), c.copysetsToProto(copysets)
	return resp, nil
}

// progress returns the running steps, with the bytes that each shard's leader has sent.
func (c *Controller) progress(ctx context.Context, running []underWay) []*adminv1.PlacementStep {
	ctx, cancel := context.WithTimeout(ctx, progressTimeout)
	defer cancel()
	steps := fanout.Map(fanout.AtOnce, running, func(r underWay) *adminv1.PlacementStep {
		step := stepToProto(r.Step)
		step.ElapsedUs = uint64(time.Since(r.since).Microseconds())
		if r.waits != "" { // the size of the history is unknown, so the total grows with what is sent
			step.SentBytes, step.TotalBytes = r.sentBytes, r.sentBytes
			return step
		}
		rec, _ := c.cluster.Map().Shard(r.Shard)
		if _, now, err := c.shards.ChangeMembers(ctx, rec, &peerv1.ChangeMembersRequest{}); err == nil {
			step.SentBytes, step.TotalBytes = now.GetSentBytes(), max(now.GetSentBytes(), now.GetTotalBytes())
			step.BytesPerSecond = now.GetBytesPerSecond()
		}
		return step
	})
	markQueued(running, steps)
	return steps
}

// markQueued names the transfer that each step waits for. Transfers of one sender share its rate equally
// unless a repair goes first, so one that is much slower than another is waiting for it.
func markQueued(running []underWay, steps []*adminv1.PlacementStep) {
	const muchSlower = 8
	sending := func(s *adminv1.PlacementStep) bool { return s.GetSentBytes() < s.GetTotalBytes() }
	for i, step := range steps {
		if step.GetBytesPerSecond() == 0 && step.GetSentBytes() > 0 { // It has sent one piece.
			continue
		}
		for j, other := range steps {
			shared := running[i].Sender != "" && running[i].Sender == running[j].Sender
			if shared && sending(step) && sending(other) && other.GetBytesPerSecond() > muchSlower*step.GetBytesPerSecond() {
				step.BehindShard = other.GetShard()
			}
		}
	}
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
	// These are set while it waits for history to be copied.
	waits     string
	sentBytes uint64 // of data and history
}

func (c *Controller) show(v placement.View, plan placement.Plan, waits string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.view, c.sizes, c.waits, c.looked = v, c.loads.bytes, waits, true
	c.next, c.stuck = plan.Steps, plan.Stuck
}

// pending returns the running moves, the most urgent first, and the other moves of the latest plan.
// The caller holds mu.
func (c *Controller) pending() (running []underWay, next []placement.Step) {
	running = slices.SortedFunc(maps.Values(c.running), func(a, b underWay) int {
		return cmp.Or(cmp.Compare(a.Reason, b.Reason), cmp.Compare(a.Shard, b.Shard))
	})
	return running, slices.DeleteFunc(slices.Clone(c.next), func(s placement.Step) bool { return c.running[s.Shard].Step == s })
}

func (c *Controller) runningSteps() map[shardmap.ShardID]placement.Step {
	c.mu.Lock()
	defer c.mu.Unlock()
	steps := make(map[shardmap.ShardID]placement.Step, len(c.running))
	for shard, r := range c.running {
		steps[shard] = r.Step
	}
	return steps
}

// track shows a step as running until the returned function is called.
func (c *Controller) track(step placement.Step) (done func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.running[step.Shard] = underWay{Step: step, since: time.Now()}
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

// Stats counts the moves of the latest plan, without planning. Only MovedBytes is set on a node that
// is not the leader.
func (c *Controller) Stats() Stats {
	c.mu.Lock()
	defer c.mu.Unlock()
	running, next := c.pending()
	stats := Stats{MovesDue: len(running) + len(next), MovesStuck: len(c.stuck), MovedBytes: c.movedBytes.Load()}
	for _, r := range running {
		stats.BytesDue += c.sizes[r.Shard]
	}
	for _, s := range next {
		stats.BytesDue += c.sizes[s.Shard]
	}
	return stats
}
