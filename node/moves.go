package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/registry"
	"github.com/ringfort/ringfort/shardmap"
)

// This file moves a shard's replica from one node to another, on the node that leads the
// system shard. What the other nodes do of it is in members.go.

const (
	// stepTimeout bounds one step of a move, after which the shard's leader is looked for
	// again. A learner may need many of them.
	stepTimeout = 30 * time.Second
	// stepPause is between two attempts at a step.
	stepPause = 200 * time.Millisecond
)

// leadSystem is the system shard, if this node leads it.
func (n *Node) leadSystem() (systemShard, error) {
	system, ok := n.systemShard()
	if !ok || !system.group.Status().Ready {
		return system, kverr.New(kverr.NotLeader, "node %s does not lead the system shard, which decides where replicas are", n.self.Name)
	}
	return system, nil
}

// takeTurn lets one at a time change where replicas are. giveBack ends the turn.
func (n *Node) takeTurn(ctx context.Context) (giveBack func(), err error) {
	if err := n.needsLevel(shardmap.MembersLevel, "changing where replicas are"); err != nil {
		return nil, err
	}
	select {
	case n.moving <- struct{}{}:
		if system, err := n.leadSystem(); err == nil {
			if err := n.settleMerge(ctx, system); err != nil { // those shards' trouble, and no others'
				n.log.Warn("a merge of two shards is not finished yet", "error", err)
			}
		}
		return func() { <-n.moving }, nil
	case <-ctx.Done():
		return nil, kverr.New(kverr.Conflict, "another replica is being moved, one at a time: %w", ctx.Err())
	}
}

// takeSystemTurn is takeTurn on the node that leads the system shard, and an error on others.
func (n *Node) takeSystemTurn(ctx context.Context) (system systemShard, giveBack func(), err error) {
	if system, err = n.leadSystem(); err != nil {
		return system, nil, err
	}
	giveBack, err = n.takeTurn(ctx)
	return system, giveBack, err
}

// MoveReplica implements adminv1.AdminServer.
func (s adminService) MoveReplica(ctx context.Context, req *adminv1.MoveReplicaRequest) (*adminv1.MoveReplicaResponse, error) {
	rec, left, err := s.n.moveReplica(ctx, shardmap.ShardID(req.GetShard()), shardmap.NodeID(req.GetFromNode()), shardmap.NodeID(req.GetToNode()))
	if err != nil {
		return nil, err
	}
	return &adminv1.MoveReplicaResponse{Record: wire.RecordToProto(rec), Left: left}, nil
}

// moveReplica takes a shard's replica from one node to another, as an operator wants.
func (n *Node) moveReplica(ctx context.Context, shard shardmap.ShardID, from, to shardmap.NodeID) (rec shardmap.Record, left string, err error) {
	system, giveBack, err := n.takeSystemTurn(ctx)
	if err != nil {
		return rec, "", err
	}
	defer giveBack()
	if err := n.checkMove(shard, from, to); err != nil {
		return rec, "", err
	}
	done, err := n.move(ctx, system, shard, from, to)
	if err == nil && !done.moved && !holdsAny(done.record, from, to) {
		err = kverr.New(kverr.Invalid, "shard %d has no replica on node %s", shard, n.nameOf(from))
	}
	return done.record, done.left, err
}

// checkMove refuses what an operator cannot have meant.
func (n *Node) checkMove(shard shardmap.ShardID, from, to shardmap.NodeID) error {
	m := n.maps.Map()
	rec, known := m.Shard(shard)
	target, member := m.Node(to)
	switch {
	case !known:
		return kverr.New(kverr.Invalid, "there is no shard %d: kvctl cluster shards lists them", shard)
	case !member:
		return kverr.New(kverr.Invalid, "node %s is no member of the cluster: kvctl cluster nodes lists them", to.Short())
	case from == to:
		return kverr.New(kverr.Invalid, "a replica cannot move from node %s to itself: name two nodes", target.Name)
	case target.Draining && !holdsAny(rec, to):
		return kverr.New(kverr.Conflict, "node %s is drained and gets no replicas: name another, or see kvctl node drain --help", target.Name)
	}
	return nil
}

