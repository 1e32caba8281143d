package resp

import (
	"time"

	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/data/executor"
	"github.com/ringfort/ringfort/node/ports/resp/command"
	"github.com/ringfort/ringfort/node/ports/resp/engine"
	"github.com/ringfort/ringfort/node/ports/resp/lateread"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
)

// This file runs an XREADGROUP that may wait or has several streams, outside transactions and scripts.

const (
	// maxStreamReads bounds the reads that one command has in flight. Their replies cannot be refused for
	// lack of memory.
	maxStreamReads = 16
	// streamTimeout is how long new entries wait while no other stream answers (CG4).
	streamTimeout = time.Second
)

var errLateRead = protocol.Errorf("TRYAGAIN an earlier XREADGROUP of this consumer is still waiting for the stream's shard")

func errMissingEntries(key []byte) protocol.Value {
	return protocol.Errorf("OUTCOMEUNKNOWN an earlier XREADGROUP may have taken entries from '%.128s' that were not in its reply; "+
		"unless it had NOACK, read the pending entries with the ID 0", command.Quotable(database.Key(key)))
}

func (w *waiter) readGroup() protocol.Value {
	if err := w.opts.Executor.AuthorizeWait(w.ctx, w.named, true); err != nil {
		return command.Failure(err)
	}
	if reply, found := w.takeLateReply(); found {
		return reply
	}
	if w.Timeout != command.NoWait {
		w.poll()
	}
	if w.ended != nil { // BL4
		return protocol.NullArray
	}
	switch reply := w.readReadyStreams(attemptRetries); {
	case w.Timeout == command.NoWait && command.IsTransient(reply):
		return w.readReadyStreams(0)
	case w.Timeout != command.NoWait && (command.FoundNothing(reply) || command.IsTransient(reply)):
		return w.block()
	default:
		return reply
	}
}

// streamReply is the reply for the stream at a position of the command.
type streamReply struct {
	position int
	protocol.Value
}

// readReadyStreams writes only to the streams that have something to deliver (BL2). Each gets its own
// operation, which cannot conflict with producers or lose its reply in a leader change (docs/design/collections.md).
func (w *waiter) readReadyStreams(retries time.Duration) protocol.Value {
	ready := w.session.Try(&engine.Command{Plan: w.GroupRead.Probe(), Keys: w.Keys}, retries)
	if ready.IsError() {
		return ready
	}
	replies := w.readStreams(ready.Items, retries)
	delivered, refusal, hasNew := protocol.NullArray, protocol.NullArray, false
	var doubts []int
	for i, reply := range replies {
		switch {
		case command.IsInDoubt(reply):
			doubts = append(doubts, i)
		case reply.IsError():
			refusal = reply
		case !command.FoundNothing(reply):
			delivered, hasNew = command.JoinStreams(delivered, reply), hasNew || w.GroupRead.WantsNew(i)
		}
	}
	if len(doubts) > 0 && !hasNew {
		return replies[doubts[0]]
	}
	for _, i := range doubts { // an error now would lose the new entries
		w.postpone(i)(replies[i])
	}
	if command.FoundNothing(delivered) {
		return refusal
	}
	return delivered
}

// readStreams reads concurrently, so that the streams of a shard share log entries. It returns the replies
// by position, with null for the streams that it has left out.
func (w *waiter) readStreams(positions []protocol.Value, retries time.Duration) []protocol.Value {
	w.socket.watch.Begin()
	defer w.socket.watch.End()
	limit := maxStreamReads
	if len(command.Distinct(w.Keys)) < len(w.Keys) { // the reads of one stream keep their order
		limit = 1
	}
	replies, running := make([]protocol.Value, len(w.Keys)), make(map[int]bool)
	results := make(chan streamReply, min(limit, len(positions)))
	var timeout <-chan time.Time
	for len(positions)+len(running) > 0 {
		for ; len(positions) > 0 && len(running) < limit; positions = positions[1:] {
			running[int(positions[0].Int)] = true
			w.startRead(int(positions[0].Int), retries, results)
		}
		select {
		case r := <-results:
			delete(running, r.position)
			replies[r.position] = r.Value
			w.replyMemory.Adjust(r.Size())
			if timeout != nil || w.GroupRead.WantsNew(r.position) && hasEntries(r.Value) {
				timeout, retries = time.After(streamTimeout), attemptRetries
			}
		case <-timeout:
			w.leaveRunning(running, results)
			return replies
		}
	}
	return replies
}

