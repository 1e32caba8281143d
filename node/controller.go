package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/placement"
	"github.com/ringfort/ringfort/node/registry"
	"github.com/ringfort/ringfort/raftstore/diskspace"
	"github.com/ringfort/ringfort/shardmap"
)

// This file is the controller: on the node that leads the system shard it has replicas follow
// the nodes that there are. Package placement says what is next, moves.go does it.

const (
	// controlInterval is the longest time between two looks at the cluster.
	controlInterval = 5 * time.Second
	// replacedAfter is how soon a silent node is given up whose address another one has:
	// its data directory is gone.
	replacedAfter = 10 * time.Second
	// moveReview is how long a move goes on before it is planned again. It then goes on
	// where it is, unless its target has become unfit.
	moveReview = time.Minute
	// avoidFor is how long a node gets no replicas after a move to it has failed.
	avoidFor = time.Minute
	// laterFor is how long a shard is left as it is after a step that came to no end.
	laterFor = 30 * time.Second
	// sizeInterval is between two looks at which shards are too large or too busy. One is split at a time.
	sizeInterval = time.Minute
	// predecessorGrace is how long a new controller leaves a surplus voter of the system shard to
	// the previous one.
	predecessorGrace = controlInterval
)

// controller is what the leader of the system shard knows from earlier looks at the cluster.
// Its successor begins from nothing, which costs time and nothing else.
type controller struct {
	silent map[shardmap.NodeID]time.Time    // since when
	avoid  map[shardmap.NodeID]time.Time    // until when
	lost   map[shardmap.NodeID]bool         // those whose loss was noted
	later  map[shardmap.ShardID]time.Time   // until when they are left as they are
	given  map[placement.HandOver]time.Time // when it was handed over for the sake of balance, from whomever
	uneven time.Time                        // since when other leaders would be better; zero: they would not
	loads  loads
	began  time.Time // when this node became the controller

	overtaken time.Time // when it last checked for maps of lost replicas of the system shard

	diverged map[[2]uint64]bool // shards and ids of the replicas whose divergence was noted

	movedBytes atomic.Uint64 // sent for the moves

	// The rest is for those who ask what goes on. mu also guards avoid and later while steps are
	// taken, several at a time.
	mu      sync.Mutex
	view    placement.View
	sizes   map[shardmap.ShardID]uint64 // of loads, which makes a new map for each look
	looked  bool                        // at the cluster: there is a plan
	running []underWay
	waits   string
	shown   uint64 // views until now
	planned uint64 // the one that next and stuck are of
	next    []placement.Step
	stuck   []placement.Step
}

// underWay is a step that is being taken.
type underWay struct {
	placement.Step
	since time.Time
}

func (c *controller) reset() {
	c.silent, c.avoid, c.lost = make(map[shardmap.NodeID]time.Time), make(map[shardmap.NodeID]time.Time), make(map[shardmap.NodeID]bool)
	c.later, c.given = make(map[shardmap.ShardID]time.Time), make(map[placement.HandOver]time.Time)
	c.uneven, c.loads = time.Time{}, loads{}
	c.diverged = make(map[[2]uint64]bool)
	c.show(placement.View{}, "")
	c.mu.Lock()
	defer c.mu.Unlock()
	c.looked = false
}

func (c *controller) show(v placement.View, waits string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.view, c.sizes, c.waits, c.looked = v, c.loads.bytes, waits, true
	c.shown++
}

// plan is what has to move, the next step first, and what cannot. It takes a while with thousands
// of shards, so only those who ask have it made.
func (c *controller) plan() (next, stuck []placement.Step) {
	c.mu.Lock()
	view, shown, planned := c.view, c.shown, c.planned == c.shown
	next, stuck = c.next, c.stuck
	c.mu.Unlock()
	if planned {
		return next, stuck
	}
	next, stuck = placement.All(view) // nobody waits for it
	c.mu.Lock()
	defer c.mu.Unlock()
	if shown > c.planned {
		c.next, c.stuck, c.planned = next, stuck, shown
	}
	return next, stuck
}