// nameOf is what people call a node; the beginning of its id if it is no member.
func (n *Node) nameOf(id shardmap.NodeID) string {
	if node, member := n.maps.Map().Node(id); member {
		return node.Name
	}
	return id.Short()
}

// errTarget says that a move failed because of the node that was to get the replica.
var errTarget = errors.New("the new node cannot take the replica")

// moveResult is what a move has come to.
type moveResult struct {
	record shardmap.Record // the shard's
	moved  bool            // there was something to do, and some of it is done
	left   string          // what a node that is down has still to do
	bytes  uint64          // sent of the shard's data
}

// move takes a shard's replica from one node to another, or only away where to is empty, or
// adds one where from is. Where it is the system shard's, this node may lose the leadership
// on the way: its successor goes on.
//
// Nothing is remembered of a move: each step follows from the record that the shard's leader
// has, so whoever repeats one that was cut short goes on where it stopped.
func (n *Node) move(ctx context.Context, system systemShard, shard shardmap.ShardID, from, to shardmap.NodeID) (done moveResult, err error) {
	rec, _ := n.maps.Map().Shard(shard)
	note := sync.OnceFunc(func() { n.noteMoved(ctx, system, from, to, done) })
	for {
		var now *peerv1.ChangeMembersResponse
		rec, now, err = n.changeMembers(ctx, rec, &peerv1.ChangeMembersRequest{})
		done.record = rec
		if err != nil {
			return done, err
		}
		if err := n.tellMap(ctx, system, rec); err != nil {
			return done, err
		}
		old, _ := rec.On(from)
		step, err := nextStep(rec, from, to, n.maps.Map().ReplicationFactor(), slices.Contains(now.GetSilent(), uint64(old.ID)))
		if err != nil {
			return done, err
		}
		if step == nil {
			break
		}
		if old.Role == shardmap.Voter && step.Remove != 0 && step.Remove == uint64(old.ID) {
			if err := n.awaitChild(ctx, rec); err != nil {
				return done, err
			}
			if shard == shardmap.SystemShard && from == n.self.ID {
				note() // after this step it cannot
			}
		}
		if step.Learn != nil {
			if err := n.replaceSuspectLeader(ctx, rec); err != nil {
				return done, err
			}
			if step.Learn.Id, err = n.prepareLearner(ctx, system, rec, to); err != nil {
				return done, fmt.Errorf("%w: %w", errTarget, err)
			}
		}
		n.log.Info("moving a replica", "shard", shard, "from", from.Short(), "to", to.Short(), "step", stepName(step))
		before := rec
		rec, now, err = n.changeMembers(ctx, rec, step)
		done.record = rec
		if err != nil {
			return done, err
		}
		done.moved = true
		done.bytes = max(done.bytes, now.GetSentBytes()) // it is told at several steps
		n.retireStray(ctx, before, rec, from)
	}
	defer note()
	if from == "" {
		return done, nil
	}
	if _, err := n.placeOn(ctx, from, rec, 0); err != nil {
		done.left = fmt.Sprintf("node %s still has its data, and deletes it when it runs again (%v)", from.Short(), err)
	}
	return done, nil
}

// noteMoved writes a move down, if there was anything to do.
func (n *Node) noteMoved(ctx context.Context, system systemShard, from, to shardmap.NodeID, done moveResult) {
	if !done.moved {
		return
	}
	event := adminv1.Event{Kind: eventMoved, Shard: uint64(done.record.Shard), Node: string(from), ToNode: string(to), Bytes: done.bytes}
	if done.left != "" {
		event.Detail = "its old node is down, and deletes the data when it runs again"
	}
	n.note(ctx, system, &event)
}

