package role

import (
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/raftstore/group/applied"
	"github.com/ringfort/ringfort/raftstore/group/readindex"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// VoterSet is the voters of one configuration as one of its members sees them.
type VoterSet struct {
	Count  int     // in all
	Self   bool    // this replica is one of them
	Others []Voter // the rest
}

// Voter is a voting member of a shard.
type Voter struct {
	Node    shardmap.NodeID
	Replica shardmap.ReplicaID
}

// votersOf reads a configuration (R1): a leader that is no voter, since it has
// appended its own removal, still leads and must not count itself.
func votersOf(conf raft.Configuration, self raft.ServerID) (VoterSet, error) {
	var set VoterSet
	for _, srv := range conf.Servers {
		if srv.Suffrage != raft.Voter {
			continue
		}
		set.Count++
		if srv.ID == self {
			set.Self = true
			continue
		}
		node, replica, err := transport.ParseServerID(string(srv.ID))
		if err != nil {
			return VoterSet{}, err
		}
		set.Others = append(set.Others, Voter{node, replica})
	}
	return set, nil
}

// Voters is the voters of the latest configuration.
func (r *Role) Voters() (VoterSet, error) {
	conf := r.raft.GetConfiguration()
	if err := conf.Error(); err != nil { // it is resolved already
		return VoterSet{}, fmt.Errorf("shard %d: read configuration: %w", r.shard, err)
	}
	return votersOf(conf.Configuration(), r.self)
}

// Member is the part in a round of a group with these voters.
func (set VoterSet) Member(shard shardmap.ShardID, term uint64, readers readindex.Readers) readindex.Member {
	m := readindex.Member{Shard: shard, Term: term, Voters: set.Count, Self: set.Self, Readers: readers}
	m.Others = make([]readindex.Voter, 0, len(set.Others))
	for _, v := range set.Others {
		m.Others = append(m.Others, readindex.Voter{Node: v.Node, Replica: v.Replica})
	}
	return m
}

// HasQuorum reports whether a majority of the voters, this replica included, has
// answered the leader within an election timeout and has room for entries. Heartbeats
// have their own goroutines, so this is so as well when raft's main loop hangs. Without
// disk space on a majority nothing can be committed; the leader must stay, or there
// would be nobody to read from.
func (r *Role) HasQuorum(t *Leadership) bool {
	set, err := r.Voters()
	if err != nil {
		return false
	}
	answer := 0
	if set.Self {
		answer++
	}
	for _, v := range set.Others {
		p, known := r.trans.FollowerProgress(transport.ServerID(v.Node, v.Replica))
		if known && p.Term == t.Term && !p.Declines() && time.Since(p.LastContact) <= r.shared.Election.Timeout() {
			answer++
		}
	}
	return answer > set.Count/2
}

// QuorumCatchesUp reports whether a follower that the quorum needs has come closer to this leader's log
// since some time, or has a reason not to. Another leader would have to wait for it just the same.
func (r *Role) QuorumCatchesUp(since time.Time) (catchesUp bool) {
	r.trans.Followers(func(_ raft.ServerID, f transport.Progress) {
		catchesUp = catchesUp || f.Needed && (f.Moved.After(since) || f.Snapshot || f.Declines())
	})
	return catchesUp
}

// LowSpace reports whether a voter's node is short of disk space, by its latest answer.
func (r *Role) LowSpace(v Voter) bool {
	p, known := r.trans.FollowerProgress(transport.ServerID(v.Node, v.Replica))
	return known && (p.LowSpace || p.NoSpace)
}

// Votes reports whether a member, as applied here, is a voter.
func (r *Role) Votes(id raft.ServerID) bool {
	return slices.ContainsFunc(r.applied.Record().Replicas, func(m shardmap.Replica) bool {
		return m.Role == shardmap.Voter && transport.ServerID(m.Node, m.ID) == id
	})
}

// TellMembers tells the transport who the members are when that has changed: those that
// are applied here and those of raft's latest configuration, which may have a learner that
// a leader that still applies old entries would cut off otherwise. Only one goroutine
// may call it.
func (r *Role) TellMembers() {
	applied := r.applied.Current()
	if applied.Configuration == r.toldMembers.Load() {
		return
	}
	conf := r.raft.GetConfiguration()
	if conf.Error() != nil { // it is resolved already
		return
	}
	r.toldMembers.Store(applied.Configuration)
	members := make(map[raft.ServerID]bool)
	for _, servers := range [][]raft.Server{conf.Configuration().Servers, transport.ConfigurationOf(applied.Record).Servers} {
		for _, srv := range servers {
			members[srv.ID] = true
		}
	}
	r.trans.SetMembers(func(id raft.ServerID) bool { return members[id] })
}

// MembersApplied reports whether raft's latest configuration is the record's: there is no
// change of members in the log that is not applied.
func (r *Role) MembersApplied(rec shardmap.Record) bool {
	conf := r.raft.GetConfiguration()
	if conf.Error() != nil { // it is resolved already
		return false
	}
	latest, err := transport.ReplicasOf(conf.Configuration())
	return err == nil && len(latest) == len(rec.Replicas) &&
		!slices.ContainsFunc(latest, func(m shardmap.Replica) bool { return !slices.Contains(rec.Replicas, m) })
}

// HasLatestVoters reports whether an applied state has the voters of Raft's latest configuration.
func (r *Role) HasLatestVoters(applied *applied.State) bool {
	if r.raft.LastIndex() == applied.Index { // the log holds nothing that could differ
		return true
	}
	latest := r.raft.GetConfiguration()
	return latest.Error() == nil && sameVoters(latest.Configuration(), applied.Record.Replicas)
}

func sameVoters(conf raft.Configuration, members []shardmap.Replica) bool {
	voters := 0
	for _, m := range members {
		if m.Role == shardmap.Voter {
			voters++
		}
	}
	for _, server := range conf.Servers {
		if server.Suffrage != raft.Voter {
			continue
		}
		node, id, err := transport.ParseServerID(string(server.ID))
		if err != nil || !slices.Contains(members, shardmap.Replica{ID: id, Node: node, Role: shardmap.Voter}) {
			return false
		}
		voters--
	}
	return voters == 0
}
