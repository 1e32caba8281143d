package client

import (
	"cmp"
	"context"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/backoff"
	"github.com/ringfort/ringfort/shardmap"
)

// driver runs the calls of one caller in the caller's own goroutine: it hands attempts to
// connections, waits for whatever happens next, and decides what follows. One key or
// thousands, it is the same loop. So a batch stays a batch, and a slow shard delays only
// its own keys.
type driver struct {
	client   *Client
	calls    []*call
	done     chan *call // ended attempts; has room for all calls
	timer    *time.Timer
	timerAt  instant // what the timer is set for; 0: not set
	deadline instant // 0: not set yet
	began    instant // when the deadline was set

	// At cutoff, unless that is 0, the open calls time out if needsTimeLeft says so.
	cutoff        instant
	needsTimeLeft func() bool

	open     int     // calls that have not ended
	live     int     // attempts under way
	waiting  int     // calls that wait to be tried again
	runnable []*call // to be given to a connection now
	batches  []batch // of dispatch
	draw     float64 // of spreadFrom; 0 until it is needed

	place func(succeeded bool) // gives up the place in the window of a lock; nil without one

	single [1]call // the call of a pooled driver
	params params  // its options
	trace  trace   // of it
}

// batch is the calls that go to one connection together.
type batch struct {
	conn  *conn
	calls callQueue
}

func newDriver(c *Client, calls []call) *driver {
	d := &driver{client: c}
	if calls == nil {
		calls = d.single[:]
		calls[0].params = &d.params
	}
	d.done = make(chan *call, len(calls))
	d.calls = make([]*call, len(calls))
	for i := range calls {
		d.calls[i] = &calls[i]
	}
	d.timer = time.NewTimer(time.Hour)
	d.timer.Stop()
	return d
}

// begin borrows a driver for one call, which goes on with the context returned.
func (c *Client) begin(ctx context.Context, v verb, keys int) (context.Context, *driver) {
	d := c.drivers.Get().(*driver)
	ctx, d.trace = c.trace(ctx, v, keys)
	return ctx, d
}

// write fills in the only call of a pooled driver. An invalid request is finished at once.
func (d *driver) write(v verb, key string, value []byte, opts []WriteOption) *call {
	one := &d.single[0]
	for _, opt := range opts {
		opt.write(one.params)
	}
	one.fill(d.client, v, key, value)
	return one
}

// release ends the call with the error that its caller gets, and returns the driver to the
// pool.
func (d *driver) release(err *error) {
	one := &d.single[0]
	d.trace.end(d.single[:], err)
	d.trace = trace{}
	key := one.key[:0]
	if cap(key) > defaultMaxKey {
		key = nil
	}
	d.params = params{} // keep nothing of the caller's alive
	*one = call{key: key, params: &d.params}
	d.deadline = 0
	d.draw = 0
	d.client.drivers.Put(d)
}

// run runs every call that has not finished yet to its end.
func (d *driver) run(ctx context.Context) {
	d.checkSessions(ctx)
	d.checkSizes(ctx)
	d.begin(ctx)
	for d.dispatch(ctx); d.open > 0; d.dispatch(ctx) {
		// The connections themselves end what is under way when the client closes.
		var closing, led <-chan struct{}
		if d.waiting > 0 {
			closing, led = d.client.closing, d.client.topology.nextLeader()
			if d.followLeaders() { // heard of before it could be waited for
				continue
			}
		}
		d.setTimer(cmp.Or(d.cutoff, d.deadline))
		select {
		case c := <-d.done:
			d.attemptEnded(c)
			d.drainDone()
		case <-d.timer.C:
			d.timerAt = 0
			d.timerFired()
		case <-ctx.Done():
			d.abandon(ctx.Err())
		case <-led:
			d.followLeaders()
		case <-closing:
			d.abandon(ErrClosed)
		}
	}
	d.timer.Stop()
	d.timerAt = 0
}

// limit sets the deadline: that of the context, else the client's timeout. Whatever waits
// before the calls begin calls it first, so that this wait counts too.
func (d *driver) limit(ctx context.Context) {
	if d.deadline != 0 {
		return
	}
	now := d.client.now()
	d.began, d.deadline = now, now+d.client.cfg.timeout
	if at, ok := ctx.Deadline(); ok {
		d.deadline = now + time.Until(at)
	}
	if len(d.calls) > 0 && d.calls[0].readTimeout > 0 { // all calls share their options
		d.deadline = min(d.deadline, now+d.calls[0].readTimeout)
	}
}

