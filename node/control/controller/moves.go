package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/control/catalog"
	"github.com/ringfort/ringfort/node/control/placement"
	"github.com/ringfort/ringfort/shardmap"
)

// Move moves a shard's replica from one node to another at an operator's request, and returns the
// resulting record. If the source node could not delete its copy, left describes what remains.
func (c *Controller) Move(ctx context.Context, shard shardmap.ShardID, from, to shardmap.NodeID) (rec shardmap.Record, left string, err error) {
	var done moveResult
	err = c.command(ctx, kindMove, func(ctx context.Context, system catalog.Catalog) (err error) {
		if err := c.checkMove(shard, from, to); err != nil {
			return err
		}
		done, err = c.move(ctx, system, shard, from, to)
		return err
	}, shard)
	if err == nil && !done.moved && !holdsAny(done.record, from, to) {
		err = kverr.New(kverr.Invalid, "shard %d has no replica on node %s", shard, c.NameOf(from))
	}
	return done.record, done.left, err
}

// checkMove rejects a move with invalid arguments.
func (c *Controller) checkMove(shard shardmap.ShardID, from, to shardmap.NodeID) error {
	m := c.cluster.Map()
	rec, known := m.Shard(shard)
	target, member := m.Node(to)
	switch {
	case !known:
		return kverr.New(kverr.Invalid, "there is no shard %d: kvctl cluster shards lists the shards", shard)
	case !member:
		return kverr.New(kverr.Invalid, "node %s is not a member of the cluster: kvctl cluster nodes lists the members", to.Short())
	case from == to:
		return kverr.New(kverr.Invalid, "a replica cannot move from node %s to itself: specify two different nodes", target.Name)
	case target.Cordoned() && !holdsAny(rec, to):
		return errCordoned(target.Name)
	case target.Draining && !holdsAny(rec, to):
		return kverr.New(kverr.Conflict, "node %s is draining and cannot receive replicas: choose another node, or see kvctl node drain --help", target.Name)
	}
	return nil
}

// NameOf returns the name of a node, or its abbreviated id if it is not a member.
func (c *Controller) NameOf(id shardmap.NodeID) string {
	if node, member := c.cluster.Map().Node(id); member {
		return node.Name
	}
	return id.Short()
}

// errTarget marks a move that failed because of its target node.
var errTarget = errors.New("the target node cannot accept the replica")

// moveResult is the outcome of a move.
type moveResult struct {
	record shardmap.Record // the shard's latest record
	moved  bool            // at least one membership change was made
	left   string          // the cleanup that an unreachable node still has to do
	bytes  uint64          // how much of the shard's data was sent

	history historyWait
}

// move carries out a move that is not part of a plan. The plans count it against their limits.
func (c *Controller) move(ctx context.Context, system catalog.Catalog, shard shardmap.ShardID, from, to shardmap.NodeID) (moveResult, error) {
	step := placement.Step{Shard: shard, From: from, To: to, Reason: placement.Requested}
	defer c.track(step)()
	return c.carryOut(ctx, system, step)
}

// carryOut moves a shard's replica from one node to another. It only removes a replica if To is empty,
// and only adds one if From is empty. While it moves a replica of the system shard, this node may
// lose the leadership, and its successor then continues. The other nodes' part is in package replicas.
// The caller holds the shard's lock.
//
// Each change is derived from the record that the shard's leader has, so a retry of an interrupted
// move resumes where it stopped.
func (c *Controller) carryOut(ctx context.Context, system catalog.Catalog, move placement.Step) (done moveResult, err error) {
	done.record, _ = c.cluster.Map().Shard(move.Shard)
	note := sync.OnceFunc(func() { c.noteMoved(ctx, system, move.From, move.To, done) })
	record := sync.OnceValue(func() error { return c.recordMove(ctx, system, move) })
	trusted := len(c.cluster.Suspects(move.Shard)) == 0
	for {
		done.history.dataBytes = done.bytes
		rec, step, err := c.nextChange(ctx, system, done.record, move, &done.history)
		if done.record = rec; err != nil {
			return done, err
		}
		if step == nil {
			break
		}
		// The learner may have been filled from a replica that has since been found to differ.
		if learner, _ := rec.On(move.To); learner.Role != shardmap.Learner {
			trusted = len(c.cluster.Suspects(move.Shard)) == 0
		} else if trusted && len(c.cluster.Suspects(move.Shard)) > 0 {
			step = &peerv1.ChangeMembersRequest{MemberEpoch: rec.MemberEpoch, Remove: uint64(learner.ID)}
		}
		if _, stray := learnerBeside(rec, move.To); move.To != "" && !stray {
			if err := record(); err != nil {
				return done, err
			}
		}
		if old, _ := rec.On(move.From); removesVoter(step, old) {
			if err := c.awaitChild(ctx, rec); err != nil {
				return done, err
			}
			if move.Shard == shardmap.SystemShard && move.From == c.cfg.Self.ID {
				note() // after this step, this node cannot record events
			}
		}
		if err := c.prepareChange(ctx, system, rec, move, step); err != nil {
			return done, err
		}
		if err := c.change(ctx, move, step, &done); err != nil {
			return done, err
		}
	}
	defer note()
	if done.moved {
		c.forgetMove(ctx, system, move.Shard)
	}
	if move.From == "" {
		return done, nil
	}
	if _, err := c.shards.Place(ctx, move.From, done.record, 0); err != nil {
		c.log.Warn("the source of a move did not confirm the deletion of its copy", "shard", move.Shard, "node", move.From.Short(), "error", err)
		done.left = fmt.Sprintf("node %s still has the old replica's data and will delete it when it is back (%v)", move.From.Short(), err)
	}
	return done, nil
}

