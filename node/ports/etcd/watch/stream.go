package watch

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/mvcc"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/data/namespaces"
	"github.com/ringfort/ringfort/node/ports/etcd/session"
)

const (
	// ProgressEvery is how often an idle watcher with progress_notify is told the revision. It is well below the
	// five minutes after which Kubernetes compacts.
	ProgressEvery = time.Minute
	// noWatch is the ID in a response that concerns no watcher, or all.
	noWatch = -1
	// watcherOverhead is about the memory of a watcher without its keys.
	watcherOverhead = 384
)

// The reasons of etcd.
var (
	errEmptyRange  = errors.New("mvcc: watcher range is empty")
	errDuplicateID = errors.New("mvcc: duplicate watch ID provided on the WatchStream")
)

var errSlow = kverr.New(kverr.Unavailable, "the watch stream was ended to free memory, because it was read too slowly; resume from the last revision")

// caller is the part of *session.Session that a stream needs.
type caller interface {
	Header(revision int64) *pb.ResponseHeader
	Authorize(context.Context, access.Right, mvcc.Span) error
}

// stream is one call of Watch.
type stream struct {
	*subscriber
	ctx     context.Context
	rpc     pb.Watch_WatchServer
	session caller
	slow    *clientmem.Wait
	memory  *clientmem.Account // of the watchers

	// byID keeps a compacted watcher until the client cancels it, as etcd does.
	byID   map[int64]*watcher
	nextID int64
	owed   int // answers to requests for progress
}

// Watch implements pb.WatchServer.
func (s *Server) Watch(rpc pb.Watch_WatchServer) error {
	c := session.From(rpc.Context())
	return s.watch(rpc, c.Namespace, c)
}

func (s *Server) watch(rpc pb.Watch_WatchServer, n namespaces.Namespace, c caller) error {
	ctx, end := context.WithCancelCause(rpc.Context())
	defer end(nil)
	t := &stream{ctx: ctx, rpc: rpc, session: c, byID: make(map[int64]*watcher)}
	t.subscriber = s.newSubscriber(ctx, n, t)
	t.memory = t.pool.NewAccount()
	t.slow = t.pool.NewWait(func() { end(errSlow) }, t.queue.memory, t.sending)
	t.slow.Backlog = clientmem.Allowance // the queue can begin to grow during a wait
	requests := make(chan *pb.WatchRequest)
	s.running.Go(func() {
		if err := t.receive(requests); !errors.Is(err, io.EOF) { // a client that has no more requests still gets events
			end(err)
		}
	})
	s.running.Go(func() { end(t.run(requests)) })
	select {
	case <-ctx.Done():
		return statusOf(ctx, context.Cause(ctx))
	case <-s.life.Done():
		return errStopping
	}
}

// statusOf returns the error that ends a stream. etcd's client resumes after any that is unavailable, except
// for the one that a client gets if it requires a leader.
func statusOf(ctx context.Context, err error) error {
	requiresLeader := slices.Contains(metadata.ValueFromIncomingContext(ctx, rpctypes.MetadataRequireLeaderKey), rpctypes.MetadataHasLeader)
	switch {
	case errors.Is(err, errCutOff) && requiresLeader:
		return rpctypes.ErrGRPCNoLeader
	case errors.Is(err, errCutOff), kverr.KindOf(err) == kverr.Overloaded:
		return status.Error(codes.Unavailable, "ringfort: "+err.Error())
	case errors.Is(err, context.Canceled):
		return rpctypes.ErrGRPCWatchCanceled
	}
	return err
}

func (t *stream) receive(to chan<- *pb.WatchRequest) error {
	for {
		req, err := t.rpc.Recv()
		if err != nil {
			return err
		}
		t.usage.Exempt(t.ctx)
		select {
		case to <- req:
		case <-t.ctx.Done():
			return t.ctx.Err()
		}
	}
}

func (t *stream) run(requests <-chan *pb.WatchRequest) (err error) {
	defer func() {
		for _, w := range t.byID {
			t.forget(w)
		}
	}()
	tick := time.NewTicker(ProgressEvery)
	defer tick.Stop()
	for err == nil {
		select {
		case req := <-requests:
			err = t.serve(req)
		case <-t.wake:
			err = t.step(t.ctx)
		case <-tick.C:
			err = t.notifyProgress()
		case <-t.ctx.Done():
			err = t.ctx.Err()
		}
		if err == nil {
			err = t.answerProgress()
		}
		t.slow.Reset()
	}
	return err
}

