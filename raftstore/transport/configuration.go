package transport

import (
	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/shardmap"
)

// ReplicasOf is a configuration as a record has it; ConfigurationOf is the reverse.
func ReplicasOf(conf raft.Configuration) ([]shardmap.Replica, error) {
	members := make([]shardmap.Replica, 0, len(conf.Servers))
	for _, srv := range conf.Servers {
		node, id, err := ParseServerID(string(srv.ID))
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

// ConfigurationOf returns the members of a shard descriptor as a Raft configuration.
func ConfigurationOf(rec shardmap.Record) raft.Configuration {
	var conf raft.Configuration
	for _, m := range rec.Replicas {
		id := ServerID(m.Node, m.ID)
		suffrage := raft.Voter
		if m.Role == shardmap.Learner {
			suffrage = raft.Nonvoter
		}
		conf.Servers = append(conf.Servers, raft.Server{ID: id, Address: raft.ServerAddress(id), Suffrage: suffrage})
	}
	return conf
}
