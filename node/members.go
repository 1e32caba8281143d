package node

import (
	"context"
	"errors"
	"slices"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/recovery"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/shardmap"
)

// This file is what a node does for a moved replica: a shard's leader changes the members, and
// each node has the replicas that the members name.

// removedTimeout bounds the question to a shard's leader whether a replica is still a member.
const removedTimeout = 5 * time.Second

// retireRemoved retires replicas that their shards have removed while this node was away, or
// that were kept until their shards had all others. The map is only a reason to ask: the record
// of the shard's leader decides.
func (n *Node) retireRemoved(ctx context.Context) error {
	var failed error
	for _, held := range n.replicasHere() {
		rec, known := n.maps.Map().Shard(held.Shard)
		if member, named := rec.On(n.self.ID); !known || named && member.ID == held.Replica {
			continue
		}
		asking, cancel := context.WithTimeout(ctx, removedTimeout)
		rec, _, err := n.shards().ChangeMembers(asking, rec, &peerv1.ChangeMembersRequest{})
		cancel()
		if err != nil {
			failed = errors.Join(failed, err)
			continue
		}
		if _, named := rec.On(n.self.ID); named {
			continue // the map is behind
		}
		if _, err := n.place(ctx, rec, 0); err != nil {
			failed = errors.Join(failed, err)
		}
	}
	return failed
}

// unnamedFor is how long a blank replica waits at least for the step of a move that names it.
const unnamedFor = 15 * time.Second

// retireUnnamed ends the blank replicas of moves that came no further than making them. Nothing
// else knows of those.
func (n *Node) retireUnnamed(ctx context.Context) {
	var before map[shardmap.ReplicaID]bool
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(unnamedFor):
		}
		unnamed := make(map[shardmap.ReplicaID]bool)
		for _, g := range n.store.Load().Groups() {
			rec, known := n.maps.Map().Shard(g.Shard())
			if !known || !g.Blank() || holds(rec, n.self.ID) {
				continue
			}
			if unnamed[g.Replica()] = true; !before[g.Replica()] {
				continue
			}
			if err := n.withdraw(ctx, rec, g); err != nil && ctx.Err() == nil {
				n.log.Warn("could not delete the replica of an abandoned move yet", "shard", rec.Shard, "error", err)
			}
		}
		before = unnamed
	}
}

// withdraw has the shard add a blank replica and remove it again, and then retires it. So the order
// to add it, should that still come, meets another epoch (F2).
func (n *Node) withdraw(ctx context.Context, rec shardmap.Record, blank *raftstore.Group) error {
	ctx, cancel := context.WithTimeout(ctx, removedTimeout)
	defer cancel()
	self := &kvv1.Replica{Id: uint64(blank.Replica()), NodeId: string(n.self.ID)}
	rec, _, err := n.shards().ChangeMembers(ctx, rec, &peerv1.ChangeMembersRequest{MemberEpoch: blank.Record().MemberEpoch, Learn: self})
	if added, _ := rec.On(n.self.ID); err != nil || added.Role != shardmap.Learner { // the move has gone on after all
		return err
	}
	if rec, _, err = n.shards().ChangeMembers(ctx, rec, &peerv1.ChangeMembersRequest{MemberEpoch: rec.MemberEpoch, Remove: self.Id}); err != nil {
		return err
	}
	_, err = n.place(ctx, rec, 0)
	return err
}

// replicasHere are those that run, the quarantined ones, and those whose removal was cut short.
// A blank one among them may be left over from a move that was given up: place knows.
func (n *Node) replicasHere() []raftstore.Quarantined {
	store := n.store.Load()
	all := store.Quarantined()
	for _, g := range store.Groups() {
		all = append(all, raftstore.Quarantined{Shard: g.Shard(), Replica: g.Replica()})
	}
	for _, rec := range n.maps.Map().Records() {
		if left, _, blank := store.Leftover(rec); left != 0 && !blank {
			all = append(all, raftstore.Quarantined{Shard: rec.Shard, Replica: left})
		}
	}
	return all
}

// hasAllVoters reports whether a shard has as many voters as it should.
func (n *Node) hasAllVoters(rec shardmap.Record) bool {
	voters := 0
	for _, r := range rec.Replicas {
		if r.Role == shardmap.Voter {
			voters++
		}
	}
	return voters >= n.maps.Map().ReplicationFactor()
}

