package replicas

import (
	"context"
	"errors"
	"strings"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/control/recovery"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/shardmap"
)

// ChangeMembers implements peerv1.PeerServer.
func (s *Service) ChangeMembers(ctx context.Context, req *peerv1.ChangeMembersRequest) (*peerv1.ChangeMembersResponse, error) {
	rec, err := s.changeMembers(ctx, req)
	if err != nil {
		return nil, err
	}
	resp := &peerv1.ChangeMembersResponse{Record: wire.RecordToProto(rec)}
	if g, here := s.o.Replicas.Group(rec.Shard); here {
		for _, id := range g.Silent() {
			resp.Silent = append(resp.Silent, uint64(id))
		}
		for _, r := range rec.Replicas {
			if r.Role == shardmap.Learner || uint64(r.ID) == max(req.GetPromote(), req.GetAfter()) {
				resp.SentBytes, resp.TotalBytes = g.SentTo(r)
				resp.BytesPerSecond = g.RateTo(r)
			}
		}
	}
	return resp, nil
}

func (s *Service) changeMembers(ctx context.Context, req *peerv1.ChangeMembersRequest) (rec shardmap.Record, err error) {
	if err := s.o.Dir.CheckCluster(req.GetClusterId()); err != nil {
		return rec, err
	}
	g, here := s.o.Replicas.Group(shardmap.ShardID(req.GetShard()))
	if !here || !g.Status().Ready {
		return rec, kverr.New(kverr.NotLeader, "shard %d: node %s is not the leader", req.GetShard(), s.o.Self.Name)
	}
	c := group.MemberChange{Epoch: req.GetMemberEpoch(), Promote: shardmap.ReplicaID(req.GetPromote()), Remove: shardmap.ReplicaID(req.GetRemove()),
		After: shardmap.ReplicaID(req.GetAfter()), Source: shardmap.NodeID(req.GetSnapshotSource())}
	if l := req.GetLearn(); l != nil {
		c.Learn = shardmap.Replica{ID: shardmap.ReplicaID(l.GetId()), Node: shardmap.NodeID(l.GetNodeId())}
	}
	switch {
	case req.GetDiscardHistory():
		return g.Record(), raftstore.DiscardHistory(ctx, g)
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
func (s *Service) PlaceReplica(ctx context.Context, req *peerv1.PlaceReplicaRequest) (*peerv1.PlaceReplicaResponse, error) {
	if err := s.o.Dir.CheckCluster(req.GetClusterId()); err != nil {
		return nil, err
	}
	if req.GetRecord() == nil { // a question whether this build knows the call
		return &peerv1.PlaceReplicaResponse{}, nil
	}
	if suspect := shardmap.ReplicaID(req.GetSuspect()); suspect != 0 {
		s.quarantineSuspect(ctx, shardmap.ShardID(req.GetRecord().GetShard()), suspect)
		return &peerv1.PlaceReplicaResponse{}, nil
	}
	rec, err := wire.RecordFromProto(req.GetRecord())
	if err != nil {
		return nil, err
	}
	if err := setAsideRebuilt(ctx, s.o.Store, rec, shardmap.ReplicaID(req.GetDiscard())); err != nil {
		return nil, err
	}
	id, err := s.Place(ctx, rec, shardmap.ReplicaID(req.GetReplica()))
	if err != nil {
		return nil, err
	}
	return &peerv1.PlaceReplicaResponse{Replica: uint64(id)}, nil
}

// Place retires this node's replica of a shard if the shard's leader does not name it, and
// makes a blank one if one is wanted and none is here. While the shard lacks voters the data
// of a replica that has some is kept, unless a new one needs its place: it may be the last
// copy before long. One that a repair gave up is set aside at once (RC7).
func (s *Service) Place(ctx context.Context, rec shardmap.Record, wanted shardmap.ReplicaID) (shardmap.ReplicaID, error) {
	store := s.o.Store
	if member, named := rec.On(s.o.Self.ID); named {
		return member.ID, nil
	}
	if wanted != 0 {
		if err := errors.Join(recovery.Enforce(ctx, store, s.o.Maps.Map(), rec.Arc), s.retireTakenIn(ctx, rec.Arc)); err != nil {
			return 0, err
		}
	}
	left, known, blank := store.Leftover(rec)
	for _, q := range store.Quarantined() {
		switch {
		case q.Shard != rec.Shard:
		case strings.HasPrefix(q.Reason, recovery.ReasonRebuilt): // a full disk or a crash has interrupted that
			if err := store.SetAside(ctx, rec, q.Replica, recovery.ReasonRebuilt); err != nil {
				return 0, err
			}
		case !q.Diverged():
			left = q.Replica
		case wanted == 0: // only an operator deletes it
			return 0, nil
		default:
			return 0, kverr.New(kverr.Conflict, "node %s keeps a diverged replica of shard %d: run kvctl shard rebuild %d --node %s",
				s.o.Self.Name, rec.Shard, rec.Shard, s.o.Self.Name)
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
		setAside, err := recovery.SetAsideGivenUp(ctx, store, s.o.Maps.Map(), rec, left)
		if err != nil {
			return 0, err
		}
		if setAside {
			left = 0
		}
	}
	keep := wanted == 0 && !HasAllVoters(s.o.Maps.Map(), rec)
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
		s.o.Logger.Info("retired a replica that was removed from its shard", "shard", rec.Shard, "replica", left)
	}
	if wanted == 0 {
		return 0, nil
	}
	return wanted, store.CreateBlank(ctx, rec, wanted)
}

// setAsideRebuilt sets aside a replica that a rebuild has removed from its shard, because it may be the only
// one that is right. The system shard has no keys to save, so its replicas are left to Place, which keeps
// them until their replacement is created, unless they have diverged.
func setAsideRebuilt(ctx context.Context, store *raftstore.Store, rec shardmap.Record, replica shardmap.ReplicaID) error {
	g, here := store.Group(rec.Shard)
	here = here && g.Replica() == replica
	for _, q := range store.Quarantined() {
		if q.Replica != replica || q.Shard != rec.Shard {
			continue
		}
		if q.Diverged() {
			return store.SetAside(ctx, rec, replica, recovery.ReasonDiverged)
		}
		here = true
	}
	if !here || rec.Shard == shardmap.SystemShard {
		return nil
	}
	return store.SetAside(ctx, rec, replica, recovery.ReasonRebuilt)
}

// RequestDiscards tells the leaders that this node has started with --allow-stale-data (V1).
func (s *Service) RequestDiscards(ctx context.Context) {
	s.o.Store.RequestDiscards(ctx, func(ctx context.Context, rec shardmap.Record) error {
		_, _, err := s.o.Client.ChangeMembers(ctx, rec, &peerv1.ChangeMembersRequest{DiscardHistory: true})
		return err
	})
}
