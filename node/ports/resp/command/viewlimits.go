package command

import (
	"context"
	"errors"
	"slices"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
	"github.com/ringfort/ringfort/node/ports/resp/timelimit"
)

// This file bounds the memory and the time that the commands on a view take.

// charge is what has been paid for the value of one key. A value that is overwritten passes its charge on to
// the new one, unless a reply may still refer to it.
type charge struct {
	paid   int
	paidAt int // View.kept at that time
}

// Reserve reports whether there is memory for so many more bytes, and aborts the view if not.
func (v *View) Reserve(bytes int) bool {
	if v.source.Memory == nil {
		return true
	}
	err := v.source.Memory.Reserve(bytes)
	if err != nil {
		v.Abort(Failure(err))
	}
	return err == nil
}

func (v *View) chargeValue(e *entry, size int) bool {
	if e.paidAt != v.kept {
		e.charge = charge{paidAt: v.kept}
	}
	more := size - e.paid
	e.paid = max(e.paid, size)
	return more <= 0 || v.Reserve(more)
}

// RunAll runs the plans of a transaction and returns their replies. It aborts the view when ctx ends.
func (v *View) RunAll(ctx context.Context, plans []Plan) protocol.Value {
	v.ctx = ctx
	var commands []*kvv1.Operation
	for i := range plans {
		if plans[i].OnCollection() {
			commands = append(commands, plans[i].Ops...)
		}
	}
	v.Prefetch(commands)
	replies := make([]protocol.Value, len(plans))
	for i := 0; i < len(plans) && ctx.Err() == nil; i++ {
		if replies[i] = v.Run(&plans[i]); hasString(replies[i]) {
			v.kept++
		}
	}
	if ctx.Err() != nil {
		v.aborted = Stopped(context.Cause(ctx)) // it also explains why a script was stopped
	}
	return protocol.Array(replies...)
}

// Context returns the context of the transaction that runs on the view, or else the given one.
func (v *View) Context(otherwise context.Context) context.Context {
	if v.ctx != nil {
		return v.ctx
	}
	return otherwise
}

// Stopped is the reply to a transaction that was not run to its end.
func Stopped(cause error) protocol.Value {
	if errors.Is(cause, timelimit.ErrExceeded) {
		return protocol.Errorf("TOOLARGE the transaction was stopped (it %v); nothing was written", cause)
	}
	if errors.Is(cause, timelimit.ErrQueued) {
		return protocol.Errorf("TRYAGAIN the transaction was stopped (it %v); nothing was written", cause)
	}
	return protocol.Errorf("ERR the transaction was stopped (%v); nothing was written", cause)
}

func hasString(reply protocol.Value) bool {
	return reply.Kind == protocol.KindBulk || slices.ContainsFunc(reply.Items, hasString)
}
