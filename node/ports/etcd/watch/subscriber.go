package watch

import (
	"context"
	"errors"
	"math"

	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/mvcc"
	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/data/namespaces"
	"github.com/ringfort/ringfort/node/limits/userlimit"
)

const (
	// largestShare is the part of client memory that an idle node is sure to grant one revision.
	largestShare = 16
	// passedBytes is what each event that a watcher reads past counts toward its user's limit.
	passedBytes = 32
)

var errRevisionTooLarge = errors.New("the events of one revision do not fit into the client memory of this node; " +
	"read the keys again, or raise --max-client-memory")

// receiver is where a subscriber sends events. An error ends the subscriber.
type receiver interface {
	// deliver gets whole revisions, which are all that the watcher has up to the given one.
	deliver(w *watcher, events []*event, revision int64) error
	// compacted follows the removal of a watcher that cannot go on before a revision. The reason is nil for an
	// ordinary compaction.
	compacted(w *watcher, revision int64, reason error) error
}

// subscriber has the watchers of one goroutine, which calls step whenever wake is ready.
type subscriber struct {
	server    *Server
	namespace namespaces.Namespace
	receiver  receiver
	usage     *userlimit.User
	pool      *clientmem.Pool
	wake      chan struct{}
	sending   *clientmem.Account // the events that have left the queue or the log

	feed     *feed // nil while there are no watchers
	queue    *queue
	watchers map[*watcher]struct{}
	behind   []*watcher // they take turns, and may have ended
	// reached is the revision up to which the attached watchers have had their events. Progress must wait until
	// it is at least known, which is the highest that the receiver may have learned (EW2).
	reached, known int64
}

func (s *Server) newSubscriber(ctx context.Context, n namespaces.Namespace, r receiver) *subscriber {
	usage := access.From(ctx).Usage
	pool := usage.Memory(s.executor.Memory())
	n.Memory = pool.NewAccount() // for the page that is being read
	q := &queue{wake: make(chan struct{}, 1), memory: pool.NewAccount()}
	return &subscriber{
		server: s, namespace: n, receiver: r, usage: usage, pool: pool, wake: q.wake, sending: pool.NewAccount(),
		queue: q, watchers: make(map[*watcher]struct{}),
	}
}

func (s *subscriber) close() {
	for w := range s.watchers {
		s.remove(w)
	}
}

// add starts a watcher, and returns the current revision.
func (s *subscriber) add(ctx context.Context, w *watcher) (int64, error) {
	inherited := s.feed != nil
	current, err := s.current(ctx)
	if inherited && lost(err) || errors.Is(err, errReplaced) { // that concerns only the earlier watchers
		if err = s.abandon(err); err == nil {
			current, err = s.current(ctx)
		}
	}
	if err != nil {
		s.releaseIfIdle()
		return 0, err
	}
	w.queue = s.queue
	s.watchers[w] = struct{}{}
	if w.start == 0 {
		current = s.feed.attach(w, current+1) - 1 // EW3
		s.known = max(s.known, current)
	} else if w.start <= current || !s.feed.attachAt(w, w.start) {
		w.next = w.start
		s.putBehind(w)
	}
	wake.Up(s.wake) // the feed may have ended
	return current, nil
}

// current is feed.current, and starts the feed if necessary.
func (s *subscriber) current(ctx context.Context) (int64, error) {
	if s.feed == nil {
		s.feed = s.server.acquire(s.namespace)
		s.feed.enter(s.queue)
	}
	revision, err := s.feed.current(ctx)
	s.known = max(s.known, revision)
	return revision, err
}

func (s *subscriber) putBehind(w *watcher) {
	w.behind = true
	s.behind = append(s.behind, w)
	wake.Up(s.wake)
}

// remove accepts a watcher that has ended.
func (s *subscriber) remove(w *watcher) {
	if w.ended {
		return
	}
	w.ended = true
	s.feed.detach(w)
	delete(s.watchers, w)
	s.releaseIfIdle()
}

func (s *subscriber) releaseIfIdle() {
	if s.feed == nil || len(s.watchers) > 0 {
		return
	}
	s.feed.leave(s.queue)
	s.server.release(s.feed)
	s.feed = nil
	s.behind = nil
	s.reached = 0
	s.known = 0
}

// step lets one watcher that is behind read a page, and delivers what is queued.
func (s *subscriber) step(ctx context.Context) error {
	var err error
	if s.feed != nil {
		err = context.Cause(s.feed.life)
	}
	if err == nil && len(s.behind) > 0 {
		err = s.catchUp(ctx)
	}
	if err == nil {
		return s.flush()
	}
	return s.abandon(err)
}

