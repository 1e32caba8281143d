package catalog

import (
	"context"

	"github.com/ringfort/ringfort/node/control/registry"
	"github.com/ringfort/ringfort/raftstore/state/replica"
)

// Now returns the time of the system shard in microseconds, which one wrong clock cannot move (T1).
// It is a linearizable read, so only the leader can answer.
func (c Catalog) Now(ctx context.Context) (uint64, error) {
	done := make(chan error, 1)
	read := &replica.Read{
		Keys: [][]byte{registry.ClusterKey()}, WantTime: true, Deadline: Deadline(ctx),
		Done: func(_ []replica.Value, _ uint64, err error) { done <- err },
	}
	c.replica.Get(read)
	if err := <-done; err != nil { // the deadline bounds it
		return 0, err
	}
	return read.ShardTime, nil
}
