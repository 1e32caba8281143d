package raftstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/failpoint"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/group/readindex"
	"github.com/ringfort/ringfort/raftstore/logstore"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/statedb"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// Every group begins with the same synthetic snapshot, so that a blank joiner can never
// replay from entry 1: it always lacks what came before initialIndex.
const (
	initialIndex = 10
	initialTerm  = 5
)

// A blank replica, which joins a shard that runs elsewhere, begins below that: no leader
// has the next entry, so each sends it a snapshot.
const (
	blankIndex = 2
	blankTerm  = 1
)

// position is an entry of a log.
type position struct{ Index, Term uint64 }

var (
	initial = position{initialIndex, initialTerm}
	blank   = position{blankIndex, blankTerm}
)

// log is that of a replica whose state begins at the position.
func (p position) log(shard shardmap.ShardID, replica shardmap.ReplicaID) logstore.InitialLog {
	return logstore.InitialLog{Group: uint64(shard), Replica: uint64(replica), Index: p.Index, Term: p.Term}
}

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
	return s.createAll(ctx, records, initial)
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
	return s.createAll(ctx, []shardmap.Record{rec}, blank)
}

// NamedBySplit reports whether this node's replica of a shard is known to be one of the first,
// which a split has named and nobody has made. Any other was made before a record named it, so if
// it is missing, its votes are lost: it must not come back.
func (s *Store) NamedBySplit(rec shardmap.Record, id shardmap.ReplicaID) bool {
	return rec.ArcEpoch > 1 && rec.MemberEpoch == 1 || slices.ContainsFunc(s.Groups(), func(g *Group) bool {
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
	if !s.lateReads.TryRLock() { // the store has stopped
		return 0, 0, false
	}
	defer s.lateReads.RUnlock()
	if _, runs := s.Group(shard.Shard); runs {
		return 0, 0, false
	}
	stored, found, err := state.ReadRecord(statedb.Read(s.state), shard.Arc.From)
	if err != nil || !found || stored.Shard != shard.Shard {
		return 0, 0, false
	}
	if id = s.residentOf(stored); id == 0 { // its shard had removed it: any id that was retired names it
		for _, m := range s.log.Retired() {
			if m.Group == uint64(shard.Shard) {
				id = shardmap.ReplicaID(m.Replica)
			}
		}
	}
	applied, _, err := state.LoadApplied(statedb.Read(s.state), shard.Arc.From)
	return id, stored.MemberEpoch, err == nil && applied.Index == blankIndex && !s.RetiredOrQuarantined(shard.Shard, id)
}

// createAll makes replicas whose state begins at a position, and starts them.
func (s *Store) createAll(ctx context.Context, records []shardmap.Record, begins position) error {
	fresh, err := s.admitCreate(records)
	if err != nil || len(fresh) == 0 {
		return err
	}
	if begins != blank {
		if err := s.indexNewShards(ctx, fresh); err != nil {
			return err
		}
	}
	if err := s.writeInitialState(fresh, begins); err != nil {
		return err
	}
	for _, rec := range fresh {
		// Nobody repeats the call of an abandoned move, and a blank replica is cleaned up only if it runs.
		if err := ctx.Err(); err != nil && begins != blank {
			return err // the rest starts at the next boot or a repeated Create
		}
		member, _ := rec.On(s.opts.Self) // admitted
		g, err := s.open(rec, member.ID)
		if err != nil {
			return err
		}
		if err := s.register(g); err != nil {
			return errors.Join(err, g.stop())
		}
		if begins == initial && rec.Replicas[0].Node == s.opts.Self {
			g.workers.Go(func() { g.campaignOnceCreated(begins.Term) })
		}
	}
	return nil
}

// admitCreate drops the shards that are here already and refuses overlaps. What is on the
// disk counts, whether it runs or not: a quarantined replica, what is left of a removal, or
// a shard that a split has made this moment. A record inside another's arc would not be
// found at the next start.
func (s *Store) admitCreate(records []shardmap.Record) ([]shardmap.Record, error) {
	stored, err := s.storedRecords()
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
			if g.replica != member.ID {
				return nil, kverr.New(kverr.Conflict, "raftstore: shard %d: this node already has replica %d; cannot create replica %d",
					rec.Shard, g.replica, member.ID)
			}
			continue
		}
		if owner := s.log.Info(uint64(rec.Shard)).Replica; owner != 0 && owner != uint64(member.ID) {
			return nil, kverr.New(kverr.Conflict, "raftstore: shard %d: this node has the log of replica %d, which must be retired before replica %d is created",
				rec.Shard, owner, member.ID)
		}
		for _, other := range stored.records {
			if other.Shard != rec.Shard && other.Arc.Overlaps(rec.Arc) {
				return nil, kverr.New(kverr.Conflict, "raftstore: shard %d already covers %s; cannot create shard %d %s on this node",
					other.Shard, other.Arc, rec.Shard, rec.Arc)
			}
		}
		fresh = append(fresh, rec)
	}
	return fresh, nil
}

