package replicas

import (
	"context"
	"errors"
	"slices"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/node/control/recovery"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/shardmap"
)

// removedTimeout bounds the question to a shard's leader whether a replica is still a member.
const removedTimeout = 5 * time.Second

// retireRemoved retires replicas that their shards have removed while this node was away, or
// that were kept until their shards had all others. The map is only a reason to ask: the record
// of the shard's leader decides.
func (s *Service) retireRemoved(ctx context.Context) error {
	var failed error
	for _, held := range s.replicasHere() {
		rec, known := s.o.Maps.Map().Shard(held.Shard)
		if member, named := rec.On(s.o.Self.ID); !known || named && member.ID == held.Replica {
			continue
		}
		asking, cancel := context.WithTimeout(ctx, removedTimeout)
		rec, _, err := s.o.Client.ChangeMembers(asking, rec, &peerv1.ChangeMembersRequest{})
		cancel()
		if err != nil {
			failed = errors.Join(failed, err)
			continue
		}
		if _, named := rec.On(s.o.Self.ID); named {
			continue // the map is behind
		}
		if _, err := s.Place(ctx, rec, 0); err != nil {
			failed = errors.Join(failed, err)
		}
	}
	return failed
}

// unnamedFor is how long a blank replica waits at least for the step of a move that names it.
const unnamedFor = 15 * time.Second

// RetireUnnamed ends the blank replicas of moves that came no further than making them. Nothing
// else knows of those.
func (s *Service) RetireUnnamed(ctx context.Context) {
	var before map[shardmap.ReplicaID]bool
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(unnamedFor):
		}
		unnamed := make(map[shardmap.ReplicaID]bool)
		for _, g := range s.o.Store.Groups() {
			rec, known := s.o.Maps.Map().Shard(g.Shard())
			if !known || !g.Blank() || holds(rec, s.o.Self.ID) {
				continue
			}
			if unnamed[g.Replica()] = true; !before[g.Replica()] {
				continue
			}
			if err := s.withdraw(ctx, rec, g); err != nil && ctx.Err() == nil {
				s.o.Logger.Warn("could not delete the replica of an abandoned move yet", "shard", rec.Shard, "error", err)
			}
		}
		before = unnamed
	}
}

// withdraw has the shard add a blank replica and remove it again, and then retires it. So the order
// to add it, should that still come, meets another epoch (F2).
func (s *Service) withdraw(ctx context.Context, rec shardmap.Record, blank *group.Group) error {
	ctx, cancel := context.WithTimeout(ctx, removedTimeout)
	defer cancel()
	self := &kvv1.Replica{Id: uint64(blank.Replica()), NodeId: string(s.o.Self.ID)}
	rec, _, err := s.o.Client.ChangeMembers(ctx, rec, &peerv1.ChangeMembersRequest{MemberEpoch: blank.Record().MemberEpoch, Learn: self})
	if added, _ := rec.On(s.o.Self.ID); err != nil || added.Role != shardmap.Learner { // the move has gone on after all
		return err
	}
	if rec, _, err = s.o.Client.ChangeMembers(ctx, rec, &peerv1.ChangeMembersRequest{MemberEpoch: rec.MemberEpoch, Remove: self.Id}); err != nil {
		return err
	}
	_, err = s.Place(ctx, rec, 0)
	return err
}

// replicasHere are those that run, the quarantined ones, and those whose removal was cut short.
// A blank one among them may be left over from a move that was given up: place knows.
func (s *Service) replicasHere() []raftstore.Quarantined {
	store := s.o.Store
	all := store.Quarantined()
	for _, g := range store.Groups() {
		all = append(all, raftstore.Quarantined{Shard: g.Shard(), Replica: g.Replica()})
	}
	for _, rec := range s.o.Maps.Map().Records() {
		if left, _, blank := store.Leftover(rec); left != 0 && !blank {
			all = append(all, raftstore.Quarantined{Shard: rec.Shard, Replica: left})
		}
	}
	return all
}

// HasAllVoters reports whether a shard has as many voters as it should.
func HasAllVoters(m *shardmap.Map, rec shardmap.Record) bool {
	voters := 0
	for _, r := range rec.Replicas {
		if r.Role == shardmap.Voter {
			voters++
		}
	}
	return voters >= m.ReplicationFactor()
}

// retireTakenIn retires replicas of shards that a neighbour has taken in, where the neighbour has no
// member on this node any more that would see to it. That the map lacks a shard is no reason (F3), but
// a later owner of its first slot is: a shard keeps that for as long as it is there. Another owner
// of the same arc epoch means that a recovery has abandoned the split that made the replica (RC6).
//
// While the owner lacks voters the replica is kept, unless a new replica needs some of its slots.
// It is then set aside, because nothing shows any more whether a recovery had given it up (RC7).
func (s *Service) retireTakenIn(ctx context.Context, needed shardmap.Arc) (failed error) {
	store, m := s.o.Store, s.o.Maps.Map()
	displacer := func(rec shardmap.Record) (shardmap.Record, bool) {
		owner, owned := m.Lookup(rec.Arc.From)
		return owner, owned && owner.ArcEpoch >= rec.ArcEpoch && !holds(owner, s.o.Self.ID)
	}
	isDisplaced := func(g *group.Group) bool {
		_, displaced := displacer(g.Record())
		return displaced
	}
	// Every split makes a replica that the map lacks for a moment, which is no reason to read them all from disk.
	if len(store.Quarantined()) == 0 && !slices.ContainsFunc(store.Groups(), isDisplaced) {
		return nil
	}
	unmapped, failed := recovery.Unmapped(ctx, store, m)
	for _, r := range unmapped {
		rec := r.Record
		owner, displaced := displacer(rec)
		if !displaced {
			continue
		}
		if HasAllVoters(s.o.Maps.Map(), owner) || rec.Arc.Overlaps(needed) {
			failed = errors.Join(failed, store.SetAside(ctx, rec, r.ID, recovery.ReasonDisplaced))
		}
	}
	return failed
}

// holds reports whether a record names a replica on a node.
func holds(rec shardmap.Record, node shardmap.NodeID) bool {
	_, found := rec.On(node)
	return found
}
