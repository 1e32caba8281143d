package controller

import (
	"context"
	"strings"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/node/control/catalog"
	"github.com/ringfort/ringfort/node/control/placement"
	"github.com/ringfort/ringfort/node/control/slownode"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// controlInterval is the longest time between two passes of the control loop.
	controlInterval = 5 * time.Second
	// replacedAfter is how soon an unreachable node is declared dead if another node uses its
	// address, which means that its data directory is gone.
	replacedAfter = 10 * time.Second
	// passPause is the shortest time between two passes. Every step of every move triggers one, and
	// each asks all nodes for their status.
	passPause = 200 * time.Millisecond
	// laterFor is how long a shard is left alone after a step that failed or made no progress.
	laterFor = 30 * time.Second
	// sizeInterval is the time between two checks for shards that are too large or too busy.
	sizeInterval = time.Minute
	// predecessorGrace is how long a new controller leaves a surplus voter of the system shard to
	// the previous one.
	predecessorGrace = controlInterval
)

// reset forgets what this node knew as the leader of the system shard.
func (c *Controller) reset() {
	c.silent, c.lost = make(map[shardmap.NodeID]time.Time), make(map[shardmap.NodeID]bool)
	c.given = make(map[placement.HandOver]time.Time)
	c.uneven, c.loads, c.broken, c.timers = time.Time{}, loads{}, nil, resizeTimers{}
	c.diverged, c.outages = make(map[[2]uint64]bool), nil
	c.slowness, c.slow = slownode.Policy{}, ""
	c.cutOff, c.congested = nil, nil
	c.targets.reset()
	c.show(placement.View{}, placement.Plan{}, "")
	c.mu.Lock()
	defer c.mu.Unlock()
	c.later = make(map[shardmap.ShardID]time.Time)
	c.looked, c.changes.due = false, nil
	c.changes.reshard = nil
	c.lastSplit = nil
}