// serve ignores an unknown request, as etcd does.
func (t *stream) serve(req *pb.WatchRequest) error {
	switch {
	case req.GetCreateRequest() != nil:
		return t.create(req.GetCreateRequest())
	case req.GetCancelRequest() != nil:
		return t.cancelByID(req.GetCancelRequest().WatchId)
	case req.GetProgressRequest() != nil && len(t.watchers) > 0:
		t.owed++
		_, err := t.sync()
		return err
	}
	return nil
}

// sync returns the current revision, after it has delivered what the feed has up to there.
func (t *stream) sync() (int64, error) {
	if t.feed == nil {
		return t.revision()
	}
	revision, err := t.current(t.ctx)
	if err != nil {
		return 0, t.abandon(err)
	}
	return revision, t.flush()
}

// revision returns the current revision without a feed, or 0 if the namespace serves no clients.
func (t *stream) revision() (int64, error) {
	defer t.namespace.Memory.Release()
	revision, err := readRevision(t.server.life, t.namespace)
	if lost(err) {
		return 0, nil
	}
	return revision, err
}

func watcherOf(req *pb.WatchCreateRequest) *watcher {
	w := &watcher{
		id: req.WatchId, span: mvcc.Span{Key: req.Key, End: req.RangeEnd}, start: req.StartRevision,
		prevKV: req.PrevKv, fragment: req.Fragment, progressNotify: req.ProgressNotify,
		noPut:    slices.Contains(req.Filters, pb.WatchCreateRequest_NOPUT),
		noDelete: slices.Contains(req.Filters, pb.WatchCreateRequest_NODELETE),
	}
	if len(w.span.Key) == 0 {
		w.span.Key = []byte{0}
	}
	return w
}

// memory counts the keys twice, because the index has a copy.
func (w *watcher) memory() int { return watcherOverhead + 2*(len(w.span.Key)+len(w.span.End)) }

func (t *stream) create(req *pb.WatchCreateRequest) error {
	w := watcherOf(req)
	if reason := t.admit(w); status.Code(reason) == codes.Unavailable { // another node may serve it
		return reason
	} else if reason != nil {
		return t.refuse(reason)
	}
	revision, err := t.add(t.ctx, w)
	if err != nil {
		t.uncharge(w)
		if lost(err) {
			return t.refuse(fmt.Errorf("ringfort: %w", err))
		}
		return err
	}
	if w.id == 0 {
		for t.byID[t.nextID] != nil {
			t.nextID++
		}
		w.id = t.nextID
		t.nextID++
	}
	t.byID[w.id] = w
	return t.send(&pb.WatchResponse{Header: t.session.Header(revision), WatchId: w.id, Created: true})
}

// admit checks a watcher in etcd's order, and charges it.
func (t *stream) admit(w *watcher) (reason error) {
	if w.start < 0 {
		return rpctypes.ErrCompacted
	}
	if err := t.authorize(w); err != nil {
		return err
	}
	if len(w.span.End) > 0 && !w.span.Unbounded() && bytes.Compare(w.span.Key, w.span.End) >= 0 {
		return errEmptyRange
	}
	if w.id != 0 && t.byID[w.id] != nil {
		return errDuplicateID
	}
	if err := t.usage.AddWatch(); err != nil {
		return err
	}
	if err := t.memory.Reserve(w.memory()); err != nil {
		t.usage.RemoveWatches(1)
		return err
	}
	return nil
}

func (t *stream) authorize(w *watcher) error {
	return session.Error(t.session.Authorize(t.ctx, access.Read, w.span))
}

func (t *stream) uncharge(w *watcher) {
	t.usage.RemoveWatches(1)
	t.memory.Adjust(-w.memory())
}

func (t *stream) refuse(reason error) error {
	revision, err := t.sync()
	if err != nil {
		return err
	}
	return t.send(&pb.WatchResponse{Header: t.session.Header(revision), WatchId: noWatch, Created: true, Canceled: true, CancelReason: reason.Error()})
}

func (t *stream) cancelByID(id int64) error {
	w := t.byID[id]
	if w == nil {
		return nil
	}
	revision, err := t.sync()
	if err != nil || t.byID[id] == nil { // it may have lost its permission
		return err
	}
	t.forget(w)
	return t.send(&pb.WatchResponse{Header: t.session.Header(revision), WatchId: id, Canceled: true})
}

func (t *stream) forget(w *watcher) {
	t.remove(w)
	delete(t.byID, w.id)
	t.uncharge(w)
}