// nextChange returns the record that the shard's leader has and the move's next change, if any. If
// that removes the old voter, it first waits until the others have its history.
func (c *Controller) nextChange(ctx context.Context, system catalog.Catalog, known shardmap.Record, move placement.Step, history *historyWait) (shardmap.Record, *peerv1.ChangeMembersRequest, error) {
	for {
		rec, silent, err := c.currentMembers(ctx, system, known, move)
		if err != nil {
			return rec, nil, err
		}
		old, _ := rec.On(move.From)
		step, err := nextStep(rec, move.From, move.To, c.cluster.Map().ReplicationFactor(), slices.Contains(silent, uint64(old.ID)))
		if !removesVoter(step, old) || !c.needsOldReplica(ctx, rec, move, silent, history) {
			return rec, step, err
		}
		if err := clock.Sleep(ctx, StepPause); err != nil {
			return rec, nil, err
		}
		known = rec
	}
}

func removesVoter(step *peerv1.ChangeMembersRequest, r shardmap.Replica) bool {
	return r.Role == shardmap.Voter && step.GetRemove() != 0 && step.GetRemove() == uint64(r.ID)
}

// currentMembers returns the record that the shard's leader has, and the replicas that it cannot
// reach. It also brings the map up to date.
func (c *Controller) currentMembers(ctx context.Context, system catalog.Catalog, known shardmap.Record, move placement.Step) (_ shardmap.Record, silent []uint64, _ error) {
	// A planned move has no deadline, and catchUp cannot correct an outdated record while the move
	// holds the shard's lock. The search for the leader must therefore end.
	if move.Reason != placement.Requested {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, changeReview)
		defer cancel()
	}
	rec, now, err := c.shards.ChangeMembers(ctx, known, &peerv1.ChangeMembersRequest{})
	if err != nil {
		return rec, nil, err
	}
	if err := c.tellMap(ctx, system, rec); err != nil {
		return rec, nil, err
	}
	if learner, found := learnerBeside(rec, ""); found {
		answers := !slices.Contains(now.GetSilent(), uint64(learner.ID))
		c.targets.observe(learnerLink{shard: rec.Shard, learner: learner.ID, fromLeader: true}, answers, time.Now())
	}
	return rec, now.GetSilent(), nil
}

// prepareChange names the sender in a change, and creates the replica if the change adds one.
func (c *Controller) prepareChange(ctx context.Context, system catalog.Catalog, rec shardmap.Record, move placement.Step, step *peerv1.ChangeMembersRequest) (err error) {
	if len(c.cluster.Suspects(rec.Shard)) == 0 {
		step.SnapshotSource = string(move.Sender)
	}
	if step.Learn == nil {
		return nil
	}
	if err := c.replaceSuspectLeader(ctx, rec); err != nil {
		return err
	}
	if step.Learn.Id, err = c.prepareLearner(ctx, system, rec, move.To); err != nil {
		return fmt.Errorf("%w: %w", errTarget, err)
	}
	return nil
}

// changeReview is how long a change may wait for a learner before it is derived again. A source that
// has failed or returned in the meantime changes the order of the remaining changes.
const changeReview = time.Minute

// change makes one membership change and updates done, unless changeReview passes first.
func (c *Controller) change(ctx context.Context, move placement.Step, step *peerv1.ChangeMembersRequest, done *moveResult) error {
	c.log.Info("moving a replica", "shard", move.Shard, "from", move.From.Short(), "to", move.To.Short(), "step", stepName(step))
	waiting, cancel := context.WithTimeout(ctx, changeReview)
	defer cancel()
	before := done.record
	rec, now, err := c.shards.ChangeMembers(waiting, before, step)
	if err != nil && waiting.Err() != nil {
		return clock.Sleep(ctx, StepPause) // the leader refuses the next change until it has noticed
	}
	if done.record = rec; err != nil {
		return err
	}
	done.moved = true
	done.bytes = max(done.bytes, now.GetSentBytes()) // several steps report it
	c.retireStray(ctx, before, rec, move.From)
	return nil
}

