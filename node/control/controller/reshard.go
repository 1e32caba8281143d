package controller

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/dustin/go-humanize"
	"google.golang.org/protobuf/proto"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/control/catalog"
	"github.com/ringfort/ringfort/node/control/placement"
	"github.com/ringfort/ringfort/shardmap"
)

// This file finds the splits and merges that a reshard needs in each pass, and ends it (docs/design/sharding.md).

const (
	// reshardPause replaces mergePause and controlInterval while a reshard advances.
	reshardPause = time.Second
	// blameAfter is how long a reshard must wait for replicas before it says so. After each step, their
	// status lags behind the map for a moment.
	blameAfter = 3 * time.Second
	// stuckAfter is how long a reshard may wait for nodes before rebalancing resumes, which may be what
	// those nodes need.
	stuckAfter = time.Minute
	// failAfter is how long all remaining steps may be refused. It outlasts inheritedFor.
	failAfter = 15 * time.Minute
)

// reshardTimers belongs to the passes of the control loop.
type reshardTimers struct {
	id      uint64    // of the running reshard, or 0
	waiting time.Time // since when it has waited for nodes, or zero
	refused time.Time // since when all of its steps have been refused, or zero
}

// stuck reports whether a running reshard has waited for nodes for a long time.
func (t reshardTimers) stuck() bool {
	return !t.waiting.IsZero() && time.Since(t.waiting) >= stuckAfter
}

// advances reports whether a reshard is running and not stuck.
func (t reshardTimers) advances() bool { return t.id != 0 && !t.stuck() }

// hindrance says why a step of a reshard has not been taken.
type hindrance uint8

const (
	unhindered    hindrance = iota // it can start, or is running
	needsNodes                     // a node must take replicas again
	needsReplicas                  // a replica must recover, finish its move or be measured
	overLimit                      // it must not start
	wasRefused                     // its last attempt was refused, and it will be tried again
	hasFailed                      // the same for any other error
)

// reshardStep is a split or merge that the slot ranges allow now.
type reshardStep struct {
	change
	hindrance hindrance
	reason    string
}

func runs(target *adminv1.ReshardTarget) bool {
	return target.GetState() == adminv1.ReshardState_RESHARD_STATE_RUNNING
}

func dataArcs(m *shardmap.Map) (arcs []shardmap.Arc) {
	for _, rec := range m.Records() {
		if rec.Shard != shardmap.SystemShard {
			arcs = append(arcs, rec.Arc)
		}
	}
	return arcs
}

func planReshard(target *adminv1.ReshardTarget, m *shardmap.Map) placement.Reshard {
	most := max(target.GetShards(), target.GetPreviousShards()) + splitsAtOnce
	return placement.PlanReshard(dataArcs(m), int(target.GetShards()), int(most))
}

func progressOf(target *adminv1.ReshardTarget, m *shardmap.Map) *adminv1.ReshardProgress {
	progress := &adminv1.ReshardProgress{Target: target, Shards: uint32(len(dataArcs(m)))}
	if runs(target) {
		plan := planReshard(target, m)
		progress.SplitsLeft, progress.MergesLeft = uint32(plan.Splits), uint32(plan.Merges)
	}
	return progress
}

// followReshard starts the timers of a reshard that this controller has not seen yet, and forgets one that has ended.
func (c *Controller) followReshard(target *adminv1.ReshardTarget) {
	id := target.GetId()
	if !runs(target) {
		id = 0
		c.showReshard(nil)
	}
	if id == c.timers.reshard.id {
		return
	}
	c.timers.reshard = reshardTimers{id: id}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.changes.failed = nil
}

// rebalancingWaits reports whether rebalancing would copy shards that a reshard is about to change.
func (c *Controller) rebalancingWaits(target *adminv1.ReshardTarget, m *shardmap.Map) bool {
	return runs(target) && c.timers.reshard.advances() && !planReshard(target, m).Done()
}

