package raftstore

import (
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// voterSet is the voters of one configuration as one of its members sees them.
type voterSet struct {
	voters int     // in all
	self   bool    // this replica is one of them
	others []voter // the rest
}

type voter struct {
	node    shardmap.NodeID
	replica shardmap.ReplicaID
}

// votersOf reads a configuration (R1): a leader that is no voter, since it has
// appended its own removal, still leads and must not count itself.
func votersOf(conf raft.Configuration, self raft.ServerID) (voterSet, error) {
	var set voterSet
	for _, srv := range conf.Servers {
		if srv.Suffrage != raft.Voter {
			continue
		}
		set.voters++
		if srv.ID == self {
			set.self = true
			continue
		}
		node, replica, err := transport.ParseServerID(string(srv.ID))
		if err != nil {
			return voterSet{}, err
		}
		set.others = append(set.others, voter{node, replica})
	}
	return set, nil
}

// voterSet is the voters of the latest configuration.
func (g *Group) voterSet() (voterSet, error) {
	conf := g.raft.GetConfiguration()
	if err := conf.Error(); err != nil { // it is resolved already
		return voterSet{}, fmt.Errorf("shard %d: read configuration: %w", g.shard, err)
	}
	return votersOf(conf.Configuration(), g.self)
}

// hasQuorum reports whether a majority of the voters, this replica included, has
// answered the leader within an election timeout and has room for entries. Heartbeats
// have their own goroutines, so this is so as well when raft's main loop hangs. Without
// disk space on a majority nothing can be committed; the leader must stay, or there
// would be nobody to read from.
func (g *Group) hasQuorum(t *leadership) bool {
	set, err := g.voterSet()
	if err != nil {
		return false
	}
	answer := 0
	if set.self {
		answer++
	}
	for _, v := range set.others {
		p, known := g.trans.FollowerProgress(transport.ServerID(v.node, v.replica))
		if known && p.Term == t.term && !p.Declines() && time.Since(p.LastContact) <= g.store.election.Timeout() {
			answer++
		}
	}
	return answer > set.voters/2
}

// lowSpace reports whether a voter's node is short of disk space, by its latest answer.
func (g *Group) lowSpace(v voter) bool {
	p, known := g.trans.FollowerProgress(transport.ServerID(v.node, v.replica))
	return known && (p.LowSpace || p.NoSpace)
}

// votes reports whether a member, as applied here, is a voter.
func (g *Group) votes(id raft.ServerID) bool {
	return slices.ContainsFunc(g.Record().Replicas, func(r shardmap.Replica) bool {
		return r.Role == shardmap.Voter && transport.ServerID(r.Node, r.ID) == id
	})
}

// tellMembers tells the transport who the members are when that has changed: those that
// are applied here and those of raft's latest configuration, which may have a learner that
// a leader that still applies old entries would cut off otherwise. Only the watch goroutine
// calls it.
func (g *Group) tellMembers() {
	applied := g.applied.Load()
	if applied.configuration == g.toldMembers.Load() {
		return
	}
	conf := g.raft.GetConfiguration()
	if conf.Error() != nil { // it is resolved already
		return
	}
	g.toldMembers.Store(applied.configuration)
	members := make(map[raft.ServerID]bool)
	for _, servers := range [][]raft.Server{conf.Configuration().Servers, configurationOf(applied.record).Servers} {
		for _, srv := range servers {
			members[srv.ID] = true
		}
	}
	g.trans.SetMembers(func(id raft.ServerID) bool { return members[id] })
}

// replicasOf is a configuration as a record has it; configurationOf is the reverse.
func replicasOf(conf raft.Configuration) ([]shardmap.Replica, error) {
	members := make([]shardmap.Replica, 0, len(conf.Servers))
	for _, srv := range conf.Servers {
		node, id, err := transport.ParseServerID(string(srv.ID))
		if err != nil {
			return nil, err
		}
		role := shardmap.Learner
		if srv.Suffrage == raft.Voter {
			role = shardmap.Voter
		}
		members = append(members, shardmap.Replica{ID: id, Node: node, Role: role})
	}
	return members, nil
}

func configurationOf(rec shardmap.Record) raft.Configuration {
	var conf raft.Configuration
	for _, m := range rec.Replicas {
		id := transport.ServerID(m.Node, m.ID)
		suffrage := raft.Voter
		if m.Role == shardmap.Learner {
			suffrage = raft.Nonvoter
		}
		conf.Servers = append(conf.Servers, raft.Server{ID: id, Address: raft.ServerAddress(id), Suffrage: suffrage})
	}
	return conf
}
