package reads

import (
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/raftstore/group/logging"
	"github.com/ringfort/ringfort/raftstore/group/readindex"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/storage"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// Shared has what the readers of a node have in common: the ReadIndex rounds, the requests to other
// leaders and the workers. Set all exported fields, and then call Start.
type Shared struct {
	Self    shardmap.NodeID
	Engine  *storage.Engine
	Clock   clock.Clock
	Logger  *slog.Logger
	Lines   *logging.Limiter
	Network *transport.Network
	// Find returns the reader of a running replica, for the questions of peers.
	Find func(shardmap.ShardID) (*Reader, bool)

	rounds      *readindex.Rounds
	polls       *readindex.Polls
	indexClient *readIndexClient
	workers     *readPool
	slowWorkers *readPool // for expensive reads of collections
	counters    struct {
		reads [replica.ByReplica + 1]atomic.Uint64 // keys

		readsConfirmed, readsLeased, overloaded, indexRequests, indexFailures atomic.Uint64
	}
}

// Start starts the rounds and the workers.
func (s *Shared) Start(workers int) {
	s.rounds = readindex.New(s.Network.Confirm, s.Clock)
	s.polls = readindex.NewPolls(s.Self, s.Network.Poll, s.Clock)
	s.workers = newReadPool(workers)
	s.slowWorkers = newReadPool(max(workers/expensiveReadShare, 1))
	s.indexClient = &readIndexClient{shared: s}
	s.indexClient.mu.nodes = make(map[shardmap.NodeID]*nodeRequests)
}

// Sweep sends the requests to leaders that have waited too long for earlier ones.
func (s *Shared) Sweep(now time.Time) { s.indexClient.sweep(now) }

// ForgetNodes drops what is kept about the nodes that are gone.
func (s *Shared) ForgetNodes(gone func(shardmap.NodeID) bool) {
	s.rounds.ForgetNodes(gone)
	s.polls.ForgetNodes(gone)
	s.indexClient.forget(gone)
}

// Close stops the rounds and the workers. All readers must be closed.
func (s *Shared) Close() {
	s.rounds.Close()
	s.polls.Close()
	s.workers.close()
	s.slowWorkers.close()
}

// Stats are the running totals of a node.
type Stats struct {
	Rounds     uint64
	Confirmed  uint64 // reads that the rounds released
	Leased     uint64 // keys read under a leader lease
	Overloaded uint64 // keys refused for a full backlog

	ByLeader, ByFollower, ByReplica uint64 // keys read; see replica.ServedBy
	IndexRequests, IndexFailures    uint64 // messages to other leaders, and those without an answer
}

// Stats returns the current totals.
func (s *Shared) Stats() Stats {
	c := &s.counters
	return Stats{
		Rounds: s.rounds.Begun(), Confirmed: c.readsConfirmed.Load(), Leased: c.readsLeased.Load(), Overloaded: c.overloaded.Load(),
		ByLeader: c.reads[replica.ByLeader].Load(), ByFollower: c.reads[replica.ByFollower].Load(), ByReplica: c.reads[replica.ByReplica].Load(),
		IndexRequests: c.indexRequests.Load(), IndexFailures: c.indexFailures.Load(),
	}
}

// Keys returns the number of all keys read.
func (s Stats) Keys() uint64 { return s.ByLeader + s.ByFollower + s.ByReplica }