// reshard returns the steps of the running reshard that may start, and ends it if none remains or all
// have been refused for too long. moving says that replicas are being moved, which merges wait for.
func (c *Controller) reshard(ctx context.Context, system catalog.Catalog, p *policy, m *shardmap.Map,
	status *adminv1.ClusterStatusResponse, moving bool) (due []change, err error) {
	target := p.intent.Reshard
	plan, progress := planReshard(target, m), progressOf(target, m)
	idle := c.locks.count(kindSplit)+c.locks.count(kindMerge) == 0
	if plan.Done() {
		// A split or merge toward an earlier target may have been interrupted before it reached the map.
		if _, err := contentsOf(m, status); err != nil {
			progress.Waits = "some shard has no leader that confirms its slot range"
		} else if idle {
			return nil, c.endReshard(ctx, system, progress, "")
		}
	}
	steps := p.reshardSteps(plan, m, status, c.failedChanges())
	count := make(map[hindrance]int)
	for _, step := range steps {
		count[step.hindrance]++
		if step.hindrance == unhindered || step.hindrance == wasRefused || step.hindrance == hasFailed {
			due = append(due, step.change)
		}
	}
	timers := &c.timers.reshard
	waitsForNodes := idle && count[unhindered] == 0 && (count[needsNodes]+count[needsReplicas] > 0 || len(steps) == 0)
	switch waited := since(&timers.waiting, waitsForNodes); {
	case !idle, waitsForNodes && count[needsNodes] == 0 && waited < blameAfter:
		progress.Waits = ""
	case len(steps) > 0 && count[unhindered] == 0:
		progress.Waits = steps[0].reason
	case moving && len(plan.Cuts) == 0 && len(plan.Joins) > 0:
		progress.Waits = "merges wait until no replica is being moved (kvctl cluster plan shows the moves)"
	}
	c.showReshard(progress)

	allRefused := len(steps) > 0 && count[overLimit]+count[wasRefused] == len(steps)
	if since(&timers.refused, allRefused) >= failAfter && idle {
		return nil, c.endReshard(ctx, system, progress, steps[0].reason)
	}
	return due, nil
}

// endReshard records that a reshard is done, or has failed if failure is not empty.
func (c *Controller) endReshard(ctx context.Context, system catalog.Catalog, progress *adminv1.ReshardProgress, failure string) error {
	if left, _, err := system.OpenMerge(ctx); err != nil || left.Shard != 0 { // its outcome changes the ranges
		return err
	}
	target := proto.CloneOf(progress.GetTarget())
	target.State = adminv1.ReshardState_RESHARD_STATE_DONE
	detail := "finished with " + countShards(int(progress.GetShards()))
	if failure != "" {
		target.State, target.Failure = adminv1.ReshardState_RESHARD_STATE_FAILED, failure
		detail = fmt.Sprintf("failed at %s, on the way to %d: %s", countShards(int(progress.GetShards())), target.GetShards(), failure)
	}
	ended, err := system.EndReshard(ctx, target)
	if ended {
		c.showReshard(nil)
		c.RecordEvent(ctx, system, &adminv1.Event{Kind: catalog.EventReshard, Detail: detail})
	}
	return err
}

// reshardSteps returns the steps of a plan with what hinders each. failed has the errors of the last
// attempts, by the left shard.
func (p *policy) reshardSteps(plan placement.Reshard, m *shardmap.Map, status *adminv1.ClusterStatusResponse,
	failed map[shardmap.ShardID]error) (steps []reshardStep) {
	why := "the cluster is being resharded to " + countShards(int(p.intent.Reshard.GetShards()))
	for _, cut := range plan.Cuts {
		steps = append(steps, reshardStep{change: change{kind: kindSplit, left: p.shards[cut.Index].Record, at: cut.At, why: why, reshard: true}})
	}
	for _, i := range plan.Joins {
		steps = append(steps, reshardStep{change: change{kind: kindMerge, left: p.shards[i].Record, right: p.shards[i+1].Record, why: why}})
	}
	for i := range steps {
		step := &steps[i]
		step.hindrance, step.reason = p.hindranceOf(step.change, m, status)
		if err := failed[step.left.Shard]; err != nil && step.hindrance == unhindered {
			step.hindrance, step.reason = hasFailed, fmt.Sprintf("the last %s of shard %d failed: %v", step.kind, step.left.Shard, err)
			if kverr.KindOf(err) == kverr.Conflict {
				step.hindrance = wasRefused
			}
		}
	}
	return steps
}