func (s *Store) writeInitialState(records []shardmap.Record, begins position) error {
	batch := s.state.NewBatch()
	created := make([]logstore.InitialLog, 0, len(records))
	for _, rec := range records {
		member, _ := rec.On(s.opts.Self) // admitted
		if applied, found, err := state.LoadApplied(statedb.Read(s.state), rec.Arc.From); err != nil || found {
			if err == nil && applied.Index == begins.Index && s.createdAs(rec, member.ID) {
				created = append(created, begins.log(rec.Shard, member.ID)) // an earlier Create got this far
				continue
			}
			return errors.Join(kverr.New(kverr.Conflict, "raftstore: shard %d already has state on this node", rec.Shard), err, batch.Close())
		}
		conf := raft.EncodeConfiguration(configurationOf(rec))
		if err := state.Create(batch, rec, begins.Index, begins.Term, conf); err != nil {
			return errors.Join(fmt.Errorf("raftstore: shard %d: create: %w", rec.Shard, err), batch.Close())
		}
		created = append(created, begins.log(rec.Shard, member.ID))
	}
	if err := errors.Join(batch.Commit(), batch.Close()); err != nil {
		return fmt.Errorf("raftstore: write records: %w", err)
	}
	return s.beginLogs(created)
}

// beginLogs has new replicas' logs begin, once their records are durable.
func (s *Store) beginLogs(created []logstore.InitialLog) error {
	s.opts.Failpoints.Hit(failpoint.CreateWritten)
	// Before the flush the records are nowhere but in memory, and a log whose
	// record was lost could not be replayed.
	if err := s.flush(); err != nil {
		return fmt.Errorf("raftstore: flush records: %w", err)
	}
	s.opts.Failpoints.Hit(failpoint.CreateFlushed)
	if err := s.log.CreateLogs(created); err != nil {
		return fmt.Errorf("raftstore: write log boundaries: %w", err)
	}
	s.opts.Failpoints.Hit(failpoint.CreateLogged)
	return nil
}

// createdAs reports whether the record stored where this one would be is of the same
// replica: what is left of another's creation must not become this one's.
func (s *Store) createdAs(rec shardmap.Record, replica shardmap.ReplicaID) bool {
	stored, found, err := state.ReadRecord(statedb.Read(s.state), rec.Arc.From)
	if err != nil || !found || stored.Shard != rec.Shard {
		return false
	}
	member, ok := stored.On(s.opts.Self)
	return ok && member.ID == replica
}

const (
	// campaignPoll is how soon the others are asked again at first: a split's new shard has
	// callers that wait. Each pause is twice as long, up to campaignPause.
	campaignPoll  = time.Millisecond
	campaignPause = 16 * time.Millisecond
	campaignTries = 64
)

// campaignOnceCreated campaigns as soon as a majority of the new shard's replicas run,
// or leaves it to the election timeout after about a second.
func (g *Group) campaignOnceCreated(term uint64) {
	rec, pause := g.Record(), campaignPoll
	for range campaignTries {
		if g.raft.CurrentTerm() != term {
			return // somebody campaigned already
		}
		if g.majorityCreated(rec, term) {
			g.trans.Campaign()
			return
		}
		select {
		case <-g.closing:
			return
		case <-time.After(pause):
			pause = min(2*pause, campaignPause)
		}
	}
}

// majorityCreated asks the other voters whether they are at the term of their creation.
func (g *Group) majorityCreated(rec shardmap.Record, term uint64) bool {
	voters, others := 0, 0
	answers := make(chan bool, len(rec.Replicas))
	for _, m := range rec.Replicas {
		if m.Role != shardmap.Voter {
			continue
		}
		voters++
		if m.ID == g.replica {
			continue
		}
		others++
		q := []*peerv1.TermQuestion{{Group: uint64(g.shard), Replica: uint64(m.ID), Term: term}}
		g.store.opts.Network.Confirm(m.Node, q, readindex.Timeout, func(c transport.Confirmation, err error) {
			answers <- err == nil && len(c.Same) == 1 && c.Same[0]
		})
	}
	created := 1
	for range others {
		select {
		case ok := <-answers:
			if ok {
				created++
			}
		case <-g.closing:
			return false
		}
		if created > voters/2 {
			return true
		}
	}
	return created > voters/2
}
