package resp

import (
	"time"

	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/data/blocking"
	"github.com/ringfort/ringfort/node/data/kvserver"
	"github.com/ringfort/ringfort/node/ports/resp/command"
	"github.com/ringfort/ringfort/node/ports/resp/engine"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
)

// This file runs blocking commands outside transactions and scripts. Package blocking decides when.

const (
	// maxWaitKeys bounds the keys of one blocking command.
	maxWaitKeys = 4096
	// reauthorizeInterval is how often a waiting client's permissions are checked.
	reauthorizeInterval = time.Second
	// attemptRetries is how long the executor retries refusals, and attemptPause follows when it has given up.
	attemptRetries = 200 * time.Millisecond
	attemptPause   = 50 * time.Millisecond
)

var errInputWhileBlocked = kverr.New(kverr.Overloaded, "the client sent too many requests behind a blocking command; use another connection for them")

var errUnconfirmed = protocol.Errorf("TRYAGAIN a shard did not serve the command before its timeout, so the keys may not be empty; see kvctl cluster status")

func blockingCommands() (entries []*entry) {
	for _, b := range command.BlockingCommands {
		e := define(b.Name, b.Arity, nil)
		e.Signature, e.data, e.waits = b.Signature, &b.Command, b
		entries = append(entries, e)
	}
	return entries
}

// waiter is a connection during a blocking command.
type waiter struct {
	*conn
	*command.Wait
	named    [][]byte      // all keys of the request
	deadline time.Time     // zero without a timeout
	slept    time.Duration // which is not latency
	ended    error         // why the connection has to close

	metIncomplete bool // an attempt has met an incomplete collection
}

func (c *conn) serveBlocking(e *entry, args [][]byte) {
	wait, problem := e.waits.Parse(&c.env, args)
	w := &waiter{conn: c, Wait: wait, named: e.Keys(args)}
	if problem.IsError() || wait.IsPlain() && !w.hasLateRead(wait.Keys[0]) || c.cluster && !command.OneSlot(w.named) {
		c.serveData(e, args)
		return
	}
	c.session.Drain()
	c.requestMemory.Release()
	began := time.Now()
	if wait.Timeout > 0 {
		w.deadline = began.Add(wait.Timeout)
	}
	reply := w.check(argBytes(args))
	switch {
	case reply.IsError():
	case wait.GroupRead != nil:
		reply = w.readGroup()
	default:
		reply = w.block()
	}
	if w.ended != nil {
		c.closing, c.overLimit = true, w.ended
		if command.FoundNothing(reply) {
			return
		}
	}
	c.stats.served(e, reply, began.Add(w.slept))
	c.reply(reply)
	ending := c.stopping.Load() || c.socket.interrupted.Load() && !c.socket.watch.Closed()
	if ending && !command.FoundNothing(reply) && c.out.Flush() == nil {
		// Closing a socket with unread input resets it, which would discard an element that is on its way.
		_ = clock.Sleep(c.life, lingerTimeout)
	}
}

// check returns an error reply if the command cannot wait on this node.
func (w *waiter) check(size int) protocol.Value {
	if w.opts.Executor.Map() == nil {
		return command.Failure(kvserver.ErrNotInitialized)
	}
	if len(w.Keys) > maxWaitKeys {
		return protocol.Errorf("ERR a command can wait for at most %d keys", maxWaitKeys)
	}
	if err := w.requestMemory.Reserve(size + len(w.Keys)*blocking.TicketBytes); err != nil {
		return command.Failure(err)
	}
	return w.session.Redirect(w.Keys, attemptRetries)
}

func (w *waiter) block() protocol.Value {
	w.tracking.invalidate(w.out)
	w.ended = w.out.Flush()
	for w.Prepare != nil && w.ended == nil {
		reply, refused := w.attempt(w.Prepare(), w.Keys)
		if reply.IsError() {
			return reply
		} else if !refused {
			break
		} else if !w.deadline.IsZero() && time.Now().After(w.deadline) {
			return errUnconfirmed
		}
	}
	w.blocked.Add(1)
	defer w.blocked.Add(-1)
	request := blocking.Request{Keys: w.Keys, Type: w.Type, Count: w.Count, Deadline: w.deadline, Wake: w.socket.wake}
	if w.GroupRead != nil {
		request.Group = w.GroupRead.Group
	}
	place := w.opts.Waits.Begin(request)
	defer place.Close()
	for w.ended == nil {
		if err := w.opts.Executor.AuthorizeWait(w.ctx, w.named, w.Count > 0); err != nil {
			return command.Failure(err)
		}
		if reply, found := w.takeLateReply(); found {
			return reply
		}
		switch step := place.Next(reauthorizeInterval); step.Action {
		case blocking.TimedOut:
			return protocol.NullArray
		case blocking.Unconfirmed:
			return errUnconfirmed
		case blocking.WrongType:
			return command.ErrWrongType
		case blocking.Sleep:
			w.sleep(step.Until)
		case blocking.Try:
			reply, refused := w.attempt(w.Try(step.Key))
			if !command.FoundNothing(reply) {
				return reply
			}
			place.Requeue(!refused)
		}
	}
	return protocol.NullArray
}

// attempt runs a plan. If that is refused, it has had no effect and may succeed later, and the reply is null.
func (w *waiter) attempt(plan command.Plan, keys [][]byte) (reply protocol.Value, refused bool) {
	if w.poll(); w.ended != nil { // BL4
		return protocol.Null, true
	}
	reply = errLateRead
	if !w.hasLateRead(keys[0]) {
		reply = w.session.Try(&engine.Command{Plan: plan, Keys: keys, Writes: w.Count > 0}, attemptRetries)
	}
	if command.IsIncomplete(reply) && w.outwaitsRestore(keys) {
		w.metIncomplete = true
	} else if !command.IsTransient(reply) {
		return reply, false
	}
	for until := time.Now().Add(attemptPause); w.ended == nil && time.Now().Before(until); {
		w.sleep(until)
	}
	return protocol.Null, true
}

// outwaitsRestore reports whether the wait continues after an attempt has met an incomplete collection. That
// happens if a restore replaces a key that was offered (BL5). The key's queue knows nothing about the other
// keys of an attempt, or why a consumer group is missing, so it would offer the key again without end.
func (w *waiter) outwaitsRestore(keys [][]byte) bool {
	return w.GroupRead == nil && (len(keys) == 1 || !w.metIncomplete)
}

// sleep keeps reading, because that is the only way to notice that the client has closed the connection.
func (w *waiter) sleep(until time.Time) {
	w.replyMemory.Release()
	began := time.Now()
	if w.pubsub.Subscribed() {
		w.noteInput(w.fillOrDeliver(until))
	} else {
		w.noteInput(w.socket.fillUntilWoken(until))
	}
	w.slept += time.Since(began)
}

// poll reads all input that has arrived, since the end of the connection may be behind it.
func (w *waiter) poll() {
	for err := w.ended; err == nil && w.ended == nil; {
		err = w.socket.fill(time.Now().Add(pollWait))
		w.noteInput(err)
	}
}

func (w *waiter) noteInput(err error) {
	switch in := w.socket.in; {
	case w.out.Err() != nil:
		w.ended = w.out.Err()
	case err != nil && !timedOut(err):
		w.ended = err
	case in.Buffered() >= w.socket.readAheadLimit():
		w.ended = errInputWhileBlocked
	}
}
