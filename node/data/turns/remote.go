package turns

import (
	"context"
	"time"

	"google.golang.org/grpc"

	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/node/data/leadersearch"
	"github.com/ringfort/ringfort/shardmap"
)

// This file has both ends of the call with which a node takes a turn in the queue of another.

// AwaitRemote starts a call to the keeper of a queue, and returns when that has granted the turn. It fails
// as soon as the keeper turns silent. The turn lasts until end is called or ctx ends.
func AwaitRemote[Response any](ctx context.Context, leaders *leadersearch.Tracker, keeper shardmap.NodeID,
	call func(context.Context) (grpc.ServerStreamingClient[Response], error),
) (end func(), err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer leaders.Watch(leadersearch.Target{Node: keeper}, cancel)()
	stream, err := call(ctx)
	if err == nil {
		_, err = stream.Recv()
	}
	if err != nil {
		cancel()
		return nil, wire.ErrorFromStatus(err, wire.Unsent)
	}
	return cancel, nil
}

// NoLimit lets a turn last until its call ends.
const NoLimit time.Duration = 0

// Serve takes a turn for another node, and then calls grant to respond to it. The turn ends with ctx, or
// when it has lasted for limit.
func (q *Queue[R]) Serve(ctx context.Context, r R, limit time.Duration, grant func() error) error {
	end, err := q.Await(ctx, r)
	if err != nil {
		return err
	}
	defer end()
	if err := grant(); err != nil {
		return err
	}
	if limit != NoLimit {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, limit)
		defer cancel()
	}
	<-ctx.Done()
	return nil
}
