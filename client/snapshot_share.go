package client

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"google.golang.org/grpc/metadata"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/clienthooks"
	"github.com/ringfort/ringfort/shardmap"
)

// This file lets concurrent calls of Client.Snapshot share their tries, so that the writers of a busy
// range wait once for all of them (ADR 0107).

// openings has the snapshots that are being opened. The zero value is ready for concurrent use.
type openings struct {
	mu      sync.Mutex
	running map[openingKey]*sharedOpening
}

// openingKey is equal for the calls that may share.
type openingKey struct {
	selections, user string
	alone            *snapshotCall // of a call whose gRPC metadata may hold its own credentials
}

// sharedOpening has one goroutine, which tries for as long as any call waits.
type sharedOpening struct {
	opening
	key    openingKey
	cancel context.CancelFunc
	ended  chan struct{}

	// The mutex of openings guards the rest.
	calls   map[*snapshotCall]struct{}
	changes int   // tries that have found the keys changed
	lastErr error // of any other try
}

// snapshotCall is one call of Client.Snapshot.
type snapshotCall struct {
	done     chan struct{}
	snapshot *Snapshot
	err      error
}

// join waits for a try that begins after this call.
func (all *openings) join(ctx context.Context, c *Client, ranges []Keys) (*Snapshot, error) {
	call := &snapshotCall{done: make(chan struct{})}
	o := all.enter(ctx, c, ranges, call)
	if o == nil {
		return nil, &Error{Op: verbSnapshot.String(), Kind: ErrClosed}
	}
	select {
	case <-call.done:
	case <-ctx.Done():
		if all.leave(o, call) {
			return nil, all.explain(o, endKind(ctx.Err()))
		}
	}
	return call.snapshot, call.err
}

// enter returns nil if the client is closed.
func (all *openings) enter(ctx context.Context, c *Client, ranges []Keys, call *snapshotCall) *sharedOpening {
	key := openingKey{selections: string(appendSelections(nil, ranges)), user: clienthooks.ActingUser(ctx)}
	if _, hasHeaders := metadata.FromOutgoingContext(ctx); hasHeaders {
		key.alone = call
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	if o := all.running[key]; o != nil {
		o.calls[call] = struct{}{}
		return o
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	o := &sharedOpening{key: key, cancel: cancel, ended: make(chan struct{}), calls: map[*snapshotCall]struct{}{call: {}}}
	o.opening = opening{client: c, verb: verbSnapshot, ranges: ranges}
	if !c.spawn(func() { all.serve(ctx, o) }) {
		cancel()
		return nil
	}
	if all.running == nil {
		all.running = make(map[openingKey]*sharedOpening)
	}
	all.running[key] = o
	return o
}

// leave returns false if the call has got its result meanwhile. The last call waits for the goroutine,
// whose error says what it was waiting for.
func (all *openings) leave(o *sharedOpening, call *snapshotCall) (left bool) {
	all.mu.Lock()
	_, left = o.calls[call]
	delete(o.calls, call)
	last := left && all.endIfUnused(o)
	all.mu.Unlock()
	if last {
		<-o.ended
	}
	return left
}

// endIfUnused requires the mutex.
func (all *openings) endIfUnused(o *sharedOpening) bool {
	if len(o.calls) > 0 {
		return false
	}
	if all.running[o.key] == o {
		delete(all.running, o.key)
	}
	o.cancel()
	return true
}

func (all *openings) serve(ctx context.Context, o *sharedOpening) {
	defer close(o.ended)
	var hold holding
	defer hold.release()
	for failures := 0; ctx.Err() == nil; {
		if failures >= failuresBeforeHold {
			hold.await(ctx, o.client, o.verb, 0, func() *kvv1.HoldRequest {
				req := o.client.holdRequest(o.verb, o.ranges, nil, "")
				req.OnBehalfOf = o.key.user
				return req
			})
		}
		calls := all.waiting(o) // a later call could be given a moment before it began (RG8)
		o.slots = o.client.slotsToOpen(o.ranges)
		m, err := o.try(ctx)
		hold.releaseIfGranted()
		if all.mayRetry(o, err) {
			failures++
			continue
		}
		hold.release()
		if !all.deliver(o, calls, m, err) {
			m.release(ctx, o.client)
		}
		failures = min(failures, failuresBeforeHold-1) // the keys are probably still busy
		o.avoid = nil
	}
}

// slotsToOpen gives a single range only its own slots, so that a node with all of them can check it at once.
func (c *Client) slotsToOpen(ranges []Keys) []shardmap.Arc {
	if len(ranges) == 1 {
		return []shardmap.Arc{ranges[0].arc()}
	}
	return c.shardsOf(ranges)
}

func (all *openings) waiting(o *sharedOpening) []*snapshotCall {
	all.mu.Lock()
	defer all.mu.Unlock()
	return slices.Collect(maps.Keys(o.calls))
}

// mayRetry also goes on after a timeout, because each call has its own deadline.
func (all *openings) mayRetry(o *sharedOpening, err error) bool {
	all.mu.Lock()
	defer all.mu.Unlock()
	if notKept, ok := errors.AsType[*notKeptError](err); ok {
		again := slices.Contains(o.avoid, notKept.node)
		o.avoid = append(o.avoid, notKept.node)
		return !again
	}
	if errors.Is(err, errRangeChanged) {
		o.changes++
		return true
	}
	e, ok := errors.AsType[*Error](err)
	if !ok || e.Kind != ErrTimeout && e.Kind != ErrCanceled {
		return false
	}
	o.lastErr = e.Err
	return true
}

// deliver gives a result to those of the calls that still wait, and reports whether there were any.
func (all *openings) deliver(o *sharedOpening, calls []*snapshotCall, m *moment, err error) bool {
	all.mu.Lock()
	defer all.mu.Unlock()
	calls = slices.DeleteFunc(calls, func(call *snapshotCall) bool {
		_, waits := o.calls[call]
		return !waits
	})
	if notKept, ok := errors.AsType[*notKeptError](err); ok {
		err = &Error{Op: o.verb.String(), Kind: ErrOverloaded, Err: fmt.Errorf("%w; retry later, or use a consistent scan", notKept)}
	}
	users := new(atomic.Int64)
	users.Store(int64(len(calls)))
	for _, call := range calls {
		call.err = err
		if err == nil {
			call.snapshot = &Snapshot{client: o.client, at: m.token, selections: o.ranges, checked: m.checked, users: users, shared: len(calls) > 1}
		}
		delete(o.calls, call)
		close(call.done)
	}
	o.changes, o.lastErr = 0, nil
	all.endIfUnused(o)
	return len(calls) > 0
}

// explain returns the error of a call whose context has ended.
func (all *openings) explain(o *sharedOpening, kind error) error {
	all.mu.Lock()
	defer all.mu.Unlock()
	e := &Error{Op: o.verb.String(), Kind: kind, Err: o.lastErr}
	if e.Err == nil && o.changes > 0 {
		e.Err = fmt.Errorf("the keys changed during %d of the tries to open the snapshot; allow more time, or select fewer keys", o.changes)
	}
	return e
}
