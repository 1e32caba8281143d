package raftstore

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storage"
	"github.com/ringfort/ringfort/raftstore/storage/statedb"
	"github.com/ringfort/ringfort/shardmap"
)

// Create makes the local replicas of new shards and starts them. Every member's node
// calls it with the same records, once in a shard's life: it is for replicas that have
// never run anywhere. A shard that is here already with the same replica is left as it
// is, so a repeated Create is harmless; another replica of a slot that a local shard
// covers is refused (G1).
//
// Order (L2): records into the state database, flush, then one synced batch of
// log boundaries and first terms, then the groups. The first replica of each
// record campaigns at once, so a shard need not wait for an election timeout
// and leaders are spread as placement wanted them.
func (s *Store) Create(ctx context.Context, records []shardmap.Record) error {
	release, err := s.lifecycleTurn(ctx)
	if err != nil {
		return fmt.Errorf("raftstore: create: %w", err)
	}
	defer release()
	return s.createAll(ctx, records, storage.Initial)
}

// CreateBlank makes the local replica, by its id, of a shard that runs elsewhere, and starts
// it. Until the shard's leader has sent it a snapshot it serves nobody; it never campaigns
// before that, nor before it is a voter. It may be repeated.
//
// The replica is a learner, or one that a split has named, on a node that was not there when
// its own replica was split.
func (s *Store) CreateBlank(ctx context.Context, rec shardmap.Record, id shardmap.ReplicaID) error {
	release, err := s.lifecycleTurn(ctx)
	if err != nil {
		return fmt.Errorf("raftstore: create: %w", err)
	}
	defer release()
	rec = rec.Clone()
	at := slices.IndexFunc(rec.Replicas, func(r shardmap.Replica) bool { return r.Node == s.opts.Self })
	if at < 0 {
		at = len(rec.Replicas)
		rec.Replicas = append(rec.Replicas, shardmap.Replica{ID: id, Node: s.opts.Self, Role: shardmap.Learner})
	}
	member := &rec.Replicas[at]
	if member.ID != id || member.Role != shardmap.Learner && !s.NamedBySplit(rec, id) {
		// One that voted must not come back without its log and votes.
		return kverr.New(kverr.Conflict, "raftstore: shard %d has replica %d on this node as a %s; it cannot be created again", rec.Shard, member.ID, member.Role)
	}
	member.Role = shardmap.Learner // in its own eyes, so that it does not campaign
	return s.createAll(ctx, []shardmap.Record{rec}, storage.Blank)
}

// NamedBySplit reports whether this node's replica of a shard is known to be one of the first,
// which a split has named and nobody has made. Any other was made before a record named it, so if
// it is missing, its votes are lost: it must not come back.
func (s *Store) NamedBySplit(rec shardmap.Record, id shardmap.ReplicaID) bool {
	return rec.ArcEpoch > 1 && rec.MemberEpoch == 1 || slices.ContainsFunc(s.Groups(), func(g *group.Group) bool {
		child := g.Lineage().Child
		member, here := child.On(s.opts.Self)
		return here && child.Shard == rec.Shard && member.ID == id
	})
}

// Leftover is the replica of a shard whose CreateBlank or Retire was cut short here, 0 for
// none. The one that is blank may be created again, under its id; the others are to be
// retired again. One that is restarting looks the same: a caller whose record is older than
// the epoch stored here must leave it alone.
func (s *Store) Leftover(shard shardmap.Record) (id shardmap.ReplicaID, epoch uint64, blank bool) {
	if !s.engine.Acquire() { // the store has stopped
		return 0, 0, false
	}
	defer s.engine.Release()
	if _, runs := s.Group(shard.Shard); runs {
		return 0, 0, false
	}
	stored, found, err := state.ReadRecord(statedb.Read(s.engine.State()), shard.Arc.From)
	if err != nil || !found || stored.Shard != shard.Shard {
		return 0, 0, false
	}
	if id = s.engine.ResidentOf(stored); id == 0 { // its shard had removed it: any id that was retired names it
		for _, m := range s.engine.Log().Retired() {
			if m.Group == uint64(shard.Shard) {
				id = shardmap.ReplicaID(m.Replica)
			}
		}
	}
	applied, _, err := state.LoadApplied(statedb.Read(s.engine.State()), shard.Arc.From)
	return id, stored.MemberEpoch, err == nil && applied.Index == storage.BlankIndex && !s.RetiredOrQuarantined(shard.Shard, id)
}

// createAll makes replicas whose state begins at a position, and starts them.
func (s *Store) createAll(ctx context.Context, records []shardmap.Record, begins storage.Position) error {
	fresh, err := s.admitCreate(records)
	if err != nil || len(fresh) == 0 {
		return err
	}
	if begins != storage.Blank {
		if err := s.engine.IndexNewShards(ctx, fresh); err != nil {
			return err
		}
	}
	if err := s.engine.WriteInitialState(fresh, begins); err != nil {
		return err
	}
	for _, rec := range fresh {
		// Nobody repeats the call of an abandoned move, and a blank replica is cleaned up only if it runs.
		if err := ctx.Err(); err != nil && begins != storage.Blank {
			return err // the rest starts at the next boot or a repeated Create
		}
		member, _ := rec.On(s.opts.Self) // admitted
		g, err := s.open(rec, member.ID)
		if err != nil {
			return err
		}
		if err := s.register(g); err != nil {
			return errors.Join(err, g.Stop())
		}
		if begins == storage.Initial && rec.Replicas[0].Node == s.opts.Self {
			g.Campaign(begins.Term)
		}
	}
	return nil
}

// admitCreate drops the shards that are here already and refuses overlaps. What is on the
// disk counts, whether it runs or not: a quarantined replica, what is left of a removal, or
// a shard that a split has made this moment. A record inside another's arc would not be
// found at the next start.
func (s *Store) admitCreate(records []shardmap.Record) ([]shardmap.Record, error) {
	stored, err := s.engine.ReadDescriptors()
	if err != nil {
		return nil, err
	}
	var fresh []shardmap.Record
	for _, rec := range records {
		member, ok := rec.On(s.opts.Self)
		if !ok {
			return nil, kverr.New(kverr.Invalid, "raftstore: shard %d has no replica assigned to this node", rec.Shard)
		}
		if err := s.refuseRetiredOrQuarantined(rec.Shard, member.ID); err != nil {
			return nil, err
		}
		if g, ok := s.Group(rec.Shard); ok {
			if g.Replica() != member.ID {
				return nil, kverr.New(kverr.Conflict, "raftstore: shard %d: this node already has replica %d; cannot create replica %d",
					rec.Shard, g.Replica(), member.ID)
			}
			continue
		}
		if owner := s.engine.Log().Info(uint64(rec.Shard)).Replica; owner != 0 && owner != uint64(member.ID) {
			return nil, kverr.New(kverr.Conflict, "raftstore: shard %d: this node has the log of replica %d, which must be retired before replica %d is created",
				rec.Shard, owner, member.ID)
		}
		for _, other := range stored.Records {
			if other.Shard != rec.Shard && other.Arc.Overlaps(rec.Arc) {
				return nil, kverr.New(kverr.Conflict, "raftstore: shard %d already covers %s; cannot create shard %d %s on this node",
					other.Shard, other.Arc, rec.Shard, rec.Arc)
			}
		}
		fresh = append(fresh, rec)
	}
	return fresh, nil
}
