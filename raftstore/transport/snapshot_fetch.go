package transport

import (
	"context"
	"fmt"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/shardmap"
)

// source is the node that sends the files of the offer.
func (in *incoming) source() shardmap.NodeID {
	if source := in.offer.GetSource(); source != "" {
		return shardmap.NodeID(source)
	}
	return in.node
}

// fetch passes on the steps that the source sends after the first files, until ctx ends.
func (in *incoming) fetch(ctx context.Context, files uint64) {
	stream, err := in.askToFetch(ctx, files)
	for {
		var m *peerv1.SnapshotChunk
		if err == nil {
			m, err = stream.Recv()
		}
		if err != nil {
			err = in.sourceFailed(wire.ErrorFromStatus(err, wire.Unsent))
		}
		select {
		case in.fetched <- step{m, err}:
		case <-ctx.Done():
			return
		}
		if err != nil {
			return
		}
	}
}

func (in *incoming) askToFetch(ctx context.Context, files uint64) (peerv1.Snapshots_FetchViewClient, error) {
	hello, err := in.net.hello(in.source(), peerv1.Lane_LANE_BULK)
	if err != nil {
		return nil, err
	}
	conn, err := in.net.opts.Dial(ctx, in.source())
	if err != nil {
		return nil, err
	}
	return peerv1.NewSnapshotsClient(conn).FetchView(ctx, &peerv1.ViewRequest{
		Hello: hello, Group: in.group.id, Receiver: string(in.group.self), View: in.offer.GetView(), Files: files,
	})
}

// sourceFailed hides the kind of the cause, which says nothing about this node.
func (in *incoming) sourceFailed(cause error) error {
	return fmt.Errorf("%w: node %s: %v", errSourceFailed, in.source().Short(), cause)
}