// Run runs the control loop until ctx ends. Whenever this node leads the system shard, the loop
// repairs and rebalances replicas as package placement plans, splits and merges shards, and
// rebalances leaders.
func (c *Controller) Run(ctx context.Context) {
	defer c.background.Wait()
	c.reset()
	for leads := false; ; {
		changed, mapChanged := c.cluster.Changed()
		system, err := c.Lead()
		if leads && err != nil {
			// The next leader takes over. A move of the system shard continues, because giving the
			// leadership away is one of its steps.
			c.locks.interrupt(errPaused, func(shard shardmap.ShardID, _ *operation) bool { return shard != shardmap.SystemShard })
			c.reset()
		}
		if !leads {
			c.began = time.Now()
		}
		if leads = err == nil; leads {
			c.settings = c.cfg.Settings()
			if err := c.controlOnce(ctx, system); err != nil && ctx.Err() == nil {
				c.log.Warn("a placement operation failed", "error", err)
				mapChanged = nil // back off, even if the map has changed
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(passPause):
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(c.timers.passInterval(time.Now()) - passPause):
		case <-mapChanged:
		case <-changed:
		case <-c.ended:
		}
	}
}

// controlOnce makes one pass of the control loop and starts the most urgent operations.
func (c *Controller) controlOnce(ctx context.Context, system catalog.Catalog) error {
	pass := &operation{kind: kindPass}
	if err := c.locks.acquire(ctx, pass); err != nil {
		return err
	}
	defer c.locks.release(pass)
	c.locks.beginPass()
	running := c.runningSteps() // before the map, so that a move that ends now is in one of the two
	c.settleAbandonedMerge(ctx, system)
	askedUs := c.cfg.Clock.WallMicros()
	status := c.cluster.Status(ctx) // after the placement lock, which may have taken a long time
	c.catchUp(ctx, system, status)
	m, err := system.AppliedMap() // includes the changes of earlier holders of the lock
	if err != nil {
		return err
	}
	if time.Since(c.overtaken) >= controlInterval { // each write triggers another pass
		c.overtaken = time.Now()
		if err := system.OvertakeAbandonedMaps(ctx, m, status); err != nil {
			return err
		}
	}
	if err := c.fillGaps(ctx, system, m); err != nil {
		c.log.Warn("could not add a shard created by a split to the shard map", "error", err)
	}
	c.unlessMerging(func() error { return c.reopenMerge(ctx, system, m, status) })
	c.settings = c.settings.fitted(m, status)
	points := c.measure(ctx, m, status)
	combined := c.watchLinks(ctx, m, status)
	view, lost, waits := c.survey(m, status, time.Now())
	view.Running = running
	if view.Recorded, err = recordedMoves(system); err != nil {
		return err
	}
	intent, intentErr := system.ShardIntent(ctx)
	if intentErr == nil { // Repairs go on without it.
		c.followReshard(intent.Reshard)
	}
	if view.Even && c.rebalancingWaits(intent.Reshard, m) {
		view.Even, waits = false, strings.TrimPrefix(waits+"; replicas are rebalanced after the reshard", "; ")
	}
	if view.Copysets, err = c.regroup(ctx, system, m, view); err != nil { // Repairs go on without them.
		c.log.Warn("could not update the copysets, so replicas are not rebalanced", "error", err)
		view.Even, waits = false, strings.TrimPrefix(waits+"; the copysets could not be updated, so replicas are not rebalanced", "; ")
	}
	plan := placement.Make(view)
	if c.awaitsPredecessor(m, time.Now()) {
		c.show(view, plan, "the previous leader of the system shard may still be finishing a move")
		return nil
	}
	c.show(view, plan, waits)
	c.noteOutages(ctx, system, m, status, askedUs)
	c.noteLost(ctx, system, lost)
	for _, event := range c.newlyDiverged(status) {
		c.RecordEvent(ctx, system, event)
	}
	if event := c.markSlowNode(ctx, m, status, time.Now()); event != nil {
		c.RecordEvent(ctx, system, event)
	}
	c.quarantineSuspects(ctx, m, status)
	if !system.Leads() {
		return nil
	}
	c.watchSlowLinks(m, status, time.Now())
	c.avoidBrokenLinks(ctx, m, status, combined)
	if !system.Leads() {
		return nil
	}
	if c.enforceCordons(ctx, m, status); !system.Leads() {
		return nil
	}
	if c.avoidSlowNode(ctx, m, status); !system.Leads() {
		return nil
	}
	if err = intentErr; err == nil {
		err = c.resize(ctx, system, intent, m, status, view, points, &plan)
	}
	c.follow(ctx, system, plan)
	c.forget(ctx, m, lost)
	c.evenLeaders(ctx, m, status, view)
	return err
}

// awaitsPredecessor reports whether the previous controller may be about to remove its own replica
// of the system shard. It transfers the leadership just before that step. Below MoveLevel only it
// knows which voter is moving, so a plan made now could remove a different one and undo the move.
func (c *Controller) awaitsPredecessor(m *shardmap.Map, now time.Time) bool {
	rec, _ := m.Shard(shardmap.SystemShard)
	return len(rec.Replicas) > m.ReplicationFactor() && now.Sub(c.began) < predecessorGrace
}

// catchUp writes to the map the records that are newer on a shard's leader. A controller may have
// crashed after it moved a replica or split a shard, but before it updated the map.
func (c *Controller) catchUp(ctx context.Context, system catalog.Catalog, status *adminv1.ClusterStatusResponse) {
	for _, s := range status.GetShards() {
		rec, _ := c.cluster.Map().Shard(shardmap.ShardID(s.GetRecord().GetShard()))
		if c.locks.busy(rec.Shard) { // its operation updates the map
			continue
		}
		for _, r := range s.GetReplicas() {
			if r.GetNodeId() != s.GetLeaderNode() || r.GetMemberEpoch() <= rec.MemberEpoch && r.GetArcEpoch() <= rec.ArcEpoch {
				continue
			}
			asking, cancel := context.WithTimeout(ctx, queryTimeout)
			leader := rec // after a recovery of the system shard, the map may not name the leader
			leader.Replicas = append([]shardmap.Replica{{Node: shardmap.NodeID(r.GetNodeId())}}, rec.Replicas...)
			now, _, err := c.shards.ChangeMembers(asking, leader, &peerv1.ChangeMembersRequest{})
			cancel()
			if err == nil {
				err = c.tellMap(ctx, system, now)
			}
			if err != nil { // one shard's failure must not block the others
				c.log.Warn("could not update a changed shard in the shard map", "shard", rec.Shard, "error", err)
			}
		}
	}
}