// ChangeMembers implements peerv1.PeerServer.
func (s peerService) ChangeMembers(ctx context.Context, req *peerv1.ChangeMembersRequest) (*peerv1.ChangeMembersResponse, error) {
	rec, err := s.changeMembers(ctx, req)
	if err != nil {
		return nil, err
	}
	resp := &peerv1.ChangeMembersResponse{Record: wire.RecordToProto(rec)}
	if g, here := s.n.group(rec.Shard); here {
		for _, id := range g.Silent() {
			resp.Silent = append(resp.Silent, uint64(id))
		}
		for _, r := range rec.Replicas {
			if r.Role == shardmap.Learner || uint64(r.ID) == max(req.GetPromote(), req.GetAfter()) {
				resp.SentBytes, resp.TotalBytes = g.SentTo(r)
			}
		}
	}
	return resp, nil
}

func (s peerService) changeMembers(ctx context.Context, req *peerv1.ChangeMembersRequest) (rec shardmap.Record, err error) {
	if err := s.n.sameCluster(req.GetClusterId()); err != nil {
		return rec, err
	}
	g, here := s.n.group(shardmap.ShardID(req.GetShard()))
	if !here || !g.Status().Ready {
		return rec, kverr.New(kverr.NotLeader, "shard %d: node %s is not the leader", req.GetShard(), s.n.self.Name)
	}
	c := raftstore.MemberChange{Epoch: req.GetMemberEpoch(), Promote: shardmap.ReplicaID(req.GetPromote()), Remove: shardmap.ReplicaID(req.GetRemove()),
		After: shardmap.ReplicaID(req.GetAfter()), Source: shardmap.NodeID(req.GetSnapshotSource())}
	if l := req.GetLearn(); l != nil {
		c.Learn = shardmap.Replica{ID: shardmap.ReplicaID(l.GetId()), Node: shardmap.NodeID(l.GetNodeId())}
	}
	switch {
	case req.GetDiscardHistory():
		return g.Record(), g.DiscardHistory(ctx)
	case c.Learn.ID == 0 && c.Promote == 0 && c.Remove == 0:
		return g.Record(), nil
	case c.Remove == g.Replica(): // its successor removes it
		if err := g.TransferLeadership(ctx, ""); err != nil {
			return rec, err
		}
		return rec, kverr.New(kverr.NotLeader, "shard %d: the leadership was transferred", req.GetShard())
	}
	return g.ChangeMembers(ctx, c)
}

// PlaceReplica implements peerv1.PeerServer.
func (s peerService) PlaceReplica(ctx context.Context, req *peerv1.PlaceReplicaRequest) (*peerv1.PlaceReplicaResponse, error) {
	if err := s.n.sameCluster(req.GetClusterId()); err != nil {
		return nil, err
	}
	if req.GetRecord() == nil { // a question whether this build knows the call
		return &peerv1.PlaceReplicaResponse{}, nil
	}
	rec, err := wire.RecordFromProto(req.GetRecord())
	if err != nil {
		return nil, err
	}
	if err := discardDiverged(ctx, s.n.store.Load(), rec, shardmap.ReplicaID(req.GetDiscard())); err != nil {
		return nil, err
	}
	id, err := s.n.place(ctx, rec, shardmap.ReplicaID(req.GetReplica()))
	if err != nil {
		return nil, err
	}
	return &peerv1.PlaceReplicaResponse{Replica: uint64(id)}, nil
}