// flush delivers what is queued.
func (s *subscriber) flush() error {
	if s.feed == nil {
		return nil
	}
	b := s.feed.take(s.queue, s.known)
	s.reached = b.revision
	s.sending.Adjust(b.bytes)
	defer s.sending.Release()
	for _, w := range b.fallen {
		s.putBehind(w)
	}
	for _, d := range b.deliveries {
		if err := s.receiver.deliver(d.watcher, d.events, d.events[len(d.events)-1].revision()); err != nil {
			return err
		}
	}
	return nil
}

// abandon cancels all watchers if the history of the namespace has ended (EW5), and returns other errors.
func (s *subscriber) abandon(reason error) error {
	if !lost(reason) {
		return reason
	}
	if err := s.flush(); err != nil {
		return err
	}
	// Clients list again only after a compaction, so it has to look like one that is beyond their position.
	beyond := max(s.reached, s.known) + 2
	for w := range s.watchers {
		if err := s.cancel(w, beyond, reason); err != nil {
			return err
		}
	}
	s.releaseIfIdle()
	return nil
}

func (s *subscriber) cancel(w *watcher, compacted int64, reason error) error {
	s.remove(w)
	return s.receiver.compacted(w, compacted, reason)
}

// catchUp gives the next watcher that is behind its turn.
func (s *subscriber) catchUp(ctx context.Context) error {
	w := s.behind[0]
	s.behind = s.behind[1:]
	w.behind = false
	wake.Up(s.wake)
	if w.ended {
		return nil
	}
	next, more, err := s.replay(ctx, w, w.next, math.MaxInt64)
	if err != nil || w.ended {
		return err
	}
	if more {
		w.next = next
		s.putBehind(w)
		return nil
	}
	// In a busy namespace, the feed is ahead after each read, so the watcher attaches first and then closes the gap.
	for queued := s.feed.attach(w, next); next < queued && err == nil && !w.ended; {
		next, _, err = s.replay(ctx, w, next, queued)
	}
	return err
}

// replay delivers at least one revision of [from, to) if there is one, and returns the next. It cancels the
// watcher if that is impossible.
func (s *subscriber) replay(ctx context.Context, w *watcher, from, to int64) (next int64, more bool, _ error) {
	defer s.sending.Release()
	r := &mvcc.Events{Span: w.span, From: mvcc.Position{Revision: from}, PrevKV: w.prevKV}
	var events []*event
	for bytes := 0; ; {
		page, err := s.read(ctx, r)
		switch {
		case err != nil:
			return 0, false, err
		case from < page.Compacted:
			return 0, false, s.cancel(w, page.Compacted, nil)
		}
		for i := range page.Events {
			if e := &page.Events[i]; e.KV.ModRevision < to && w.wants(e) {
				events = append(events, newEvent(e))
				bytes += events[len(events)-1].memory()
			}
		}
		if err := s.sending.Cover(bytes); err != nil {
			if r.From.Index > 0 && int64(bytes) > s.pool.Limit()/largestShare {
				return 0, false, s.cancel(w, from+1, errRevisionTooLarge)
			}
			return 0, false, kverr.New(kverr.Unavailable, "the watch cannot catch up now: %v", err)
		}
		r.From, more = page.Position, page.More
		if r.From.Index > 0 {
			continue
		}
		next = min(r.From.Revision, to)
		if len(events) > 0 {
			err = s.receiver.deliver(w, events, next-1)
		}
		return next, more, err
	}
}

// read reads as the node, so that a limit of the user slows the watcher down instead of ending it.
func (s *subscriber) read(ctx context.Context, r *mvcc.Events) (mvcc.Response, error) {
	life, cancel := context.WithCancel(s.feed.life)
	defer cancel()
	defer context.AfterFunc(ctx, cancel)()
	defer s.namespace.Memory.Release()
	page, err := readPage(life, s.namespace, r)
	if err != nil {
		return page, err
	}
	if page.Revision < s.known {
		return page, errReplaced
	}
	s.known = page.Revision
	return page, s.usage.Pace(ctx, passedBytes*int(page.Count))
}

// progress returns the revision up to which the attached watchers have had all their events, and whether it
// may be reported (EW2).
func (s *subscriber) progress() (revision int64, ok bool) {
	return s.reached, s.feed != nil && s.reached >= s.known
}
