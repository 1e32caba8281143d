package rangeread

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/data/executor"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// heartbeatEvery keeps proxies from closing an idle stream.
	heartbeatEvery = 10 * time.Second
	// recheckEvery is how often an idle watch is authorized again. It also limits the progress
	// events that follow changes without an id, and those that report a stall.
	recheckEvery = time.Second
	// refusalWait is how long a resumed watch delays its first event while nothing happens. The client
	// library does not confirm such a watch, and only an HTTP status stops an EventSource from reconnecting
	// forever with a position that is refused.
	refusalWait = time.Second
	// memoryWait is how long an event waits for client memory. Slow clients are evicted well before.
	memoryWait = 30 * time.Second
	// memoryRetry is how often such an event is fetched again.
	memoryRetry = time.Second
)

// Watch asks for a stream of changes.
type Watch struct {
	Keys     []client.Keys
	Types    []client.EventType // nil selects all
	KeysOnly bool
	AnyType  bool
	Previous bool
	From     client.Token // zero starts now, or at Since
	Since    *time.Time
	UntilNow bool
	// PeriodicPositions says that the Output sends no position with changes, so Progress must follow
	// them soon (docs/design/watches.md).
	PeriodicPositions bool
}

// Output is how a port sends a watch to its client. The first call that sends something is Progress.
type Output interface {
	// Progress sends a position, and the cause of a stall unless that is nil.
	Progress(position client.Token, stall error) error
	// Estimate returns about how many bytes a key and its value take, so that there is no need to encode
	// what does not fit in memory.
	Estimate(key string, value []byte) int
	// Encode returns the size of the changes that follow a position, and a function that sends them.
	Encode(before client.Token, changes client.Changes) (size int, send func() error)
}

// CollectionError ends a watch that cannot show a collection.
type CollectionError struct {
	// ResumeAfter is the position after the collection.
	ResumeAfter client.Token
	Err         error
}

func (e *CollectionError) Error() string { return e.Err.Error() }
func (e *CollectionError) Unwrap() error { return e.Err }

// errEnded follows the last notice of a watch with UntilNow.
var errEnded = errors.New("the watch has reached the present")

// notice is one result of the executor's watch.
type notice struct {
	client.Changes
	err error
}

// Run sends changes until the watch fails, ctx ends or stopping is closed. It returns no error only when a
// watch with UntilNow is complete. The client has been sent every change up to the position that it returns.
func (w Watch) Run(ctx context.Context, e *executor.Executor, out Output, memory *clientmem.Account, stopping <-chan struct{}) (client.Token, error) {
	s := &stream{Watch: w, ctx: ctx, executor: e, out: out, memory: memory, position: w.From}
	err := s.run(stopping)
	if err == errEnded {
		err = s.begin()
	}
	return s.position, err
}

// stream is a watch under way.
type stream struct {
	Watch
	ctx      context.Context
	executor *executor.Executor
	out      Output
	memory   *clientmem.Account

	open     bool         // the first position has been sent
	position client.Token // the client has been sent every change up to here
	behind   bool         // a change was sent after the last position
	stall    error        // the cause of a stall that the client has not been told of

	notices     <-chan notice    // nil while an event waits for memory
	unsubscribe func()           // ends the watch behind notices, and may be repeated
	retry       <-chan time.Time // when to subscribe again
	refusedAt   time.Time        // since when an event has been waiting for memory, or zero
	refusedKey  string           // a key of that event
}

// subscribe starts the executor's watch at the current position.
func (s *stream) subscribe() {
	opts := []client.WatchOption{client.ProgressEvery(heartbeatEvery), client.WithStalls()}
	if s.Types != nil {
		opts = append(opts, client.OnlyEvents(s.Types...))
	}
	if s.AnyType {
		opts = append(opts, client.AnyType())
	}
	if s.KeysOnly {
		opts = append(opts, client.KeysOnly())
	}
	if !s.position.IsZero() {
		opts = append(opts, client.From(s.position))
	} else if s.Since != nil {
		opts = append(opts, client.Since(*s.Since))
	}
	if s.Previous {
		opts = append(opts, client.WithPreviousValues())
	}
	if s.UntilNow {
		opts = append(opts, client.UntilNow())
	}
	ctx, cancel := context.WithCancel(s.ctx)
	notices := make(chan notice) // unbuffered: a slow client delays the watch itself
	var receiver sync.WaitGroup
	receiver.Go(func() {
		for changes, err := range s.executor.Watch(ctx, s.Keys, opts...) {
			select {
			case notices <- notice{changes, err}:
			case <-ctx.Done():
				return
			}
		}
		select { // after an error, nobody receives this
		case notices <- notice{err: errEnded}:
		case <-ctx.Done():
		}
	})
	s.notices, s.unsubscribe = notices, func() { cancel(); receiver.Wait() }
}

