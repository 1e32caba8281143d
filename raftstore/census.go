package raftstore

import (
	"github.com/ringfort/ringfort/raftstore/views/census"
	"github.com/ringfort/ringfort/shardmap"
)

// NewCensus returns a census of the etcd namespaces that the store leads. The caller runs it.
func (s *Store) NewCensus() *census.Census {
	return &census.Census{Leaders: s.countedReplicas, Logger: s.opts.Logger}
}

func (s *Store) countedReplicas() (leaders []census.Replica) {
	for _, g := range s.Groups() {
		if g.Shard() != shardmap.SystemShard && g.Leads() {
			leaders = append(leaders, census.Replica{Notes: g.CensusNotes(), Applied: g.Applied().Current().Index, Read: viewReader{g}.read})
		}
	}
	return leaders
}
