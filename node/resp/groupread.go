package resp

import (
	"time"

	"github.com/ringfort/ringfort/node/resp/command"
	"github.com/ringfort/ringfort/node/resp/engine"
	"github.com/ringfort/ringfort/node/resp/protocol"
)

// This file runs an XREADGROUP that may wait or has several streams, outside transactions and scripts.

func (w *waiter) readGroup() protocol.Value {
	if err := w.opts.Executor.AuthorizeWait(w.ctx, w.named, true); err != nil {
		return command.Failure(err)
	}
	if w.Timeout == command.NoWait {
		return w.readReadyStreams(0)
	}
	w.poll()
	if w.ended != nil { // BL4
		return protocol.NullArray
	}
	reply := w.readReadyStreams(attemptRetries)
	if command.FoundNothing(reply) || command.IsTransient(reply) {
		return w.block()
	}
	return reply
}

// readReadyStreams writes only to the streams that have something to deliver (BL2). Each gets its own
// operation, which cannot conflict with producers or lose its reply in a leader change (ADR 0067).
func (w *waiter) readReadyStreams(retries time.Duration) protocol.Value {
	ready := w.session.Try(&engine.Command{Plan: w.GroupRead.Probe(), Keys: w.Keys}, retries)
	if ready.IsError() {
		return ready
	}
	delivered, refusal := protocol.NullArray, protocol.NullArray
	for _, position := range ready.Items {
		i := int(position.Int)
		reply := w.session.Try(&engine.Command{Plan: w.GroupRead.ReadOne(i), Keys: w.Keys[i : i+1], Writes: true}, retries)
		switch {
		case command.IsInDoubt(reply) && w.GroupRead.NoAck && !command.FoundNothing(delivered):
			return delivered // they are not pending, so an error would lose them
		case command.IsInDoubt(reply): // the client must learn that entries may be pending for it
			return reply
		case reply.IsError():
			refusal = reply
		case !command.FoundNothing(reply):
			delivered = command.JoinStreams(delivered, reply)
			retries = attemptRetries // a stream that refuses must not hold up these entries
		}
	}
	if command.FoundNothing(delivered) {
		return refusal
	}
	return delivered
}