// begin makes the open calls runnable.
func (d *driver) begin(ctx context.Context) {
	d.limit(ctx)
	now := d.client.now()
	for _, c := range d.calls {
		if c.finished {
			continue
		}
		c.deadline = d.deadline
		c.slot = shardmap.SlotOf(c.key)
		d.open++
		d.runnable = append(d.runnable, c)
	}
	switch err := ctx.Err(); {
	case err != nil:
		d.abandon(err)
	case d.deadline <= now:
		d.abandon(context.DeadlineExceeded)
	case d.client.isClosed():
		d.abandon(ErrClosed)
	}
}

// dispatch gives every runnable call to a connection, or makes it wait.
func (d *driver) dispatch(ctx context.Context) {
	d.enterWindow(ctx)
	for len(d.runnable) > 0 {
		now := d.client.now()
		for _, c := range d.runnable {
			n := d.client.topology.pick(c, now)
			if n == nil {
				d.unreachable(c)
				continue
			}
			n = d.spreadFrom(n, c, now)
			c.unreachableSince = 0
			c.try.owner, c.try.conn, c.live = d, n, true
			d.batchFor(n).push(c)
		}
		d.runnable = d.runnable[:0]
		for i := range d.batches {
			b := &d.batches[i]
			first, count := b.calls.head, b.calls.count
			cause := b.conn.submit(&b.calls, now)
			if cause == nil {
				d.live += count
				d.setTimer(now + connectTimeout)
				continue
			}
			for c := first; c != nil; {
				next := c.try.next
				c.live = false
				c.try.event, c.try.cause = eventUnsent, cause
				d.handleResult(c)
				c = next
			}
		}
		clear(d.batches)
		d.batches = d.batches[:0]
	}
}

func (d *driver) batchFor(n *conn) *callQueue {
	for i := range d.batches {
		if d.batches[i].conn == n {
			return &d.batches[i].calls
		}
	}
	d.batches = append(d.batches, batch{conn: n})
	return &d.batches[len(d.batches)-1].calls
}

// attemptEnded takes back a call whose attempt has ended, and decides what follows.
func (d *driver) attemptEnded(c *call) {
	c.live = false
	d.live--
	d.handleResult(c)
}

// drainDone takes back the other calls whose attempts have ended, without waiting.
func (d *driver) drainDone() {
	for {
		select {
		case c := <-d.done:
			d.attemptEnded(c)
		default:
			return
		}
	}
}

// timerFired ends all calls when their time is over. Otherwise it resumes calls whose pause
// is over and checks attempts that may have timed out.
func (d *driver) timerFired() {
	now := d.client.now()
	atCutoff := d.cutoff != 0 && now >= d.cutoff
	if now >= d.deadline || atCutoff && d.needsTimeLeft() {
		d.abandon(context.DeadlineExceeded)
		return
	}
	if atCutoff {
		d.cutoff = 0
	}
	// Checking all calls takes time, so with many calls the timer fires less often.
	earliest := now + time.Duration(len(d.calls))*time.Microsecond
	for _, c := range d.calls {
		switch {
		case c.finished:
		case c.waiting && d.tooLateToRetry(c, now):
		case c.waiting && c.wake <= now:
			c.waiting = false
			d.waiting--
			d.runnable = append(d.runnable, c)
		case c.waiting:
			d.setTimer(max(c.wake, earliest))
		case c.live:
			if over, next, ok := c.try.conn.checkTimeout(c, now); over {
				d.attemptEnded(c)
			} else if ok {
				d.followIfSlow(c, now)
				d.setTimer(max(next, earliest))
			}
		}
	}
}

// followLeaders resumes calls whose shards have a later leader than when they began to wait, and
// reports whether there are any.
func (d *driver) followLeaders() (any bool) {
	for _, c := range d.calls {
		if c.waiting && !c.patient && !c.finished && d.client.topology.leaderTerm(c.slot) > c.leaderTerm {
			c.backoffs = 0 // the new leader will be ready in a moment
			c.waiting = false
			d.waiting--
			d.runnable = append(d.runnable, c)
			any = true
		}
	}
	return any
}

// setTimer makes sure that the timer fires at the given time or earlier.
func (d *driver) setTimer(at instant) {
	if d.timerAt == 0 || at < d.timerAt {
		d.timerAt = at
		d.timer.Reset(at - d.client.now())
	}
}

// makeRunnable has the next dispatch send a call again.
func (d *driver) makeRunnable(c *call) { d.runnable = append(d.runnable, c) }

var callBackoff = backoff.Policy{First: 5 * time.Millisecond, Longest: 200 * time.Millisecond}

// maxRetryHint bounds the pause that a server may ask for. No call waits so long.
const maxRetryHint = 24 * time.Hour