// awaitMemory handles an event that was refused memory, which other clients may be holding. The
// stream frees what it has fetched, so that it is not evicted with them, and fetches it again later.
func (s *stream) awaitMemory(changes client.Changes, refusal error) error {
	if s.refusedAt.IsZero() {
		s.refusedAt, s.refusedKey = time.Now(), changes.Events[0].Key
	}
	if time.Since(s.refusedAt) >= memoryWait {
		return s.executor.NoteRefusedWatch(refusal)
	}
	s.unsubscribe()
	s.notices, s.retry = nil, time.After(memoryRetry)
	return nil
}

// run forwards notices until the watch fails, the client leaves or the server stops.
func (s *stream) run(stopping <-chan struct{}) (err error) {
	s.subscribe()
	defer func() { s.unsubscribe() }()
	wait := refusalWait
	if s.From.IsZero() {
		wait = executor.Timeout
	}
	opening, recheck := time.NewTimer(wait), time.NewTicker(recheckEvery)
	defer opening.Stop()
	defer recheck.Stop()
	for err == nil {
		select {
		case n := <-s.notices:
			err = s.forward(n)
		case <-s.retry:
			s.subscribe()
		case <-opening.C:
			err = s.begin()
		case <-recheck.C:
			err = s.recheck()
		case <-stopping:
			err = kverr.New(kverr.Unavailable, "this node is stopping; use another node")
		case <-s.ctx.Done():
			err = kverr.New(kverr.Unavailable, "the connection was closed")
		}
	}
	return err
}

func (s *stream) recheck() error {
	if err := s.executor.AuthorizeWatch(s.ctx, s.Keys); err != nil || !s.open || !s.behind && s.stall == nil {
		return err
	}
	return s.progress()
}

// begin sends the starting position, unless it has done so.
func (s *stream) begin() error {
	switch {
	case s.open:
		return nil
	case s.stall != nil && kverr.KindOf(s.stall) == kverr.Overloaded:
		return s.stall
	case s.position.IsZero() && s.stall != nil:
		return kverr.New(kverr.Unavailable, "the watch could not be established on every shard within %v: %v", executor.Timeout, s.stall)
	case s.position.IsZero():
		return kverr.New(kverr.Unavailable, "the watch could not be established on every shard within %v; see kvctl cluster status", executor.Timeout)
	}
	s.open = true
	return s.progress()
}

func (s *stream) forward(n notice) error {
	switch {
	case kverr.KindOf(n.err) == kverr.WrongType:
		return &CollectionError{ResumeAfter: n.Token, Err: n.err}
	case n.err != nil:
		return n.err
	case n.Kind == client.Stalled:
		s.stall = n.Err
		return nil
	case n.Kind == client.Resumed:
		return nil
	case n.Kind == client.Progress:
		if s.position = n.Token; s.open {
			return s.progress()
		}
		s.stall = nil // the watch is established
		return s.begin()
	}
	if err := s.begin(); err != nil {
		return err
	}
	defer s.memory.Release()
	for _, e := range n.Events {
		size := s.out.Estimate(e.Key, e.Value)
		if e.Previous != nil {
			size += s.out.Estimate("", e.Previous.Value)
		}
		if err := s.memory.Reserve(size); err != nil {
			return s.awaitMemory(n.Changes, err)
		}
	}
	size, send := s.out.Encode(s.position, n.Changes)
	if err := s.memory.Cover(size); err != nil {
		return s.awaitMemory(n.Changes, err)
	}
	if err := access.From(s.ctx).Usage.Pace(s.ctx, size); err != nil {
		return err
	}
	if s.purged(n.Changes) {
		return kverr.New(kverr.Compacted, "changes that were waiting for this client have been purged; read the keys again")
	}
	if n.Covers(s.refusedKey) { // other shards can deliver while that event still waits
		s.refusedAt = time.Time{}
	}
	s.position, s.behind = n.Token, s.PeriodicPositions
	return send()
}

// purged reports whether a purge has overtaken changes in the queue of the executor's watch (HF10).
func (s *stream) purged(changes client.Changes) bool {
	floors := s.executor.Map().Purged()
	return len(floors) > 0 && slices.ContainsFunc(changes.Events, func(e client.Event) bool {
		slot := shardmap.SlotOf(database.From(s.ctx).Store([]byte(e.Key)))
		return changes.Version <= floors.Of(shardmap.Arc{From: slot, To: slot + 1})
	})
}

func (s *stream) progress() error {
	stall := s.stall
	s.behind, s.stall = false, nil
	return s.out.Progress(s.position, stall)
}
