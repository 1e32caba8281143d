package etcddiff

import (
	"context"
	"maps"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
)

// noWatcher is the ID in a refusal, and in the answer to a progress request.
const noWatcher = -1

var watchCall = method{pb.Watch_Watch_FullMethodName, &pb.WatchResponse{}, true, []string{"/v3/watch"}}

func (r *run) useWatch() {
	index := r.IntN(len(r.streams))
	w := r.stream(index)
	switch n := r.IntN(40); {
	case n < 1:
		r.collect(w)
		w.close()
		r.streams[index] = nil
	case n < 3:
		r.watchThroughGateway()
	case n < 5: // These have no answer, so one would disturb the next exchange.
		w.send(pick(r, &pb.WatchRequest{}, cancelRequest(12345)))
	case n < 12:
		r.collect(w)
	case r.IntN(8) < len(w.watchers):
		r.cancel(w, pick(r, slices.Sorted(maps.Keys(w.watchers))...))
	default:
		r.create(w, r.watchRequest())
	}
}

func (r *run) stream(index int) *watchStream {
	if r.streams[index] == nil {
		r.streams[index] = openWatchStream(r.ctx, r.Conn, &r.readers)
	}
	return r.streams[index]
}

func (r *run) watchRequest() *pb.WatchCreateRequest {
	q := &pb.WatchCreateRequest{StartRevision: r.rareRevision(3), PrevKv: r.oneIn(2), Fragment: r.oneIn(3), ProgressNotify: r.oneIn(4)}
	q.Key, q.RangeEnd = r.span(pick(r, 1, 1, 2))
	if r.oneIn(30) {
		q.Key = nil
	}
	if r.oneIn(8) {
		q.StartRevision = r.revision + 1 + r.Int64N(nearFuture)
	}
	if r.oneIn(3) {
		q.WatchId = pick[int64](r, 1, 2, 3, 20, -5, 1<<40)
	}
	for range pick(r, 0, 0, 0, 0, 1, 1, 2) {
		q.Filters = append(q.Filters, pb.WatchCreateRequest_FilterType(r.enum(2)))
	}
	return q
}

// nearFuture is the most revisions that collect writes to reach the start of a watcher.
const nearFuture = 6

func createRequest(q *pb.WatchCreateRequest) *pb.WatchRequest {
	return &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: q}}
}

func cancelRequest(id int64) *pb.WatchRequest {
	return &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{CancelRequest: &pb.WatchCancelRequest{WatchId: id}}}
}

// ask sends a request on a stream, and reports so many responses without events. It returns their ID.
func (r *run) ask(w *watchStream, request *pb.WatchRequest, responses int) int64 {
	e := Exchange{Call: watchCall.name, Request: request}
	id := int64(noWatcher)
	w.send(request)
	for len(e.Responses) < responses && e.Err == nil {
		var response *pb.WatchResponse
		response, e.Err = w.control()
		if e.Err != nil {
			break
		}
		e.Responses = append(e.Responses, response)
		id = response.WatchId
		if response.Canceled {
			break
		}
		w.watchers[id] = &watcher{request: request.GetCreateRequest()}
	}
	r.finish(e)
	return id
}

// create returns the ID of a new watcher. One that would keep the stream from reporting progress is
// canceled at once.
func (r *run) create(w *watchStream, q *pb.WatchCreateRequest) int64 {
	compacted := q.StartRevision > 0 && q.StartRevision < r.compacted
	responses := 1
	if compacted {
		responses = 2
	}
	id := r.ask(w, createRequest(q), responses)
	if id != noWatcher && (compacted || q.StartRevision > r.revision+nearFuture) {
		r.remove(w, id)
	}
	return id
}

func (r *run) cancel(w *watchStream, id int64) {
	r.collect(w)
	r.remove(w, id)
}

func (r *run) remove(w *watchStream, id int64) {
	delete(w.watchers, id)
	r.ask(w, cancelRequest(id), 1)
}

// collectAll leaves no watcher behind the current revision.
func (r *run) collectAll() {
	for _, w := range r.streams {
		r.advance(w)
	}
	for _, w := range r.streams {
		r.reportEvents(w)
	}
}

func (r *run) collect(w *watchStream) {
	r.advance(w)
	r.reportEvents(w)
}

// advance writes until all watchers have started. It writes at least once, so that an answer to an earlier
// progress request cannot pass for a new one.
func (r *run) advance(w *watchStream) {
	if w == nil || len(w.watchers) == 0 {
		return
	}
	target := r.revision + 1
	for _, watcher := range w.watchers {
		target = max(target, watcher.request.StartRevision)
	}
	for range target - r.revision {
		r.call(putCall, &pb.PutRequest{Key: []byte("a"), Value: r.value()})
	}
}

// reportEvents reports the progress of a stream, with the new events of each watcher before it.
func (r *run) reportEvents(w *watchStream) {
	if w == nil || len(w.watchers) == 0 || r.ended {
		return
	}
	progress, err := w.progress(r.revision)
	if err != nil {
		r.report(Exchange{Call: watchCall.name, Request: progressRequest, Err: err})
		return
	}
	e := Exchange{Call: watchCall.name, Request: progressRequest}
	for _, id := range slices.Sorted(maps.Keys(w.watchers)) {
		e.Responses = append(e.Responses, &pb.WatchResponse{WatchId: id, Events: w.watchers[id].events})
		w.watchers[id].events = nil
	}
	e.Responses = append(e.Responses, progress)
	r.finish(e)
}

// watchThroughGateway reads the history up to a put of its own.
func (r *run) watchThroughGateway() {
	r.call(putCall, &pb.PutRequest{Key: []byte("a"), Value: r.value()})
	q := &pb.WatchCreateRequest{Key: []byte("a"), RangeEnd: pick(r, nil, []byte("b")), PrevKv: r.oneIn(2)}
	q.StartRevision = min(r.someRevision(), r.revision)
	if q.StartRevision == 0 {
		q.StartRevision = r.revision
	}
	ctx, cancel := context.WithTimeout(r.ctx, callTimeout)
	defer cancel()
	e := Exchange{Call: watchCall.paths[0], Request: createRequest(q)}
	all := &pb.WatchResponse{}
	e.Err = r.post(ctx, watchCall, &e, func(m proto.Message) bool {
		response := m.(*pb.WatchResponse)
		all.Events = append(all.Events, response.Events...)
		return !response.Canceled && (len(all.Events) == 0 || all.Events[len(all.Events)-1].Kv.ModRevision < r.revision)
	})
	e.Responses = slices.DeleteFunc(e.Responses, func(m proto.Message) bool { return len(m.(*pb.WatchResponse).Events) > 0 })
	e.Responses = append(e.Responses, all)
	r.finish(e)
}
