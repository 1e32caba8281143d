package stepstream

import (
	"context"
	"time"

	"google.golang.org/protobuf/proto"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// Fits reports whether a batch is small enough to share a stream without delaying the others.
func Fits(batch *peerv1.ForwardBatchRequest) bool { return proto.Size(batch) <= batchBytes }

// ForwardBatch is Apply for a batch of operations. An error of kind TooLarge says that the handler has
// declined to serve it on the stream.
func (c *Client) ForwardBatch(ctx context.Context, node shardmap.NodeID, batch *peerv1.ForwardBatchRequest) (*peerv1.ForwardBatchResponse, error) {
	encoded, err := proto.Marshal(batch)
	if err != nil {
		return nil, kverr.New(kverr.Unavailable, "%v", err)
	}
	response, err := c.Apply(ctx, node, &peerv1.StepRequest{Step: encoded, Batch: true})
	if err != nil {
		return nil, err
	}
	if kverr.Kind(response.Error.GetKind()) == kverr.TooLarge {
		return nil, wire.ErrorFromProto(response.Error)
	}
	if response.Error != nil {
		return nil, kverr.New(kverr.OutcomeUnknown, "%s", response.Error.Message)
	}
	answers := new(peerv1.ForwardBatchResponse)
	if err := proto.Unmarshal(response.Result, answers); err != nil {
		return nil, kverr.New(kverr.OutcomeUnknown, "%v", err)
	}
	return answers, nil
}

// BatchHandler serves one batch by a deadline. It must bound its concurrent calls as a Handler does.
type BatchHandler func(context.Context, *peerv1.ForwardBatchRequest, time.Time) (*peerv1.ForwardBatchResponse, error)

// WithBatches returns a handler for both steps and batches.
func WithBatches(steps Handler, batches BatchHandler) Handler {
	return func(ctx context.Context, request *peerv1.StepRequest) *peerv1.StepResponse {
		if !request.Batch {
			return steps(ctx, request)
		}
		result, err := batches.serve(ctx, request)
		if err != nil {
			return &peerv1.StepResponse{Error: wire.ErrorToProto(err)}
		}
		return &peerv1.StepResponse{Result: result}
	}
}

func (h BatchHandler) serve(ctx context.Context, request *peerv1.StepRequest) ([]byte, error) {
	batch := new(peerv1.ForwardBatchRequest)
	if err := proto.Unmarshal(request.Step, batch); err != nil {
		return nil, err
	}
	answers, err := h(ctx, batch, time.Now().Add(time.Duration(request.TimeLeftUs)*time.Microsecond))
	if err != nil {
		return nil, err
	}
	result, err := proto.Marshal(answers)
	if len(result)+itemOverhead > maxResponseBytes { // it would end the stream for all callers
		return nil, kverr.New(kverr.OutcomeUnknown, "the answers have %d bytes, which is too much to forward", len(result))
	}
	return result, err
}
