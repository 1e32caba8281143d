package stepstream

import (
	"context"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/workers"
)

// maxBacklog is how many bytes of responses may wait before the server stops receiving.
const maxBacklog = 4 << 20

// Handler applies one step. It must bound its concurrent calls by refusing the excess at once.
type Handler func(context.Context, *peerv1.StepRequest) *peerv1.StepResponse

// Serve answers the steps of a stream until it ends, or until checkCluster refuses a message.
func Serve(stream peerv1.Peer_ApplyStepsServer, checkCluster func(id string) error, apply Handler) error {
	var running workers.Group
	defer running.Close()
	ctx, cancel := context.WithCancel(stream.Context())
	defer cancel()
	out := newOutbox(func(r *peerv1.StepResponse) int { return itemOverhead + len(r.Result) })
	running.Go(func() {
		defer cancel() // a failed Send has already ended the stream with its reason
		_ = out.Drain(ctx, func(responses []*peerv1.StepResponse) error {
			return stream.Send(&peerv1.ApplyStepsResponse{Responses: responses})
		})
	})
	for {
		if err := out.AwaitRoom(ctx, maxBacklog); err != nil {
			return err
		}
		message, err := stream.Recv()
		if err != nil {
			return err
		}
		if err := checkCluster(message.ClusterId); err != nil {
			return err
		}
		for _, request := range message.Requests {
			running.Go(func() {
				response := apply(ctx, request)
				response.Id = request.Id
				out.Push(response)
			})
		}
	}
}
