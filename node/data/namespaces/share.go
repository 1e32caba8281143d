package namespaces

import (
	"context"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/data/executor"
)

// shareBytes bounds the additions that one namespace has in flight from this node (NS3). A shard takes
// writes in the order of their arrival, so a flood must wait here, where it delays no neighbor.
const shareBytes = 1 << 20

// awaitShare waits for room for a command, in the order of arrival. One that exceeds the share runs alone.
func (n Namespace) awaitShare(ctx context.Context, size int) (release func(), err error) {
	share := n.local().share
	weight := int64(min(size, shareBytes))
	if !share.TryAcquire(weight) {
		ctx, cancel := context.WithTimeout(ctx, executor.Timeout)
		defer cancel()
		if share.Acquire(ctx, weight) != nil {
			return nil, kverr.New(kverr.Deadline, "the write was not applied, because it waited too long for earlier ones in namespace %s", n.name)
		}
	}
	return func() { share.Release(weight) }, nil
}
