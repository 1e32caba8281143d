package client

import (
	"context"
	"errors"

	"google.golang.org/protobuf/proto"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client/internal/health"
	"github.com/ringfort/ringfort/internal/keyrange"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// This file asks a node to check ranges (docs/design/snapshots.md).

const (
	verdictUnchanged = kvv1.CheckVerdict_CHECK_VERDICT_UNCHANGED
	verdictLocked    = kvv1.CheckVerdict_CHECK_VERDICT_LOCKED
	verdictCompacted = kvv1.CheckVerdict_CHECK_VERDICT_COMPACTED

	// failuresBeforeHold is how many checks fail before a call makes the writers wait.
	failuresBeforeHold = 2
)

var errRangeLocked = kverr.New(kverr.Overloaded, "a transaction keeps a key in the range locked; if this persists, see kvctl cluster status")

// proto returns the keys with the versions that a token, which may be zero, has for their slots.
func (k Keys) proto(since Token) *kvv1.KeyRange {
	slots := k.arc()
	pb := &kvv1.KeyRange{From: []byte(k.from), To: []byte(k.to), Slots: &kvv1.Arc{From: uint32(slots.From), To: uint32(slots.To)}}
	for arc, version := range since.Versions() {
		if arc.Overlaps(slots) {
			pb.Versions = append(pb.Versions, &kvv1.ArcVersion{Arc: &kvv1.Arc{From: uint32(arc.From), To: uint32(arc.To)}, Version: version})
		}
	}
	return pb
}

func (k Keys) asRange() keyrange.Range { return keyrange.Range{From: k.from, To: k.to, Slots: k.arc()} }

// checkPosition returns why a token cannot show whether the keys have changed, or nil.
func (k Keys) checkPosition(v verb, t Token) *Error {
	rest := k.arc()
	for arc := range t.Versions() {
		if arc.Contains(rest.From) {
			rest.From = arc.To
		}
	}
	if k.nothing || t.exact && rest.From >= rest.To {
		return nil
	}
	return badToken(v.String(), "the token is not the position of a scan of these keys; take it from the report of such a scan")
}

// routingSlot sends all holds on a range to the same node.
func routingSlot(r *kvv1.KeyRange) shardmap.Slot {
	return shardmap.Slot(r.Slots.From + uint32(shardmap.SlotOf(r.From))%(r.Slots.To-r.Slots.From))
}

func (c *Client) checkRanges(ctx context.Context, v verb, ranges ...*kvv1.KeyRange) (*kvv1.CheckResponse, error) {
	return c.check(ctx, v, &kvv1.CheckRequest{Ranges: ranges})
}

// check divides a request that is too large for a node. All views are open by now, so the parts agree on the moment.
func (c *Client) check(ctx context.Context, v verb, req *kvv1.CheckRequest) (*kvv1.CheckResponse, error) {
	half := len(req.Ranges) / 2
	if half == 0 || c.fitsCheck(req) {
		return c.sendCheck(ctx, v, req)
	}
	result, err := c.check(ctx, v, &kvv1.CheckRequest{Ranges: req.Ranges[:half], Window: req.Window})
	if result.GetVerdict() != verdictUnchanged {
		return result, err
	}
	result, err = c.check(ctx, v, &kvv1.CheckRequest{Ranges: req.Ranges[half:], Window: req.Window, WindowSlots: req.WindowSlots})
	if err == nil {
		result.Range += uint32(half)
	}
	return result, err
}

func (c *Client) fitsFrame(m proto.Message) bool { return proto.Size(m) <= int(c.limits.frame.Load()) }

// sendCheck retries until the ranges are known to be unchanged, changed or compacted.
func (c *Client) sendCheck(ctx context.Context, v verb, req *kvv1.CheckRequest) (*kvv1.CheckResponse, error) {
	ranges := req.Ranges
	ctx, cancel := c.withTimeout(ctx)
	defer cancel()
	slots := ranges[0].Slots
	anySlot := uint64(slots.From) + c.random.below(uint64(slots.To-slots.From)) // so that all nodes share the work
	retry := newStreamRetry(c, v, shardmap.Slot(anySlot), replicaLeader)
	for {
		service, _, err := retry.connect(ctx)
		if err != nil {
			return nil, err
		}
		if p := &retry.probe; p.attempts == 0 && p.avoid == nil && p.try.conn.grade(c.now()) != health.Good {
			p.avoid = p.try.conn // the scan has just waited for this node in vain
			continue
		}
		attempt, cancel := context.WithTimeout(ctx, scanIdleTimeout)
		stay := retry.leaveIfTroubled(func(error) { cancel() })
		response, err := kvv1.NewChecksClient(service.channel).Check(attempt, req)
		err = stay(err)
		cancel()
		switch {
		case err != nil:
			err = streamError(err)
		case response.GetVerdict() == verdictLocked:
			err = errRangeLocked
		case int(response.GetRange()) >= len(ranges):
			return nil, &Error{Op: v.String(), Kind: ErrInternal, Err: errors.New("the response names a range that was not checked")}
		default:
			return response, nil
		}
		if err := retry.afterFailure(ctx, err); err != nil {
			return nil, err
		}
	}
}