// nextStep is the change of members that a move needs next, nil when it is done. With the
// old replica alive the new one votes before the old one goes, so that one of them may fail
// at any time. A silent one goes first, once the new one has the data: as a fourth voter beside
// it the new one would make all three that answer necessary. The learner of a move that was
// given up goes before everything else.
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
		return nil, kverr.New(kverr.Conflict, "shard %d has %d replicas instead of %d, of a move that was cut short: finish that first, by naming two nodes that have one", rec.Shard, voters, factor)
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
		return nil, kverr.New(kverr.Conflict, "shard %d has a replica on node %s already: name another to move the one of node %s to", rec.Shard, to.Short(), from.Short())
	default:
		return nil, nil
	}
	return step, nil
}

// learnerBeside is a replica that does not vote yet, on another node than the one given.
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

// retireStray has the learner of a move that was given up deleted, if a step removed one. A
// node that is down does it when it comes back.
func (n *Node) retireStray(ctx context.Context, before, rec shardmap.Record, from shardmap.NodeID) {
	for _, r := range before.Replicas {
		if _, still := rec.On(r.Node); still || r.Node == from {
			continue
		}
		if _, err := n.placeOn(ctx, r.Node, rec, 0); err != nil {
			n.log.Warn("the replica of a move that was given up is not deleted yet", "shard", rec.Shard, "node", r.Node.Short(), "error", err)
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

// firstMoved is above the ids of all replicas that a cluster can be formed with.
const firstMoved = 1_000_000

// prepareLearner makes a blank replica on a node, or finds the one that an earlier attempt
// has made.
func (n *Node) prepareLearner(ctx context.Context, system systemShard, rec shardmap.Record, on shardmap.NodeID) (uint64, error) {
	number, err := system.nextNumber(ctx, registry.ReplicaNumberKey())
	if err != nil {
		return 0, err
	}
	id, err := n.placeOn(ctx, on, rec, shardmap.ReplicaID(firstMoved+number))
	return uint64(id), err
}

// placeOn has a node hold what the record says of a shard, and a new replica if wanted.
func (n *Node) placeOn(ctx context.Context, id shardmap.NodeID, rec shardmap.Record, wanted shardmap.ReplicaID) (has shardmap.ReplicaID, err error) {
	req := &peerv1.PlaceReplicaRequest{ClusterId: n.clusterID(), Record: wire.RecordToProto(rec), Replica: uint64(wanted)}
	resp, err := ask(ctx, n.rpc, id, stepTimeout, wire.MaybeSent, peerv1.PeerClient.PlaceReplica, req)
	return shardmap.ReplicaID(resp.GetReplica()), err
}

// changeMembers has the shard's leader take a step, looking for it among the members, and
// returns the record as it is then, and the rest of what it says. Without a step it is asked for
// that only.
func (n *Node) changeMembers(ctx context.Context, rec shardmap.Record, step *peerv1.ChangeMembersRequest,
) (now shardmap.Record, resp *peerv1.ChangeMembersResponse, err error) {
	step.ClusterId, step.Shard = n.clusterID(), uint64(rec.Shard)
	now = rec
	err = n.askLeader(ctx, rec, func(ctx context.Context, conn *grpc.ClientConn) error {
		resp, err = peerv1.NewPeerClient(conn).ChangeMembers(ctx, step)
		if err == nil {
			now, err = wire.RecordFromProto(resp.GetRecord())
		}
		return err
	})
	return now, resp, err
}

// askLeader calls the shard's leader, looking for it among the members, until there is an
// answer or a refusal. The call may be repeated.
func (n *Node) askLeader(ctx context.Context, rec shardmap.Record, call func(context.Context, *grpc.ClientConn) error) error {
	for {
		var last error
		for _, r := range rec.Replicas {
			err := n.rpc.call(ctx, r.Node, stepTimeout, wire.MaybeSent, call)
			if err == nil || kverr.KindOf(err) == kverr.Conflict || kverr.KindOf(err) == kverr.Invalid {
				return err
			}
			if kverr.KindOf(err) != kverr.NotLeader || last == nil {
				last = err
			}
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("shard %d: %w (%w)", rec.Shard, last, ctx.Err())
		case <-time.After(stepPause):
		}
	}
}