// hindranceOf returns what keeps a split or merge from starting, apart from other operations.
func (p *policy) hindranceOf(ch change, m *shardmap.Map, status *adminv1.ClusterStatusResponse) (hindrance, string) {
	shards := []shardmap.Record{ch.left}
	if ch.kind == kindMerge {
		shards = append(shards, ch.right)
	}
	for _, rec := range shards {
		for _, r := range rec.Replicas {
			if p.condition[r.Node] != placement.Open && (ch.kind == kindMerge || !p.whole[rec.Shard]) {
				return needsNodes, fmt.Sprintf("shard %d has a replica on %s", rec.Shard, describeClosed(r.Node, m, status))
			}
		}
		_, measured := p.loads.size(rec)
		if !p.whole[rec.Shard] || !measured || p.loads.tables[rec.Shard].arcEpoch != rec.ArcEpoch {
			return needsReplicas, fmt.Sprintf("shard %d has no leader, or one of its replicas is not ready (see kvctl cluster status)", rec.Shard)
		}
	}
	if ch.kind == kindSplit {
		return unhindered, ""
	}
	left, right := p.loads.tables[ch.left.Shard], p.loads.tables[ch.right.Shard]
	merged := placement.Contents{
		Bytes:     float64(p.loads.bytes[ch.left.Shard] + p.loads.bytes[ch.right.Shard]),
		Ephemeral: float64(left.ephemeral + right.ephemeral), Requests: float64(left.requests + right.requests),
	}
	if splitBytes := uint64(p.cfg.SplitBytes); merged.Exceeds(splitBytes) != placement.NoLimit { // PM12
		return overLimit, fmt.Sprintf("shards %d and %d together would %s", ch.left.Shard, ch.right.Shard, describeExcess(merged, splitBytes))
	}
	for _, n := range p.view.Nodes {
		if bytes := p.loads.bytes[ch.right.Shard]; holdsAny(ch.left, n.ID) && !holdsAny(ch.right, n.ID) && n.Room < bytes {
			node, _ := m.Node(n.ID)
			return overLimit, fmt.Sprintf("%s has no room for the %s of shard %d, which must move there to be merged", node.Name, humanize.IBytes(bytes), ch.right.Shard)
		}
	}
	return unhindered, ""
}

// describeClosed names a node that takes no replicas, and says why.
func describeClosed(id shardmap.NodeID, m *shardmap.Map, status *adminv1.ClusterStatusResponse) string {
	node, _ := m.Node(id)
	var summary *adminv1.NodeSummary
	if i := slices.IndexFunc(status.GetNodes(), func(s *adminv1.NodeSummary) bool { return s.GetNode().GetId() == string(id) }); i >= 0 {
		summary = status.GetNodes()[i]
	}
	switch {
	case !summary.GetReachable():
		return node.Name + ", which is unreachable"
	case node.Draining:
		return node.Name + ", which is being drained"
	case node.Cordoned():
		return node.Name + ", which is cordoned"
	case summary.GetDisk().GetHangs() || room(summary) == 0:
		return node.Name + ", whose disk is stalled or low on space"
	}
	return node.Name + ", which cannot take replicas now"
}

// noteOutcome remembers the error of an automatic split or merge until the next one of that shard.
// It returns err.
func (c *Controller) noteOutcome(ctx context.Context, ch change, err error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case err == nil:
		delete(c.changes.failed, ch.left.Shard)
		delete(c.changes.failed, ch.right.Shard)
	case ctx.Err() == nil: // it was not merely interrupted
		if c.changes.failed == nil {
			c.changes.failed = make(map[shardmap.ShardID]error)
		}
		c.changes.failed[ch.left.Shard] = err
	}
	return err
}

func (c *Controller) failedChanges() map[shardmap.ShardID]error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.changes.failed)
}

func (c *Controller) showReshard(progress *adminv1.ReshardProgress) {
	if !runs(progress.GetTarget()) {
		progress = nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.changes.reshard = progress
}

// RunningReshard returns the progress that the latest pass has seen, without asking anyone. It is nil
// unless this node leads the system shard and a reshard is running.
func (c *Controller) RunningReshard() *adminv1.ReshardProgress {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.changes.reshard == nil {
		return nil
	}
	progress := proto.CloneOf(c.changes.reshard)
	for _, ch := range c.changes.running {
		if ch.kind == kindMerge {
			progress.MergingShard = uint64(ch.right.Shard)
		}
	}
	return progress
}
