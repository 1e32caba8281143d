package client

import (
	"context"
	"errors"
	"fmt"
	"slices"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/clienthooks"
	"github.com/ringfort/ringfort/internal/keyrange"
	"github.com/ringfort/ringfort/shardmap"
)

// This file opens kept snapshots that show one moment (docs/design/snapshots.md).

// errRangeChanged ends a try to open snapshots. Another try may succeed.
var errRangeChanged = errors.New("the keys have changed")

// notKeptError ends a try because a node could not keep its snapshot.
type notKeptError struct {
	loss *snapshotLoss
	node *conn
}

func (e *notKeptError) Error() string { return e.loss.reason }

// moment is a set of kept snapshots, which its owner must release.
type moment struct {
	token   Token
	checked keyrange.Set       // ranges that are known to show it
	window  []*kvv1.ArcVersion // with which other ranges are checked
}

// release does nothing for nil.
func (m *moment) release(ctx context.Context, c *Client) {
	if m != nil {
		c.releaseBriefly(ctx, m.token.kept, false)
	}
}

// opening describes the snapshots that a reader needs.
type opening struct {
	client  *Client
	verb    verb
	session *Session
	ranges  []Keys         // not empty
	slots   []shardmap.Arc // at least those of the ranges
	avoid   []*conn        // nodes to use only as a last resort
	window  bool           // other ranges will be read too
	unkept  bool           // nodes need not keep them
	// since, if it is set, is an earlier moment that the snapshots must show. They need not all be kept.
	since Token
}

// openSelections tries until the keys pass their check, under a hold if they keep changing.
func (c *Client) openSelections(ctx context.Context, ranges []Keys) (*moment, error) {
	o := opening{client: c, verb: verbSnapshot, ranges: ranges}
	var hold holding
	defer hold.release()
	for changes := 0; ; {
		if changes >= failuresBeforeHold {
			hold.await(ctx, c, o.verb, 0, func() *kvv1.HoldRequest {
				req := c.holdRequest(o.verb, ranges, nil, "")
				req.OnBehalfOf = clienthooks.ActingUser(ctx)
				return req
			})
		}
		o.slots = c.shardsOf(ranges)
		if len(ranges) == 1 { // a node with just these slots can check them at once
			o.slots = []shardmap.Arc{ranges[0].arc()}
		}
		m, err := o.try(ctx)
		hold.releaseIfGranted()
		notKept, refused := errors.AsType[*notKeptError](err)
		switch {
		case errors.Is(err, errRangeChanged):
			changes++
		case refused && !slices.Contains(o.avoid, notKept.node):
			o.avoid = append(o.avoid, notKept.node)
		case refused && clienthooks.AcceptsUnkept(ctx):
			o.unkept = true
		case refused:
			return nil, &Error{Op: o.verb.String(), Kind: ErrOverloaded, Err: fmt.Errorf("%w; retry later, or use a scan", notKept)}
		case changes > 0 && errors.Is(err, ErrTimeout):
			return nil, &Error{Op: o.verb.String(), Kind: ErrTimeout, Err: fmt.Errorf(
				"the keys changed during %d of the tries to open the snapshot; allow more time, or select fewer keys; the last try: %w", changes, err)}
		default:
			return m, err
		}
	}
}

// try opens snapshots and checks the ranges once. Its own errors are errRangeChanged and *notKeptError.
func (o *opening) try(ctx context.Context) (m *moment, err error) {
	s, err := o.open(ctx)
	token := s.position
	token.kept, token.consistent = s.kept, true
	defer func() {
		if m == nil {
			o.client.releaseBriefly(ctx, token.kept, false)
		}
	}()
	if err != nil {
		return nil, err
	}
	result := s.nodeCheck
	if result != nil && result.Verdict != verdictUnchanged {
		return nil, errRangeChanged
	}
	if s.notKept != nil && o.since.IsZero() && !o.unkept {
		return nil, s.notKept
	}
	if o.since.IsZero() && slices.Equal(s.unlocked, o.slots) {
		return o.unlockedMoment(token), nil
	}
	if result == nil {
		result, err = o.check(ctx, token)
	}
	if err != nil {
		return nil, err
	}
	if result.Verdict != verdictUnchanged {
		return nil, errRangeChanged
	}
	return &moment{token: token, checked: rangeSet(o.ranges), window: result.Window}, nil
}

// unlockedMoment describes the snapshot of a single shard that shows one moment for all its keys.
func (o *opening) unlockedMoment(token Token) *moment {
	if !o.window {
		return &moment{token: token, checked: rangeSet(o.ranges)}
	}
	var all []Keys
	for _, arc := range o.slots {
		all = append(all, All().InSlots(arc))
	}
	return &moment{token: token, checked: rangeSet(all)}
}

// open scans the first key of a range that the user may read. It returns the scan even with an error.
func (o *opening) open(ctx context.Context) (*scan, error) {
	first := o.ranges[0]
	s := &scan{client: o.client, verb: o.verb, keys: Keys{from: first.from, to: first.to}}
	s.ctx, s.cancel = context.WithCancel(ctx)
	defer s.cancel()
	s.scanConfig = scanConfig{report: new(ScanReport), forCheck: true, limit: 1, keep: kvv1.Keep_KEEP_ALL_KEYS}
	s.keysOnly, s.session = true, o.session
	s.expiredBy = o.since.expiryTime()
	if len(o.ranges) == 1 && !o.window && o.since.IsZero() && len(o.slots) == 1 {
		s.keys, s.checkAtNode = s.keys.InSlots(o.slots[0]), true
	}
	s.pending = s.keptSources(nil, o.slots, s.newSource)
	s.pending[0].tried = slices.Clip(o.avoid)
	err := s.merge(func(Item, error) bool { return false })
	if err == errStop {
		err = nil
	}
	return s, err
}

func (o *opening) check(ctx context.Context, since Token) (*kvv1.CheckResponse, error) {
	if !o.since.IsZero() {
		since = o.since
	}
	req := new(kvv1.CheckRequest)
	if o.window {
		req.WindowSlots = arcsToProto(o.slots)
	}
	for _, k := range o.ranges {
		req.Ranges = append(req.Ranges, k.proto(since))
	}
	return o.client.check(ctx, o.verb, req)
}

func rangeSet(all []Keys) keyrange.Set {
	ranges := make([]keyrange.Range, len(all))
	for i, k := range all {
		ranges[i] = k.asRange()
	}
	return keyrange.NewSet(ranges)
}

// shardsOf returns the slots of the shards that have the keys, so that a reader needs no others.
func (c *Client) shardsOf(all []Keys) (slots []shardmap.Arc) {
	for _, k := range all {
		slots = append(slots, k.arc())
		if r := c.topology.lookup(k.arc().From); r != nil {
			slots = append(slots, r.record.Arc)
		}
	}
	return keyrange.Union(slots)
}

// goneError is the error of a read whose keys have changed since a snapshot that it has lost.
func goneError(v verb, loss *snapshotLoss) *Error {
	return &Error{Op: v.String(), Kind: ErrSnapshotGone, Err: fmt.Errorf("%s; open a new snapshot, and repeat all reads", loss.reason)}
}
