package group

import (
	"encoding/binary"

	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storage"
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
	if !g.engine.Acquire() {
		return Position{}, storage.ErrStopped
	}
	defer g.engine.Release()
	now := g.applied.Current()
	_, led := g.Leader()
	p := Position{
		Record: now.Record, Replica: g.replica, Applied: now.Index, Term: g.role.Raft().CurrentTerm(),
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

// AppendRecovery runs while the replica does not. The term goes first: no entry may be of a
// later one than raft has seen. The lost replicas have stopped by the shard time now.
func (g *Group) AppendRecovery(r Recovery, now uint64) error {
	last, err := g.log.LastIndex()
	if err != nil {
		return err
	}
	if err := g.log.SetUint64([]byte("CurrentTerm"), r.Term); err != nil {
		return err
	}
	only := raft.Configuration{Servers: []raft.Server{{ID: g.role.ServerID(), Address: raft.ServerAddress(g.role.ServerID()), Suffrage: raft.Voter}}}
	var entries []*raft.Log              // stored atomically
	if g.shard != shardmap.SystemShard { // that one has no watches, and the controller advances its versions
		last++
		entries = append(entries, &raft.Log{Index: last, Term: r.Term, Type: raft.LogCommand, Data: state.Discard{ShardTime: now}.AppendTo(nil)})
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
