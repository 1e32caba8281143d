package scans

import (
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/group/applied"
	"github.com/ringfort/ringfort/raftstore/group/readindex"
	"github.com/ringfort/ringfort/raftstore/storage"
	"github.com/ringfort/ringfort/shardmap"
)

// Options configure a Service. All are required.
type Options struct {
	Self  shardmap.NodeID
	Clock clock.Clock
	Polls *readindex.Polls
	Views *applied.Views
	// Groups lists the running replicas, and Group finds one.
	Groups func() []*group.Group
	Group  func(shardmap.ShardID) (*group.Group, bool)
}

// Service opens the views of a node. It is safe for concurrent use.
type Service struct {
	engine *storage.Engine
	opts   Options
}

// New returns the service of a node.
func New(engine *storage.Engine, o Options) *Service {
	return &Service{engine: engine, opts: o}
}