// place retires this node's replica of a shard if the shard's leader does not name it, and
// makes a blank one if one is wanted and none is here. While the shard lacks voters the data
// of a replica that has some is kept, unless a new one needs its place: it may be the last
// copy before long. One that a repair gave up is set aside at once (RC7).
func (n *Node) place(ctx context.Context, rec shardmap.Record, wanted shardmap.ReplicaID) (shardmap.ReplicaID, error) {
	store := n.store.Load()
	if store == nil {
		return 0, kverr.New(kverr.Unavailable, "node %s is starting", n.self.Name)
	}
	if member, named := rec.On(n.self.ID); named {
		return member.ID, nil
	}
	if wanted != 0 {
		if err := errors.Join(recovery.Enforce(ctx, store, n.maps.Map(), rec.Arc), n.retireTakenIn(ctx, rec.Arc)); err != nil {
			return 0, err
		}
	}
	left, known, blank := store.Leftover(rec)
	for _, q := range store.Quarantined() {
		switch {
		case q.Shard != rec.Shard:
		case !q.Diverged():
			left = q.Replica
		case wanted == 0: // only an operator deletes it
			return 0, nil
		default:
			return 0, kverr.New(kverr.Conflict, "node %s keeps a diverged replica of shard %d: run kvctl shard rebuild %d --node %s",
				n.self.Name, rec.Shard, rec.Shard, n.self.Name)
		}
	}
	if g, here := store.Group(rec.Shard); here {
		left, known, blank = g.Replica(), g.Record().MemberEpoch, g.Blank()
	}
	switch {
	case left != 0 && known > rec.MemberEpoch:
		return 0, kverr.New(kverr.Conflict, "shard %d: the request has member epoch %d, but this node already has epoch %d", rec.Shard, rec.MemberEpoch, known)
	case blank && wanted != 0 && known == rec.MemberEpoch: // an earlier call has made it, or begun to
		// One from an earlier epoch is replaced instead, because retireRemoved may retire it at any time.
		return left, store.CreateBlank(ctx, rec, left)
	case blank && known == rec.MemberEpoch: // made for a step that is still to come
		return left, nil
	}
	if left != 0 && !blank {
		setAside, err := recovery.SetAsideGivenUp(ctx, store, n.maps.Map(), rec, left)
		if err != nil {
			return 0, err
		}
		if setAside {
			left = 0
		}
	}
	keep := wanted == 0 && !n.hasAllVoters(rec)
	if left != 0 && !blank && keep {
		if g, here := store.Group(rec.Shard); here && g.Replica() == left {
			store.Quarantine(g, kverr.New(kverr.Conflict, "the replica was removed from shard %d; its data is kept until the shard is fully replicated again", rec.Shard))
		}
		return 0, nil
	}
	if left != 0 {
		if err := store.RetireMember(ctx, rec, left); err != nil {
			return 0, err
		}
		n.log.Info("retired a replica that was removed from its shard", "shard", rec.Shard, "replica", left)
	}
	if wanted == 0 {
		return 0, nil
	}
	return wanted, store.CreateBlank(ctx, rec, wanted)
}

// retireTakenIn retires replicas of shards that a neighbour has taken in, where the neighbour has no
// member on this node any more that would see to it. That the map lacks a shard is no reason (F3), but
// a later owner of its first slot is: a shard keeps that for as long as it is there. Another owner
// of the same arc epoch means that a recovery has abandoned the split that made the replica (RC6).
//
// While the owner lacks voters the replica is kept, unless a new replica needs some of its slots.
// It is then set aside, because nothing shows any more whether a recovery had given it up (RC7).
func (n *Node) retireTakenIn(ctx context.Context, needed shardmap.Arc) (failed error) {
	store, m := n.store.Load(), n.maps.Map()
	unmapped, failed := recovery.Unmapped(ctx, store, m)
	for _, r := range unmapped {
		rec := r.Record
		owner, owned := m.Lookup(rec.Arc.From)
		if !owned || owner.ArcEpoch < rec.ArcEpoch || holds(owner, n.self.ID) {
			continue
		}
		if n.hasAllVoters(owner) || rec.Arc.Overlaps(needed) {
			failed = errors.Join(failed, store.SetAside(ctx, rec, r.ID, recovery.ReasonDisplaced))
		}
	}
	return failed
}

// discardDiverged sets aside a diverged replica that its shard has removed. Other replicas are left to
// place, which keeps them until their replacement is created.
func discardDiverged(ctx context.Context, store *raftstore.Store, rec shardmap.Record, replica shardmap.ReplicaID) error {
	if !slices.ContainsFunc(store.Quarantined(), func(q raftstore.Quarantined) bool {
		return q.Replica == replica && q.Shard == rec.Shard && q.Diverged()
	}) {
		return nil
	}
	return store.SetAside(ctx, rec, replica, recovery.ReasonDiverged)
}

// holds reports whether a record names a replica on a node.
func holds(rec shardmap.Record, node shardmap.NodeID) bool {
	_, found := rec.On(node)
	return found
}
