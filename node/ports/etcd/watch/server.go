package watch

import (
	"context"
	"errors"
	"iter"
	"sync"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/mvcc"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/data/executor"
	"github.com/ringfort/ringfort/node/data/namespaces"
)

var errStopping = kverr.New(kverr.Unavailable, "this node is stopping; use another node")

// Executor is the part of *executor.Executor that watches need.
type Executor interface {
	FollowStored(ctx context.Context, key []byte) iter.Seq[executor.KeyNotice]
	Memory() *clientmem.Pool
}

// Server implements pb.WatchServer.
type Server struct {
	pb.UnimplementedWatchServer
	executor Executor
	// life has the identity of the node, because a feed serves all users.
	life    context.Context
	stop    context.CancelCauseFunc
	running sync.WaitGroup

	mu    sync.Mutex
	feeds map[string]*feed // by namespace
}

// New returns a server, which costs nothing while it has no watchers.
func New(e Executor) *Server {
	s := &Server{executor: e, feeds: make(map[string]*feed)}
	s.life, s.stop = context.WithCancelCause(executor.Identified(access.With(context.Background(), access.Node())))
	return s
}

// Stop ends all streams and all calls of Events, and refuses new ones.
func (s *Server) Stop() { s.stop(errStopping) }

// Wait returns when no goroutine is left. It must follow Stop and the end of all calls.
func (s *Server) Wait() { s.running.Wait() }

// Events yields the events of a span from a revision on. They are shared, and must not be changed. It checks
// no permissions. It ends with mvcc.ErrCompacted if events are missing, and then the caller must read its keys
// again.
func (s *Server) Events(ctx context.Context, n namespaces.Namespace, span mvcc.Span, from int64) iter.Seq2[*mvcc.Event, error] {
	return func(yield func(*mvcc.Event, error) bool) {
		sub := s.newSubscriber(ctx, n, yielder(yield))
		defer sub.close()
		if err := sub.usage.AddWatch(); err != nil {
			yield(nil, err)
			return
		}
		defer sub.usage.RemoveWatches(1)
		_, err := sub.add(ctx, &watcher{span: span, start: from})
		for err == nil {
			select {
			case <-sub.wake:
				err = sub.step(ctx)
			case <-ctx.Done():
				err = ctx.Err()
			}
		}
		if !errors.Is(err, errBreak) {
			yield(nil, err)
		}
	}
}

var errBreak = errors.New("the loop has ended")

// yielder is the receiver of Events.
type yielder func(*mvcc.Event, error) bool

func (yield yielder) deliver(_ *watcher, events []*event, _ int64) error {
	for _, e := range events {
		if !yield(&e.Event, nil) {
			return errBreak
		}
	}
	return nil
}

func (yielder) compacted(*watcher, int64, error) error { return mvcc.ErrCompacted }

// acquire returns the feed of a namespace, which runs until the last release.
func (s *Server) acquire(n namespaces.Namespace) *feed {
	s.mu.Lock()
	defer s.mu.Unlock()
	f := s.feeds[n.Name()]
	if f == nil || f.life.Err() != nil {
		n.Memory = nil // it has one page at a time, which belongs to no client
		f = newFeed(s.life, n)
		s.feeds[n.Name()] = f
		s.running.Go(func() { f.follow(s.executor) })
	}
	f.users++
	return f
}

func (s *Server) release(f *feed) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f.users--
	if f.users > 0 {
		return
	}
	f.end(context.Canceled)
	if s.feeds[f.namespace.Name()] == f {
		delete(s.feeds, f.namespace.Name())
	}
}