// bytesOf is about how much data steps have to send.
func (c *controller) bytesOf(steps []placement.Step) (bytes uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range steps {
		bytes += c.sizes[s.Shard]
	}
	return bytes
}

func (c *controller) run(steps ...placement.Step) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.running = nil
	for _, s := range steps {
		c.running = append(c.running, underWay{s, time.Now()})
	}
}

// control looks at the cluster and has replicas move, for as long as this node leads the
// system shard.
func (n *Node) control(ctx context.Context) {
	n.placer.reset()
	for leads := false; ; {
		changed, mapChanged := n.changed.next(), n.maps.changed.next()
		system, err := n.leadSystem()
		if leads && err != nil {
			n.placer.reset()
		}
		if !leads {
			n.placer.began = time.Now()
		}
		if leads = err == nil && n.maps.Map() != nil; leads {
			if err := n.controlOnce(ctx, system); err != nil && ctx.Err() == nil {
				n.log.Warn("placing replicas", "error", err)
				mapChanged = nil // a rest, whatever changed meanwhile
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(controlInterval):
		case <-mapChanged:
		case <-changed:
		}
	}
}

// controlOnce does the most urgent steps.
func (n *Node) controlOnce(ctx context.Context, system systemShard) error {
	c := &n.placer
	if err := n.needsLevel(shardmap.MembersLevel, "changing where replicas are"); err != nil {
		c.show(placement.View{}, err.Error())
		return nil
	}
	giveBack, err := n.takeTurn(ctx)
	if err != nil {
		return err
	}
	defer giveBack()
	status := n.clusterStatus(ctx) // not before the turn, which may have been long in coming
	n.catchUp(ctx, system, status)
	m, err := registry.Build(system.group.ScanLocal) // with what others did until this turn
	if err != nil {
		return err
	}
	if time.Since(c.overtaken) >= controlInterval { // each write starts another look
		c.overtaken = time.Now()
		if err := system.overtakeAbandonedMaps(ctx, m, status); err != nil {
			return err
		}
	}
	if err := n.fillGaps(ctx, system, m); err != nil {
		n.log.Warn("the map lacks a shard that a split has created", "error", err)
	}
	if err := n.reopenMerge(ctx, system, m, status); err != nil {
		n.log.Warn("could not settle the merge of a frozen shard", "error", err)
	}
	view, lost, waits := n.survey(m, status, time.Now())
	if c.awaitsPredecessor(m, time.Now()) {
		c.show(view, "the previous leader of the system shard may still be finishing a move")
		return nil
	}
	c.show(view, waits)
	n.noteLost(ctx, system, lost)
	for _, event := range c.newlyDiverged(status) {
		n.note(ctx, system, event)
	}
	if steps := placement.Together(view); len(steps) > 0 {
		return n.takeSteps(ctx, system, steps)
	}
	n.forget(ctx, system, m, lost)
	if waits == "" && time.Since(c.loads.looked) >= sizeInterval { // a split needs every replica
		sizes := n.shardSizes(ctx)
		c.loads.look(time.Now(), sizes, status)
		if changed, err := n.resize(ctx, system, sizes, status); changed || err != nil {
			return err
		}
	}
	return n.evenLeaders(ctx, status)
}

// awaitsPredecessor reports whether the previous controller may be about to remove its own replica
// of the system shard. It transfers the leadership just before that step. Only it knows which voter
// is moving, so a plan made now could remove a different one and undo the move.
func (c *controller) awaitsPredecessor(m *shardmap.Map, now time.Time) bool {
	rec, _ := m.Shard(shardmap.SystemShard)
	return len(rec.Replicas) > m.ReplicationFactor() && now.Sub(c.began) < predecessorGrace
}

// takeSteps has replicas move, for so long that others with a more urgent need do not wait.
func (n *Node) takeSteps(ctx context.Context, system systemShard, steps []placement.Step) error {
	n.placer.run(steps...)
	defer n.placer.run()
	failed := make([]error, len(steps))
	var taken sync.WaitGroup
	for i, step := range steps {
		taken.Go(func() { failed[i] = n.takeStep(ctx, system, step) })
	}
	taken.Wait()
	return errors.Join(failed...)
}

func (n *Node) takeStep(ctx context.Context, system systemShard, step placement.Step) error {
	moving, cancel := context.WithTimeout(ctx, moveReview)
	defer cancel()
	done, err := n.move(moving, system, step.Shard, step.From, step.To)
	late := moving.Err() != nil
	n.placer.noteStep(step, done.moved, err)
	if err == nil && !done.moved || late || errors.Is(err, kverr.NotLeader) {
		return nil // it goes on by itself, or has to wait
	}
	n.placer.movedBytes.Add(done.bytes)
	if err != nil {
		n.note(ctx, system, &adminv1.Event{
			Kind: eventFailed, Shard: uint64(step.Shard), Node: string(step.From), ToNode: string(step.To), Bytes: done.bytes, Detail: err.Error(),
		})
	}
	return err
}

// noteStep has a shard wait whose step came to no end, and a node that could not take a replica.
func (c *controller) noteStep(step placement.Step, moved bool, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err != nil || !moved {
		c.later[step.Shard] = time.Now().Add(laterFor)
	}
	if errors.Is(err, errTarget) {
		c.avoid[step.To] = time.Now().Add(avoidFor)
	}
}

// catchUp brings the records into the map that shards have changed without its being told: who
// moved a replica, or split a shard, may have died between the two.
func (n *Node) catchUp(ctx context.Context, system systemShard, status *adminv1.ClusterStatusResponse) {
	for _, s := range status.GetShards() {
		rec, _ := n.maps.Map().Shard(shardmap.ShardID(s.GetRecord().GetShard()))
		for _, r := range s.GetReplicas() {
			if r.GetNodeId() != s.GetLeaderNode() || r.GetMemberEpoch() <= rec.MemberEpoch && r.GetArcEpoch() <= rec.ArcEpoch {
				continue
			}
			asking, cancel := context.WithTimeout(ctx, removedTimeout)
			leader := rec // after a recovery of the system shard, the map may not name the leader
			leader.Replicas = append([]shardmap.Replica{{Node: shardmap.NodeID(r.GetNodeId())}}, rec.Replicas...)
			now, _, err := n.changeMembers(asking, leader, &peerv1.ChangeMembersRequest{})
			cancel()
			if err == nil {
				err = n.tellMap(ctx, system, now)
			}
			if err != nil { // that shard's trouble, and no other's
				n.log.Warn("the map does not know yet how a shard has changed", "shard", rec.Shard, "error", err)
			}
		}
	}
}

// survey is the cluster as the planner wants it, with the nodes that are given up, and what
// the plan waits for, in words.
func (n *Node) survey(m *shardmap.Map, status *adminv1.ClusterStatusResponse, now time.Time) (v placement.View, lost []shardmap.NodeID, waits string) {
	c := &n.placer
	v = placement.View{
		Factor: m.ReplicationFactor(), Records: m.Records(), Even: n.cfg.Balance,
		Lost: make(map[shardmap.ReplicaID]bool), Later: make(map[shardmap.ShardID]bool), Weight: c.loads.replicas(),
	}
	var why []string
	for _, s := range status.GetNodes() {
		node, member := m.Node(shardmap.NodeID(s.GetNode().GetId()))
		if !member {
			continue
		}
		if s.GetReachable() || s.GetAlive() {
			delete(c.silent, node.ID)
			delete(c.lost, node.ID)
		} else if c.silent[node.ID].IsZero() {
			c.silent[node.ID] = now
		}
		at := placement.Node{ID: node.ID, Zone: node.Zone, Condition: n.condition(node, s, now)}
		if !s.GetReachable() {
			v.Even = false // it may come back with all it had, or its shards may need repair first
		}
		if since, silent := c.silent[node.ID]; silent {
			if limit, repairs := n.silenceLimit(s); !repairs {
				why = append(why, node.Name+" is silent, and nodes are not given up (--repair-after 0s)")
			} else if left := limit - now.Sub(since); left > 0 {
				why = append(why, fmt.Sprintf("%s is silent, and is given up in %v", node.Name, left.Round(time.Second)))
			} else {
				lost = append(lost, node.ID)
			}
		}
		v.Nodes = append(v.Nodes, at)
	}
	for _, s := range status.GetShards() {
		shard := shardmap.ShardID(s.GetRecord().GetShard())
		v.Later[shard] = !s.GetReady() || now.Before(c.later[shard])
		if !s.GetReady() {
			why = append(why, fmt.Sprintf("shard %d has no leader", shard))
		}
		rec, _ := m.Shard(shard)
		surplus := len(rec.Replicas) > v.Factor // one must go even if repair is disabled
		for _, r := range s.GetReplicas() {
			if r.GetState() == stateQuarantined && !r.GetDiverged() && (n.cfg.RepairAfter > 0 || surplus) {
				v.Lost[shardmap.ReplicaID(r.GetReplica())] = true
			}
		}
	}
	if wait := divergenceWait(status); wait != "" {
		v.Even, why = false, append(why, wait)
	}
	return v, lost, strings.Join(why, "; ")
}

// unfitAfter is how long a node may be silent before replicas that it is getting are given up.
const unfitAfter = time.Minute

func (n *Node) condition(node shardmap.Node, s *adminv1.NodeSummary, now time.Time) placement.Condition {
	limit, repairs := n.silenceLimit(s)
	since, silent := n.placer.silent[node.ID]
	switch {
	case node.Draining, silent && repairs && now.Sub(since) >= limit:
		return placement.Leaving
	case silent && now.Sub(since) >= unfitAfter, s.GetDisk().GetHangs(), s.GetReachable() && s.GetDisk().GetSpaceLevel() != diskspace.OK.String():
		return placement.Unfit
	case !s.GetReachable(), s.GetPhase() != phaseServing, now.Before(n.placer.avoid[node.ID]):
		return placement.Closed
	}
	return placement.Open
}

// silenceLimit is how long a node may be silent before its replicas go elsewhere.
func (n *Node) silenceLimit(s *adminv1.NodeSummary) (limit time.Duration, repairs bool) {
	limit = n.cfg.RepairAfter
	if s.GetUnreachableReason() == adminv1.LinkReason_LINK_REASON_OTHER_NODE {
		limit = min(limit, replacedAfter)
	}
	return limit, limit > 0
}

func (n *Node) noteLost(ctx context.Context, system systemShard, lost []shardmap.NodeID) {
	for _, id := range lost {
		if !n.placer.lost[id] {
			n.placer.lost[id] = true
			n.note(ctx, system, &adminv1.Event{Kind: eventLost, Node: string(id)})
		}
	}
}

// forget takes those of the lost nodes out of the cluster that hold nothing any more. One that
// runs again comes back as an empty member.
func (n *Node) forget(ctx context.Context, system systemShard, m *shardmap.Map, lost []shardmap.NodeID) {
	for _, id := range lost {
		if slices.ContainsFunc(m.Records(), func(rec shardmap.Record) bool { return holdsAny(rec, id) }) {
			continue
		}
		if err := n.removeNode(ctx, system, id, true); err != nil {
			n.log.Warn("a lost node that holds nothing is not removed yet", "node", id.Short(), "error", err)
			continue
		}
		delete(n.placer.silent, id) // it may return, and is not lost at once then
	}
}
