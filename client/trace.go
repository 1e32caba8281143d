package client

import (
	"context"
	"errors"
	"time"
)

// Tracer observes the start and end of every call of a [Client], to record spans, metrics
// or logs. Package kvotel provides an implementation for OpenTelemetry. The methods run
// synchronously in the goroutine of the call and must be safe for concurrent use.
type Tracer interface {
	// TraceStart receives the caller's context and returns the context that the call will
	// use: either ctx or one derived from it, such as the context of a span.
	TraceStart(ctx context.Context, call CallInfo) context.Context
	// TraceEnd is called once for each TraceStart, with the context that TraceStart
	// returned.
	TraceEnd(ctx context.Context, call CallInfo)
}

// CallInfo describes a call to a [Tracer]. A Scan or Watch is a single call that lasts for
// the whole iteration, and an Update is a single call that includes all runs of its function.
// A Transaction is a single call from Begin to Commit or Rollback.
type CallInfo struct {
	// Op is the name of the operation, as in Error.Op. GetMany is a "get" with several
	// keys, and Register is a "put".
	Op string
	// Keys is the number of keys in the call, or the number of comparisons and operations
	// in a transaction. For Scan, Count and DeleteRange it is the number of keys returned,
	// counted or deleted, and for Update the reads and writes of the last run; these are
	// set only for TraceEnd. For Watch it is 0.
	Keys int

	// The remaining fields are set only for TraceEnd.

	// Duration is how long the call took, including the time spent in the caller's loop
	// body.
	Duration time.Duration
	// Err is the error that the call returned: nil, an *Error, or what the function of an
	// Update returned. For a call with several keys it is the error of one of them. It
	// matches ErrInDoubt if the outcome of a write is unknown.
	Err error
	// Shard and Node identify the source of the response or error. They are 0 and "" if the
	// source is unknown or if the call returned results for several keys.
	Shard uint64
	Node  string
	// Attempts is the number of times that the operation was sent to a node, or the maximum
	// over all keys. For Scan, Count, DeleteRange and Watch it is 0 unless a stream could
	// not be opened, in which case it counts the attempts to open that stream.
	Attempts int
	// Cached is the number of keys that the client's cache served without contacting a
	// node.
	Cached int
	// Leased is how many of those were linearizable reads under a lease.
	Leased int
	// Lease says whether a read has a cache lease, or why not. For several keys it is the reason of
	// one that has none, if there is any.
	Lease LeaseResult
}

// WithTracer reports every call to t. By default there is no tracer and no tracing
// overhead.
func WithTracer(t Tracer) Option { return func(c *config) { c.tracer = t } }

// trace is a call as the tracer sees it. Without a tracer it is the zero value, which does
// nothing.
type trace struct {
	client *Client
	ctx    context.Context
	began  instant
	info   CallInfo
}

// trace begins a call; it goes on with the context returned.
func (c *Client) trace(ctx context.Context, v verb, keys int) (context.Context, trace) {
	if c.cfg.tracer == nil {
		return ctx, trace{}
	}
	t := trace{client: c, began: c.now(), info: CallInfo{Op: v.String(), Keys: keys}}
	t.ctx = c.cfg.tracer.TraceStart(ctx, t.info)
	return t.ctx, t
}

// end ends a call made of calls. It takes the place of the error because it is deferred.
func (t *trace) end(calls []call, err *error) {
	if t.client == nil {
		return
	}
	for i := range calls {
		c := &calls[i]
		t.info.Attempts = max(t.info.Attempts, c.attempts)
		if c.err == nil && c.answer == nil {
			t.info.Cached++
			if c.leaseResult == LeaseGranted {
				t.info.Leased++
			}
		}
		t.info.Lease = max(t.info.Lease, c.leaseResult)
	}
	if len(calls) == 1 && calls[0].answer != nil {
		t.info.Shard, t.info.Node = uint64(calls[0].try.shard), calls[0].served().Node
	}
	t.finish(*err)
}

// endStream ends a call that has streams of its own.
func (t *trace) endStream(keys uint64, err error) {
	if t.client == nil {
		return
	}
	t.info.Keys = int(keys)
	t.finish(err)
}

func (t *trace) finish(err error) {
	if e, ok := errors.AsType[*Error](err); ok {
		t.info.Attempts = max(t.info.Attempts, e.Attempts)
		if e.Shard != 0 || e.Node != "" {
			t.info.Shard, t.info.Node = e.Shard, e.Node
		}
	}
	t.info.Err, t.info.Duration = err, t.client.now()-t.began
	t.client.cfg.tracer.TraceEnd(t.ctx, t.info)
}
