package notify

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"sync"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
)

// resumePause keeps a watch that fails at once from spinning.
const resumePause = time.Second

// settleWait is for how long Settle may follow a change of the classes. It exceeds the time in which the node
// that has made the change tells and asks all others.
const settleWait = 5 * time.Second

var errLate = errors.New("this node has learned too late that notifications were turned on")

var errNotStarted = kverr.New(kverr.Unavailable,
	"keyspace notifications could not start, because this node cannot watch every shard; see kvctl cluster status, and try again")

// Options configure a Notifier. All are required.
type Options struct {
	// Classes returns the current setting. Refresh must follow each change.
	Classes func() Classes
	// Watch is executor.Executor.WatchStored.
	Watch func(context.Context, ...client.WatchOption) iter.Seq2[client.Changes, error]
	// Publish is pubsub.Broker.PublishAboutKey.
	Publish func(channel, payload, storedKey string)
	Logger  *slog.Logger
}

// Notifier runs the watch of one node. It is safe for concurrent use.
type Notifier struct {
	opts    Options
	running sync.WaitGroup

	mu        sync.Mutex
	listeners map[*Listener]struct{}
	current   *watch  // nil while none is needed
	applied   Classes // by the last Refresh
}

// watch is one unbroken sequence of events.
type watch struct {
	ctx         context.Context // ends when the watch is no longer the current one
	cancel      context.CancelFunc
	established chan struct{} // closed once it has a position in every shard
	unsettled   *time.Timer   // set from a new class until Settle, under the notifier's mutex
}

// Listener is a connection that may get notifications.
type Listener struct {
	notifier *Notifier
	drop     func(reason error)
}

// New returns a notifier without listeners.
func New(opts Options) *Notifier {
	return &Notifier{opts: opts, listeners: make(map[*Listener]struct{}), applied: opts.Classes()}
}

// Classes returns the current setting.
func (n *Notifier) Classes() Classes { return n.opts.Classes() }

// Listen adds a listener, which must call Await before it confirms a subscription. If it may have missed
// an event, drop is called. That must neither block nor use the notifier.
func (n *Notifier) Listen(drop func(reason error)) *Listener {
	l := &Listener{notifier: n, drop: drop}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.listeners[l] = struct{}{}
	n.refreshLocked()
	return l
}

// Close removes the listener. It accepts nil.
func (l *Listener) Close() {
	if l == nil {
		return
	}
	n := l.notifier
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.listeners, l)
	n.refreshLocked()
}

// Close waits for the watch to end. It must follow that of all listeners.
func (n *Notifier) Close() { n.running.Wait() }

// Refresh applies a change of the classes. It does not wait for other nodes. If a class is new, the listeners
// are dropped unless Settle follows, because the change may have been acknowledged without this node (KN1).
func (n *Notifier) Refresh() {
	n.mu.Lock()
	defer n.mu.Unlock()
	before := n.applied
	n.applied = n.Classes()
	n.refreshLocked()
	if w := n.current; w != nil && w.unsettled == nil && n.applied.exceeds(before) {
		w.unsettled = time.AfterFunc(settleWait, func() { n.abandon(w, errLate) })
	}
}

func (n *Notifier) refreshLocked() {
	switch needed := len(n.listeners) > 0 && n.Classes().on(); { // KN3
	case needed && n.current == nil:
		w := &watch{established: make(chan struct{})}
		w.ctx, w.cancel = context.WithCancel(context.Background())
		n.current = w
		n.running.Go(func() { n.abandon(w, n.follow(w)) })
	case !needed && n.current != nil:
		n.current.cancel()
		n.current.settleLocked()
		n.current = nil
	}
}

// Await returns nil once no later event can be missed, which is at once while notifications are off.
func (n *Notifier) Await(ctx context.Context) error {
	if n.pending(ctx) != nil {
		return errNotStarted
	}
	return nil
}

// Settle is Await for the listeners that subscribed while notifications were off. They cannot be given an
// error, so they are dropped after the timeout. call is the context of the request from the node that has
// changed the classes. If it has ended, that node has not waited for this one.
func (n *Notifier) Settle(call context.Context, timeout time.Duration) {
	n.mu.Lock()
	w := n.current
	changed := w != nil && w.unsettled != nil // a change that arrives later is not that of the call
	n.mu.Unlock()

	ctx, cancel := context.WithTimeout(context.WithoutCancel(call), timeout) // an impatient caller must not drop subscribers
	defer cancel()
	if slow := n.pending(ctx); slow != nil {
		n.abandon(slow, errNotStarted)
	} else if changed && call.Err() == nil {
		n.mu.Lock()
		defer n.mu.Unlock()
		w.settleLocked()
	}
}

func (w *watch) settleLocked() {
	if w.unsettled != nil {
		w.unsettled.Stop()
		w.unsettled = nil
	}
}

// pending waits for the current watch, and returns it if ctx ends before it is established.
func (n *Notifier) pending(ctx context.Context) *watch {
	for {
		n.mu.Lock()
		w := n.current
		n.mu.Unlock()
		if w == nil {
			return nil
		}
		select {
		case <-w.established:
			return nil
		case <-w.ctx.Done():
		case <-ctx.Done():
			return w
		}
	}
}

// abandon ends a watch that is still needed, and so drops all listeners (KN1).
func (n *Notifier) abandon(w *watch, reason error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.current != w {
		return
	}
	for l := range n.listeners {
		l.drop(fmt.Errorf("it may have missed a keyspace notification: %w", reason))
	}
	clear(n.listeners)
	n.refreshLocked()
}

// follow publishes events until it cannot continue without a gap. It outlasts the outage of a shard,
// during which clients that had been dropped could not subscribe to the events of the others again.
func (n *Notifier) follow(w *watch) error {
	start := client.FromNow()
	establish := sync.OnceFunc(func() { close(w.established) })
	for {
		position, err := n.read(w, start, establish)
		temporary := errors.Is(err, client.ErrUnavailable) || errors.Is(err, kverr.Overloaded)
		if !temporary || position.IsZero() {
			return err
		}
		n.opts.Logger.Warn("keyspace notifications are delayed", "error", err)
		if err := clock.Sleep(w.ctx, resumePause); err != nil {
			return err
		}
		start = client.From(position)
	}
}

// read returns the error that ends a call of Options.Watch, and the position after the last event.
func (n *Notifier) read(w *watch, start client.WatchOption, establish func()) (client.Token, error) {
	removals := client.OnlyEvents(client.EventDelete, client.EventExpire)
	for changes, err := range n.opts.Watch(w.ctx, start, removals, client.KeysOnly()) {
		if err != nil {
			return changes.Token, err
		}
		establish() // a watch delivers nothing before it has a position in every shard
		for _, e := range changes.Events {
			n.publish(w, e)
		}
	}
	return client.Token{}, errors.New("the watch has ended")
}

func (n *Notifier) publish(w *watch, e client.Event) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.current == w { // otherwise the event could follow later ones
		n.Classes().publish(e, n.opts.Publish)
	}
}
