package kvserver

import (
	"github.com/ringfort/ringfort/node/data/leadersearch"
	"github.com/ringfort/ringfort/shardmap"
)

func (s *Server) newTracker() *leadersearch.Tracker {
	return leadersearch.NewTracker(leadersearch.Options{
		Ask: s.opts.AskLeaders, ElectionTimeout: s.opts.ElectionTimeout, Learned: s.audience.publishLeader,
		ImpairedLink: s.opts.ImpairedLink, CutOff: s.opts.CutOff,
		Local: func(shard shardmap.ShardID) (shardmap.LeaderHint, bool) {
			g, here := s.opts.Shards.Group(shard)
			if here {
				if hint, known := g.Leader(); known {
					return hint, true
				}
			}
			return shardmap.LeaderHint{}, here
		},
		Replicas: func(shard shardmap.ShardID) []shardmap.Replica {
			record, _ := s.recordOf(shard)
			return record.Replicas
		},
	})
}

// Leaders returns the tracker through which this node calls the leaders of shards.
func (s *Server) Leaders() *leadersearch.Tracker { return s.leaders }

// Leader returns the newest hint for a shard. Its Node is empty if there is none.
func (s *Server) Leader(shard shardmap.ShardID) shardmap.LeaderHint { return s.leaders.Leader(shard) }

// PushLeader takes in a hint, and sends a new one to the streams that want it. It does not block.
func (s *Server) PushLeader(h shardmap.LeaderHint) { s.leaders.Learn(h) }
