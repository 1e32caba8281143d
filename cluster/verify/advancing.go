package verify

import (
	"context"
	"sync"
	"time"
)

// RunWhileAdvancing is like [Run], but also ends when no new range has been started or hashed for
// the time limit. No fixed limit would suit both a small cluster with a dead node and one with terabytes.
func RunWhileAdvancing(ctx context.Context, c Cluster, limit time.Duration, done func(Result)) (*Report, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stalled := time.AfterFunc(limit, cancel)
	defer stalled.Stop()
	return Run(ctx, &advancing{Cluster: c, reached: make(map[stage]uint32), advanced: func() { stalled.Reset(limit) }}, done)
}

// advancing reports each range that lies beyond those that its shard has tried before.
type advancing struct {
	Cluster
	advanced func()

	mu      sync.Mutex
	reached map[stage]uint32 // the highest first slot
}

// stage is the start of a shard's range or, with a node, its end there. A node hashes the ranges of
// several shards in turn, so all of them may take long to end everywhere.
type stage struct {
	shard    uint64
	hashedOn string
}

func (c *advancing) reach(s stage, from uint32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if reached, tried := c.reached[s]; !tried || from > reached {
		c.reached[s] = from
		c.advanced()
	}
}

func (c *advancing) Watch(ctx context.Context, shard Shard, from uint32, r Replica, id [16]byte) (Watch, error) {
	c.reach(stage{shard: shard.ID}, from)
	w, err := c.Cluster.Watch(ctx, shard, from, r, id)
	return advancingWatch{w, func() { c.reach(stage{shard.ID, r.NodeID}, from) }}, err
}

type advancingWatch struct {
	Watch
	hashed func()
}

func (w advancingWatch) Hashed() (Taken, error) {
	taken, err := w.Watch.Hashed()
	if err == nil {
		w.hashed()
	}
	return taken, err
}
