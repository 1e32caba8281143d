package watch

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

// This file sends the events, the progress and the end of a watcher.

const (
	// responseBytes bounds a response with several revisions, so that only a large revision can exceed the limit
	// of a client.
	responseBytes = 1 << 20
	// fragmentBytes is etcd's default.
	fragmentBytes = 2 << 20
)

func (t *stream) send(res *pb.WatchResponse) error {
	t.slow.Begin()
	defer t.slow.End()
	return t.rpc.Send(res)
}

// permits cancels a watcher whose user may no longer read its keys. Other refusals end the stream.
func (t *stream) permits(w *watcher) (bool, error) {
	reason := t.authorize(w)
	if status.Code(reason) != codes.PermissionDenied {
		return reason == nil, reason
	}
	t.forget(w)
	return false, t.send(&pb.WatchResponse{Header: t.session.Header(0), WatchId: w.id, Canceled: true, CancelReason: reason.Error()})
}

func (t *stream) deliver(w *watcher, events []*event, revision int64) error {
	w.busy = true
	for len(events) > 0 {
		if ok, err := t.permits(w); !ok {
			return err
		}
		n, bytes := fitting(events)
		res := &pb.WatchResponse{Header: t.session.Header(revision), WatchId: w.id, Events: make([]*mvccpb.Event, n)}
		for i, e := range events[:n] {
			res.Events[i] = e.plain
			if w.prevKV {
				res.Events[i] = e.withPrev
			}
		}
		if n < len(events) {
			res.Header.Revision = events[n-1].revision()
		}
		events = events[n:]
		send := t.send
		if w.fragment && bytes > responseBytes {
			send = t.sendFragments
		}
		if err := t.usage.Pace(t.ctx, bytes); err != nil {
			return err
		}
		if err := send(res); err != nil {
			return err
		}
	}
	return nil
}

// fitting returns how many events go into one response, which is at least one revision, and about their size.
func fitting(events []*event) (n, bytes int) {
	size := 0
	for i, e := range events {
		size += e.Size()
		if size > responseBytes && n > 0 {
			break
		}
		if i+1 == len(events) || events[i+1].revision() != e.revision() {
			n, bytes = i+1, size
		}
	}
	return n, bytes
}

// sendFragments divides a response into messages below fragmentBytes, each with at least one event.
func (t *stream) sendFragments(whole *pb.WatchResponse) error {
	for rest := whole.Events; len(rest) > 0; {
		part := &pb.WatchResponse{Header: whole.Header, WatchId: whole.WatchId, Fragment: true}
		n := 0
		for size := proto.Size(part); n < len(rest); n++ {
			size += proto.Size(&pb.WatchResponse{Events: rest[n : n+1]})
			if size >= fragmentBytes && n > 0 {
				break
			}
		}
		part.Events, rest = rest[:n], rest[n:]
		part.Fragment = len(rest) > 0
		if err := t.send(part); err != nil {
			return err
		}
	}
	return nil
}

// compacted sends a header without a revision, as etcd does.
func (t *stream) compacted(w *watcher, revision int64, reason error) error {
	res := &pb.WatchResponse{Header: t.session.Header(0), WatchId: w.id, Canceled: true, CompactRevision: revision}
	if reason != nil {
		res.CancelReason = "ringfort: " + reason.Error()
	}
	return t.send(res)
}

// answerProgress answers the requests for progress once all watchers have caught up. Like etcd, it drops them
// if a watcher has been compacted or begins in the future.
func (t *stream) answerProgress() error {
	if len(t.watchers) == 0 {
		t.owed = 0
	}
	revision, ok := t.progress()
	if t.owed == 0 || !ok || len(t.behind) > 0 {
		return nil
	}
	owed := t.owed
	t.owed = 0
	for _, w := range t.byID {
		if w.ended || w.start > revision {
			return nil
		}
	}
	for range owed {
		if err := t.send(&pb.WatchResponse{Header: t.session.Header(revision), WatchId: noWatch}); err != nil {
			return err
		}
	}
	return nil
}

// notifyProgress serves progress_notify, and finds idle watchers that have lost their permission.
func (t *stream) notifyProgress() error {
	if err := t.flush(); err != nil {
		return err
	}
	for w := range t.watchers {
		permitted, err := t.permits(w)
		revision, ok := t.progress()
		if permitted && ok && w.progressNotify && !w.busy && !w.behind && w.start <= revision {
			err = t.send(&pb.WatchResponse{Header: t.session.Header(revision), WatchId: w.id})
		}
		if err != nil {
			return err
		}
		w.busy = false
	}
	return nil
}