func hasEntries(reply protocol.Value) bool { return !reply.IsError() && !command.FoundNothing(reply) }

// startRead sends exactly one result, perhaps after the command and its connection have ended.
func (w *waiter) startRead(i int, retries time.Duration, results chan<- streamReply) {
	if err := w.replyMemory.Admit(); err != nil {
		results <- streamReply{i, command.Failure(err)}
		return
	}
	if !w.GroupRead.WantsNew(i) {
		retries = 0 // a client may conclude from a missing stream that nothing is pending
	} else if w.hasLateRead(w.Keys[i]) { // newer entries must not overtake it
		results <- streamReply{i, errLateRead}
		return
	}
	ctx, plan := w.ctx, w.GroupRead.ReadOne(i)
	mode := executor.Mode{RetryTimeout: retries, Abandoned: w.socket.watch.Closed}
	w.streamReads.Go(func() { results <- streamReply{i, plan.Finish(w.opts.Executor.Do(ctx, plan.Ops, mode))} })
}

// leaveRunning lets reads finish in the background. Canceling them would lose the entries that they have taken.
func (w *waiter) leaveRunning(running map[int]bool, results <-chan streamReply) {
	finish := make(map[int]func(protocol.Value))
	for i := range running {
		finish[i] = w.postpone(i)
	}
	w.streamReads.Go(func() {
		for range len(finish) {
			r := <-results
			finish[r.position](r.Value)
		}
	})
}

// postpone returns the function that passes the reply of a stream to the consumer's next command (CG5).
func (w *waiter) postpone(i int) func(protocol.Value) {
	lost := errMissingEntries(w.Keys[i])
	finish, wantsNew := w.lateReads.Add(w.consumerOf(w.Keys[i]), w.env.UserMemory, lost), w.GroupRead.WantsNew(i)
	return func(reply protocol.Value) {
		switch {
		case command.IsInDoubt(reply) || !wantsNew:
			finish(lost)
		case hasEntries(reply):
			finish(reply)
		default:
			finish(protocol.Null)
		}
	}
}

func (w *waiter) consumerOf(key []byte) lateread.ID {
	x := w.GroupRead
	return lateread.ID{User: access.From(w.ctx).Name(), Key: string(key), Group: string(x.Group), Consumer: string(x.Consumer), NoAck: x.NoAck}
}

func (w *waiter) hasLateRead(key []byte) bool {
	return w.GroupRead != nil && w.lateReads.Has(w.consumerOf(key))
}

// takeLateReply returns what an earlier command has left for one of the streams.
func (w *waiter) takeLateReply() (protocol.Value, bool) {
	for i, key := range w.Keys {
		if !w.hasLateRead(key) || !w.GroupRead.WantsNew(i) {
			continue
		}
		reply := w.lateReads.Take(w.consumerOf(key))
		w.replyMemory.Adjust(reply.Size())
		if hasEntries(reply) && !w.GroupRead.NoAck { // they may have been claimed or acknowledged since (CG1)
			reply = w.session.Try(&engine.Command{Plan: w.GroupRead.StillPending(i, reply)}, 0)
			if reply.IsError() {
				return errMissingEntries(key), true
			}
		}
		if !command.FoundNothing(reply) {
			return reply, true
		}
	}
	return protocol.Null, false
}
