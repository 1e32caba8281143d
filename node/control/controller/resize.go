package controller

import (
	"context"
	"maps"
	"slices"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/control/catalog"
	"github.com/ringfort/ringfort/node/control/placement"
	"github.com/ringfort/ringfort/shardmap"
)

// This file starts the automatic splits and merges. policy.go decides which are due.

const (
	// splitsAtOnce bounds the splits in progress. Each one flushes the state databases of its nodes.
	splitsAtOnce = 8
	// restFor is how long a cluster must be at rest before an imbalance is blamed on its shards.
	restFor = time.Minute
	// excessFor is how long a cluster must have too many shards before they are merged, because
	// removed nodes may be about to be replaced.
	excessFor = 5 * time.Minute
	// mergePause is the minimum time between two merges, each of which briefly rejects requests.
	mergePause = 10 * time.Second
	// apartFor is how long a shard is excluded from automatic merges after a merge with its neighbor
	// was refused.
	apartFor = time.Hour
	// fillingInterval replaces controlInterval for fillingFor after a split for a table. The halves may
	// be full within a second, and a client that waited for two regular passes would time out.
	fillingInterval = time.Second
	fillingFor      = 30 * time.Second
)

// resizeTimers belongs to the passes of the control loop.
type resizeTimers struct {
	rest      time.Time // since when nothing has had to move, or zero
	restEpoch uint64    // of the map at that time
	excess    time.Time // since when the cluster has had too many shards, or zero
	merged    time.Time // when the last merge was started
	filling   time.Time // when a split for a table was last due
	back      mergeWait
	reshard   reshardTimers
}

// passInterval returns the longest time until the next pass.
func (t *resizeTimers) passInterval(now time.Time) time.Duration {
	if now.Sub(t.filling) < fillingFor {
		return fillingInterval
	}
	if t.reshard.advances() {
		return reshardPause
	}
	return controlInterval
}

// mayMerge reports whether the last merge was started long enough ago.
func (t *resizeTimers) mayMerge() bool {
	if t.reshard.advances() {
		return time.Since(t.merged) >= reshardPause
	}
	return time.Since(t.merged) >= mergePause
}

// since returns for how long a condition has held, and keeps the time at which it began in began.
func since(began *time.Time, holds bool) time.Duration {
	if !holds {
		*began = time.Time{}
		return 0
	}
	if began.IsZero() {
		*began = time.Now()
	}
	return time.Since(*began)
}

// resize starts the splits and merges that are due.
func (c *Controller) resize(ctx context.Context, system catalog.Catalog, intent catalog.ShardIntent, m *shardmap.Map,
	status *adminv1.ClusterStatusResponse, view placement.View, points splitPoints, plan *placement.Plan) (err error) {
	p := newPolicy(c.settings, &c.loads, intent, m, status, view)
	if p.follows && intent.HeldUpTo > 0 { // from now on also if it shrinks again
		if err := system.HoldShards(ctx, 0); err != nil {
			return err
		}
	}
	if err := c.readLastSplit(ctx, system); err != nil {
		return err
	}
	forTables := p.splitsForTables(c.askLeaders(ctx, p.filling(status)))
	if len(forTables) > 0 {
		c.timers.filling = time.Now()
	}
	var due []change
	if runs(intent.Reshard) { // only the limits of a shard may work against it (PM11)
		due, err = c.reshard(ctx, system, p, m, status, c.moving(*plan))
		forSize := slices.DeleteFunc(p.splitsForLimits(points), func(ch change) bool {
			return !tooLarge(ch.left, points[ch.left.Shard], uint64(c.settings.SplitBytes))
		})
		due = slices.Concat(due, forTables, forSize)
	} else {
		due = c.dueByRules(p, m, status, points, forTables, plan)
	}
	c.showChanges(due)
	moving := c.moving(*plan)
	for _, ch := range due {
		if p.changeable(ch.left.Shard) && (ch.kind == kindSplit || !moving && p.changeable(ch.right.Shard)) {
			c.startChange(ctx, system, status, ch)
		}
	}
	return err
}

// moving reports whether merges must wait. They move replicas too, and must not take bandwidth from a repair.
func (c *Controller) moving(plan placement.Plan) bool {
	return len(plan.Start)+c.locks.count(kindMove) > 0
}

// dueByRules returns the splits and merges outside of a reshard. While shards are split for new nodes, it
// takes the rebalancing out of plan: a node that received a whole shard would have to give half of it away.
func (c *Controller) dueByRules(p *policy, m *shardmap.Map, status *adminv1.ClusterStatusResponse, points splitPoints,
	forTables []change, plan *placement.Plan) []change {
	due := p.splitsForNodes()
	if slices.ContainsFunc(due, func(ch change) bool { return p.whole[ch.left.Shard] && !c.postponed(ch.left.Shard) }) {
		plan.Start = slices.DeleteFunc(slices.Clone(plan.Start), func(s placement.Step) bool { return s.Reason >= placement.Spread })
	}
	wait := c.timers.back.after(c.LastSplit())
	p.merging = wait.over
	due = slices.Concat(due, forTables, p.splitsForLimits(points))
	if led, rests := c.atRest(m, status, p.view, *plan); rests && len(due) == 0 {
		due = p.splitsForBalance(led)
	}
	if since(&c.timers.excess, p.excess() > 0) >= excessFor && len(due) == 0 {
		due = p.mergeExcess(c.keptApart())
	}
	if points != nil && len(due) == 0 {
		if back := p.mergeBack(c.keptApart()); wait.allows(len(back) > 0) {
			due = back
		}
	}
	return due
}