// retryLater makes a call runnable after a pause. The pause grows each time and is at least
// as long as the server asked for. The server asks all callers that it refuses together for
// the same pause: up to an eighth more keeps them from returning together. The call's
// deadline ends any pause.
func (d *driver) retryLater(c *call, atLeast time.Duration) {
	atLeast = min(atLeast, maxRetryHint)
	if atLeast > 0 {
		atLeast += time.Duration(d.client.random.below(uint64(atLeast/8) + 1))
	}
	pause := max(callBackoff.Jittered(c.backoffs+1, d.client.random.below), atLeast)
	d.client.topology.refreshMapAfter(c.lastErr)
	d.leaveWindow(false) // an unavailable shard must not keep the transactions of others waiting (P8)
	c.backoffs++
	c.quickRetries = 0
	c.waiting, c.patient, c.leaderTerm = true, atLeast > 0, d.client.topology.leaderTerm(c.slot)
	c.wake = d.client.now() + pause
	d.waiting++
	d.setTimer(c.wake)
}

// finish ends a call with its answer, or with its error when answer is nil. It closes the
// call's request number: shards refuse a copy of the write that arrives later.
func (d *driver) finish(c *call, answer *kvv1.Answer, err *Error) {
	c.finished = true
	d.open--
	d.leaveWindow(err == nil)
	d.client.numbers.close(c.number)
	if err != nil {
		if err.InDoubt {
			d.client.counters.inDoubt.Add(1)
		}
		c.err = err
	} else {
		c.answer = answer
	}
	if c.explanation != nil {
		d.explainEnd(c)
	}
	if d.client.cache != nil {
		d.client.updateCache(c)
	}
}

// abandon ends all open calls because the caller's time is over or the client is closed.
// Answers that have arrived meanwhile still count.
func (d *driver) abandon(cause error) {
	// Backwards, because the last calls are still queued. Giving up the sent ones first
	// would make room, and the queued ones would be sent for nothing, and be in doubt.
	for i := len(d.calls) - 1; i >= 0; i-- {
		c := d.calls[i]
		if !c.live {
			continue
		}
		if was, ok := c.try.conn.withdraw(c); ok {
			c.live = false
			d.live--
			c.inDoubt = c.inDoubt || c.hasEffect() && was == stageSent
			c.explainTimeout(d.client.now())
		}
	}
	for d.live > 0 {
		d.attemptEnded(<-d.done)
	}
	for _, c := range d.calls {
		if !c.finished {
			d.finish(c, nil, callError(c, endKind(cause), c.lastErr))
		}
	}
	d.runnable = d.runnable[:0]
	d.waiting = 0
}

// changeDeadline runs the one call of Expire and Persist.
func (d *driver) changeDeadline(ctx context.Context, one *call, key string) (ExpireResult, error) {
	conditional := one.used&optCondition != 0 && !one.finished
	if conditional {
		one.deadlineIfVersion()
	}
	d.run(ctx)
	switch {
	case one.err != nil:
		return ExpireResult{}, one.err
	case conditional && one.answer.GetOtherwise():
		return ExpireResult{}, one.versionDiffers()
	case !conditional && !one.answer.GetFound():
		return ExpireResult{}, one.notFound(key)
	}
	return ExpireResult{Version: one.answer.GetVersion(), Repeated: one.answer.GetRepeated()}, nil
}

func (c *Client) writeMany(ctx context.Context, v verb, calls []call) (results []WriteResult, err error) {
	ctx, t := c.trace(ctx, v, len(calls))
	defer t.end(calls, &err)
	return c.finishMany(ctx, calls)
}

func (c *Client) finishMany(ctx context.Context, calls []call) ([]WriteResult, error) {
	newDriver(c, calls).run(ctx)
	results := make([]WriteResult, len(calls))
	for i := range calls {
		if results[i].Err = calls[i].err; calls[i].err == nil {
			w := calls[i].written()
			results[i] = WriteResult{Version: w.Version, Repeated: w.Repeated, Previous: w.Previous, PreviousLost: w.PreviousLost}
		}
	}
	return results, worst(calls)
}

func (c *Client) deletes(keys []string, opts []WriteOption) []call {
	calls := make([]call, len(keys))
	asked := askedOfMany(opts)
	for i, key := range keys {
		calls[i].params = &asked
		calls[i].fill(c, verbDelete, key, nil)
	}
	return calls
}

func askedOfMany(opts []WriteOption) (asked params) {
	for _, opt := range opts {
		opt.write(&asked)
	}
	asked.rejectExplain()
	if asked.identity == identityGiven {
		asked.reject("a request id identifies a single write: use a separate call for each key")
	}
	return asked
}

// worst returns the error that a caller who looks at only one must know: one in doubt, if
// there is any.
func worst(calls []call) error {
	var first error
	for i := range calls {
		if calls[i].err == nil {
			continue
		}
		if calls[i].inDoubt {
			return calls[i].err
		}
		if first == nil {
			first = calls[i].err
		}
	}
	return first
}
