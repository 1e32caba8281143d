package raftstore

import (
	"context"
	"encoding/binary"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/internal/feature"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// Position says how much a replica has of its shard's log.
type Position struct {
	Record                    shardmap.Record // as applied here
	Replica                   shardmap.ReplicaID
	Term                      uint64 // that raft is in
	LastTerm, LastIndex       uint64 // of the last entry
	Applied                   uint64
	Blank, Leads, KnowsLeader bool
}

// Position is where the replica is now.
func (g *Group) Position() (Position, error) {
	if !g.store.lateReads.TryRLock() {
		return Position{}, errStoreStopped
	}
	defer g.store.lateReads.RUnlock()
	now := g.applied.Load()
	_, led := g.Leader()
	p := Position{
		Record: now.record, Replica: g.replica, Applied: now.index, Term: g.raft.CurrentTerm(),
		Blank: g.Blank(), Leads: g.Leads(), KnowsLeader: led,
	}
	var last raft.Log
	var err error
	if p.LastIndex, err = g.log.LastIndex(); err == nil {
		err = g.log.GetLog(p.LastIndex, &last)
	}
	p.LastTerm = last.Term
	return p, err
}

// Recovery makes one replica of a shard that has lost its majority the only voter.
type Recovery struct {
	// MemberEpoch and Term are above what any replica may know, those that are lost too.
	MemberEpoch, Term uint64
}

// Recover makes the local replica its shard's only voter, and returns the record once it
// serves. What it does not have in its log is lost for good. It does nothing where the
// record has the epoch already.
//
// The replica stops, gets one more entry at the end of its log, in the new term, which has
// the new configuration, and starts again. Raft goes by the latest configuration in its
// log, committed or not: the replica elects itself, and commits all that it has in the
// usual way. A state.Discard precedes that entry, so that nobody continues from the lost writes.
//
// The caller knows that the others are lost, and that nobody else recovers the shard.
func (s *Store) Recover(ctx context.Context, shard shardmap.ShardID, replica shardmap.ReplicaID, r Recovery) (shardmap.Record, error) {
	g, here := s.Group(shard)
	if !here || g.replica != replica || g.Blank() {
		return shardmap.Record{}, kverr.New(kverr.Conflict, "shard %d: replica %d is not running on this node or has no data", shard, replica)
	}
	if rec := g.Record(); rec.MemberEpoch < r.MemberEpoch {
		if _, led := g.Leader(); led {
			return rec, kverr.New(kverr.Conflict, "shard %d still has a leader", shard)
		}
		contact := g.raft.LastContact()
		if err := outwaitLeases(ctx, shard); err != nil {
			return rec, err
		}
		if _, led := g.Leader(); led || !g.raft.LastContact().Equal(contact) {
			return rec, kverr.New(kverr.Conflict, "shard %d has heard from a leader again, so it was not recovered: check kvctl cluster status", shard)
		}
		now := s.latestTime()
		err := s.restartAfter(g, "the shard is being recovered from this replica", func() error { return g.appendRecovery(r, now) })
		if err != nil {
			return rec, err
		}
	}
	return s.awaitRecovered(ctx, shard, r)
}

// appendRecovery runs while the replica does not. The term goes first: no entry may be of a
// later one than raft has seen. The lost replicas have stopped by the shard time now.
func (g *Group) appendRecovery(r Recovery, now uint64) error {
	last, err := g.log.LastIndex()
	if err != nil {
		return err
	}
	if err := g.log.SetUint64([]byte("CurrentTerm"), r.Term); err != nil {
		return err
	}
	only := raft.Configuration{Servers: []raft.Server{{ID: g.self, Address: raft.ServerAddress(g.self), Suffrage: raft.Voter}}}
	var entries []*raft.Log // stored atomically
	switch {
	case g.shard == shardmap.SystemShard: // it has no watches, and the controller advances its versions
	case feature.DiscardedHistory.EnabledAt(g.store.Level()):
		last++
		entries = append(entries, &raft.Log{Index: last, Term: r.Term, Type: raft.LogCommand, Data: state.Discard{ShardTime: now}.AppendTo(nil)})
	default:
		g.store.opts.Logger.Warn("at this cluster version, watches, caches and backup follow do not notice a recovery: see docs/operate/repair.md", "shard", g.shard)
	}
	return g.log.StoreLogs(append(entries, &raft.Log{
		Index: last + 1, Term: r.Term, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(only),
		Extensions: binary.BigEndian.AppendUint64(nil, r.MemberEpoch),
	}))
}

// recoveredEpoch is the member epoch that a configuration entry of a recovery brings, 0 for
// every other.
func recoveredEpoch(l *raft.Log) uint64 {
	if len(l.Extensions) != 8 {
		return 0
	}
	return binary.BigEndian.Uint64(l.Extensions)
}

func (s *Store) awaitRecovered(ctx context.Context, shard shardmap.ShardID, r Recovery) (shardmap.Record, error) {
	for {
		g, here := s.Group(shard) // another one, after the restart
		if here && g.Status().Ready && g.Record().MemberEpoch >= r.MemberEpoch {
			return g.Record(), nil
		}
		select {
		case <-ctx.Done():
			return shardmap.Record{}, kverr.New(kverr.OutcomeUnknown, "shard %d: the recovered replica is not serving yet: %w", shard, ctx.Err())
		case <-s.stopping:
			return shardmap.Record{}, kverr.New(kverr.Closed, "raftstore: the store is stopped")
		case <-time.After(changePoll):
		}
	}
}