// atRest returns the leaders if no replica or leader has had to move for restFor.
func (c *Controller) atRest(m *shardmap.Map, status *adminv1.ClusterStatusResponse, view placement.View, plan placement.Plan) (led []placement.Led, rests bool) {
	unchanged := m.Epoch() == c.timers.restEpoch
	c.timers.restEpoch = m.Epoch()
	_, led, free := c.leadership(m, status, view)
	rests = unchanged && free && view.Even && len(plan.Steps) == 0 && c.uneven.IsZero() && len(c.broken)+len(c.congested) == 0 &&
		!slices.ContainsFunc(view.Nodes, func(n placement.Node) bool { return n.Condition != placement.Open })
	return led, since(&c.timers.rest, rests) >= restFor
}

func (c *Controller) postponed(shard shardmap.ShardID) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return time.Now().Before(c.later[shard])
}

// keptApart returns the shards that recently refused to merge with their right neighbor.
func (c *Controller) keptApart() map[shardmap.ShardID]time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.stayApart, func(_ shardmap.ShardID, at time.Time) bool { return time.Since(at) >= apartFor })
	return maps.Clone(c.stayApart)
}

// startChange starts a split or a merge, unless it has to wait. A later pass then finds it due again.
func (c *Controller) startChange(ctx context.Context, system catalog.Catalog, status *adminv1.ClusterStatusResponse, ch change) {
	switch {
	case ch.kind == kindSplit && c.locks.count(kindSplit) < splitsAtOnce:
		c.start(ctx, kindSplit, func(ctx context.Context) error {
			defer c.trackChange(ch)()
			return c.noteOutcome(ctx, ch, c.splitAutomatically(ctx, system, status, ch))
		}, ch.left.Shard)
	case ch.kind == kindMerge && c.locks.count(kindMerge) == 0 && c.timers.mayMerge():
		c.timers.merged = time.Now()
		c.start(ctx, kindMerge, func(ctx context.Context) error {
			defer c.trackChange(ch)()
			return c.noteOutcome(ctx, ch, c.mergeAutomatically(ctx, system, ch))
		}, ch.left.Shard, ch.right.Shard)
	}
}

// splitAutomatically cuts the highest part off first, so that all steps are of the shard whose lock is held.
func (c *Controller) splitAutomatically(ctx context.Context, system catalog.Catalog, status *adminv1.ClusterStatusResponse, ch change) error {
	rec, _, err := c.splitShard(ctx, system, status, ch.left.Shard, ch.at, ch.left.ArcEpoch, "; "+ch.why)
	if err != nil {
		return err
	}
	if !ch.reshard {
		c.recordSplit(ctx, system, ch)
	}
	for _, at := range slices.Backward(ch.then) {
		if rec, _, err = c.splitShard(ctx, system, status, rec.Shard, at, rec.ArcEpoch, "; "+ch.why); err != nil {
			return err
		}
	}
	return nil
}

func (c *Controller) mergeAutomatically(ctx context.Context, system catalog.Catalog, ch change) error {
	_, _, err := c.mergeShard(ctx, system, ch.left.Shard, ch.right.Shard, false, "; "+ch.why)
	if kverr.KindOf(err) == kverr.Conflict && ctx.Err() == nil { // their shard times may differ, and each attempt delays clients
		c.mu.Lock()
		defer c.mu.Unlock()
		c.stayApart[ch.left.Shard] = time.Now()
	}
	return err
}

// changes holds the automatic splits and merges for Plan. Controller.mu guards it.
type changes struct {
	due     []change
	running map[shardmap.ShardID]change
	failed  map[shardmap.ShardID]error // the last attempts, by their left shard
	reshard *adminv1.ReshardProgress   // nil unless one is running
}

func (c *Controller) showChanges(due []change) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.changes.due = due
}

// trackChange shows a change as running until the returned function is called.
func (c *Controller) trackChange(ch change) (done func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.changes.running == nil {
		c.changes.running = make(map[shardmap.ShardID]change)
	}
	c.changes.running[ch.left.Shard] = ch
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.changes.running, ch.left.Shard)
	}
}

// plannedChanges returns the running splits and merges, and then those that are due.
func (c *Controller) plannedChanges() (planned []*adminv1.ShardChange) {
	c.mu.Lock()
	defer c.mu.Unlock()
	add := func(ch change, running bool) {
		planned = append(planned, &adminv1.ShardChange{
			Shard: uint64(ch.left.Shard), Right: uint64(ch.right.Shard), Kind: string(ch.kind), Detail: ch.why, Running: running,
		})
	}
	for _, shard := range slices.Sorted(maps.Keys(c.changes.running)) {
		add(c.changes.running[shard], true)
	}
	for _, ch := range c.changes.due {
		if _, running := c.changes.running[ch.left.Shard]; !running {
			add(ch, false)
		}
	}
	return planned
}