// noteMoved records the event of a move, if the move changed anything.
func (c *Controller) noteMoved(ctx context.Context, system catalog.Catalog, from, to shardmap.NodeID, done moveResult) {
	if !done.moved {
		return
	}
	event := adminv1.Event{Kind: catalog.EventMoved, Shard: uint64(done.record.Shard), Node: string(from), ToNode: string(to), Bytes: done.bytes}
	if done.left != "" && !slices.Contains(c.cluster.Alive(), from) {
		event.Detail = "the source node is down and will delete its copy when it is back"
	} else if done.left != "" {
		event.Detail = "the source node did not confirm the deletion of its copy; if it is down, it deletes that when it is back"
	} else if lacking := done.history.lacking; len(lacking) > 0 {
		event.Detail = "the move stopped waiting for the change history to be copied to " + strings.Join(lacking, " and ")
	}
	c.RecordEvent(ctx, system, &event)
}

// nextStep returns the next membership change of a move, or nil if the move is complete.
//
// If the old replica is alive, the new one becomes a voter before the old one is removed, so that one
// replica may fail at any time. An unreachable (silent) replica is removed first, as soon as the new
// one has the data: with four voters, the quorum would need all three reachable ones. The learner of
// an abandoned move is removed before anything else.
func nextStep(rec shardmap.Record, from, to shardmap.NodeID, factor int, silent bool) (*peerv1.ChangeMembersRequest, error) {
	old, there := rec.On(from)
	fresh, here := rec.On(to)
	stray, left := learnerBeside(rec, to)
	learning := here && fresh.Role == shardmap.Learner
	voters := 0
	for _, r := range rec.Replicas {
		if r.Role == shardmap.Voter {
			voters++
		}
	}
	step := &peerv1.ChangeMembersRequest{MemberEpoch: rec.MemberEpoch}
	switch {
	case left:
		step.Remove = uint64(stray.ID)
	case to == "" && there && (voters > factor || silent):
		step.Remove = uint64(old.ID)
	case to == "":
		return nil, nil
	case !here && voters > factor:
		return nil, kverr.New(kverr.Conflict, "shard %d has %d replicas instead of %d because a move was interrupted: finish it first with a move between two nodes that both have a replica", rec.Shard, voters, factor)
	case !here && (there || voters < factor):
		step.Learn = &kvv1.Replica{NodeId: string(to)}
	case there && (voters > factor || silent && learning):
		step.Remove = uint64(old.ID)
		if learning {
			step.After = uint64(fresh.ID)
		}
	case learning:
		step.Promote = uint64(fresh.ID)
	case there:
		return nil, kverr.New(kverr.Conflict, "shard %d already has a replica on node %s: choose another target for the replica on node %s", rec.Shard, to.Short(), from.Short())
	default:
		return nil, nil
	}
	return step, nil
}

// learnerBeside returns a learner that is on a node other than to.
func learnerBeside(rec shardmap.Record, to shardmap.NodeID) (shardmap.Replica, bool) {
	for _, r := range rec.Replicas {
		if r.Role == shardmap.Learner && r.Node != to {
			return r, true
		}
	}
	return shardmap.Replica{}, false
}

func holdsAny(rec shardmap.Record, nodes ...shardmap.NodeID) bool {
	return slices.ContainsFunc(rec.Replicas, func(r shardmap.Replica) bool { return slices.Contains(nodes, r.Node) })
}

// retireStray deletes the learner of an abandoned move, if a step has removed one. A node that is
// down deletes it when it returns.
func (c *Controller) retireStray(ctx context.Context, before, rec shardmap.Record, from shardmap.NodeID) {
	for _, r := range before.Replicas {
		if _, still := rec.On(r.Node); still || r.Node == from {
			continue
		}
		if _, err := c.shards.Place(ctx, r.Node, rec, 0); err != nil {
			c.log.Warn("could not delete the replica of an abandoned move yet", "shard", rec.Shard, "node", r.Node.Short(), "error", err)
		}
	}
}

func stepName(s *peerv1.ChangeMembersRequest) string {
	switch {
	case s.GetLearn() != nil:
		return "learn"
	case s.GetPromote() != 0:
		return "vote"
	}
	return "leave"
}

// prepareLearner creates a blank replica on a node, or finds the one that an earlier attempt created.
func (c *Controller) prepareLearner(ctx context.Context, system catalog.Catalog, rec shardmap.Record, on shardmap.NodeID) (uint64, error) {
	wanted, err := system.NewReplicaID(ctx)
	if err != nil {
		return 0, err
	}
	id, err := c.shards.Place(ctx, on, rec, wanted)
	return uint64(id), err
}
