package client

import (
	"context"
	"math"
	"slices"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/keyrange"
)

// This file asks a node to hold ranges (docs/design/snapshots.md).

const (
	// maxHold is how long the nodes keep a hold.
	maxHold = time.Second
	// maxHoldWait is how long a scan waits for its hold before it tries once more without.
	maxHoldWait = time.Second
)

// holdRequest asks for a hold on what a run has read. writes are those of
// the same run, and lastChanged is the key of its conflict. Only the hold of an Update has an ID.
func (c *Client) holdRequest(v verb, reads []Keys, writes []Op, lastChanged string) *kvv1.HoldRequest {
	req := new(kvv1.HoldRequest)
	for _, k := range reads {
		req.Ranges = append(req.Ranges, k.proto(Token{}))
	}
	if v == verbUpdate {
		req.Id = 1 + c.random.below(math.MaxUint64)
		req.Writes = sampleOfWrites(writes, lastChanged)
	}
	for len(req.Writes) > 1 && !c.fitsFrame(req) { // the ranges matter more
		req.Writes = req.Writes[:len(req.Writes)/2]
	}
	for len(req.Ranges) > 1 && !c.fitsFrame(req) {
		req.Ranges = req.Ranges[:len(req.Ranges)*7/8]
	}
	return req
}

// sampleOfWrites returns as many keys as a request may name, evenly spaced. The key of the last
// conflict comes first if it is among the writes, because a rival is likely to read it.
func sampleOfWrites(writes []Op, lastChanged string) (keys [][]byte) {
	if slices.ContainsFunc(writes, func(op Op) bool { return op.key == lastChanged }) {
		keys = append(keys, []byte(lastChanged))
	}
	step := 1 + len(writes)/keyrange.MaxHoldWrites
	for i := 0; i < len(writes) && len(keys) < keyrange.MaxHoldWrites; i += step {
		if writes[i].key != lastChanged {
			keys = append(keys, []byte(writes[i].key))
		}
	}
	return keys
}

// rangeHold is a hold that has been requested. A nil one is neither requested nor granted.
type rangeHold struct {
	id       uint64
	answered chan struct{} // closed when it has been granted, or has failed
	cancel   context.CancelFunc
}

// requestHold does not wait. A hold only helps checks to pass, so their errors are the ones to report.
func (c *Client) requestHold(ctx context.Context, v verb, req *kvv1.HoldRequest) *rangeHold {
	ctx, cancel := context.WithCancel(ctx)
	h := &rangeHold{id: req.Id, answered: make(chan struct{}), cancel: cancel}
	c.spawn(func() {
		defer close(h.answered)
		if len(req.Ranges) == 0 { // the run has failed in its first read
			return
		}
		retry := newStreamRetry(c, v, routingSlot(req.Ranges[0]), replicaLeader)
		for {
			service, _, err := retry.connect(ctx)
			if err != nil {
				return
			}
			attempt, leave := context.WithCancelCause(ctx) // a granted hold lasts until ctx ends
			stay := retry.leaveIfTroubled(leave)
			stream, err := kvv1.NewChecksClient(service.channel).Hold(attempt, req)
			if err == nil {
				_, err = stream.Recv()
			}
			if err = stay(err); err == nil || retry.afterFailure(ctx, streamError(err)) != nil {
				return
			}
		}
	})
	return h
}

// awaitHold reports whether the next try is the one that uses the hold. Otherwise the request keeps its place.
func (c *Client) awaitHold(ctx context.Context, h *rangeHold, limit time.Duration) bool {
	select {
	case <-h.answered:
		return true
	case <-time.After(limit):
	case <-ctx.Done():
	case <-c.closing:
	}
	return false
}

func (h *rangeHold) release() {
	if h != nil {
		h.cancel()
	}
}
