package etcddiff

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
)

// watchStream sorts the events of one stream by watcher, since their order among watchers is not defined.
type watchStream struct {
	close     context.CancelFunc
	stream    pb.Watch_WatchClient
	responses chan *pb.WatchResponse
	err       error // is set before responses is closed
	watchers  map[int64]*watcher
}

type watcher struct {
	request  *pb.WatchCreateRequest
	events   []*mvccpb.Event // since they were last reported
	complete int64           // the last revision that may have no more events
}

func openWatchStream(ctx context.Context, conn *grpc.ClientConn, readers *sync.WaitGroup) *watchStream {
	ctx, cancel := context.WithCancel(ctx)
	w := &watchStream{close: cancel, responses: make(chan *pb.WatchResponse, 1024), watchers: map[int64]*watcher{}}
	w.stream, w.err = pb.NewWatchClient(conn).Watch(ctx)
	readers.Go(func() {
		defer close(w.responses)
		for w.err == nil {
			var response *pb.WatchResponse
			response, w.err = w.stream.Recv()
			if w.err != nil {
				return
			}
			select {
			case w.responses <- response:
			case <-ctx.Done():
			}
		}
	})
	return w
}

// send leaves an error to the next receive.
func (w *watchStream) send(request *pb.WatchRequest) {
	if w.stream != nil {
		_ = w.stream.Send(request)
	}
}

var errSilent = errors.New("the watch stream does not answer")

// receive returns the next response without events.
func (w *watchStream) receive(timeout <-chan time.Time) (*pb.WatchResponse, error) {
	for {
		select {
		case <-timeout:
			return nil, errSilent
		case response, open := <-w.responses:
			if !open {
				return nil, w.err
			}
			if len(response.Events) == 0 {
				return response, nil
			}
			if err := w.watchers[response.WatchId].add(response); err != nil {
				return nil, fmt.Errorf("watcher %d: %w", response.WatchId, err)
			}
		}
	}
}

// control returns the next response that creates or cancels a watcher.
func (w *watchStream) control() (*pb.WatchResponse, error) {
	for timeout := time.After(callTimeout); ; {
		response, err := w.receive(timeout)
		if err != nil || response.Created || response.Canceled {
			return response, err
		}
	}
}

var progressRequest = &pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}}}

// progress waits until the stream has reached a revision. etcd ignores the request while a watcher lags.
func (w *watchStream) progress(revision int64) (*pb.WatchResponse, error) {
	const repeatAfter = 20 * time.Millisecond
	for range callTimeout / repeatAfter {
		w.send(progressRequest)
		for timeout := time.After(repeatAfter); ; {
			response, err := w.receive(timeout)
			if errors.Is(err, errSilent) {
				break
			}
			if err != nil || response.Created || response.Canceled || response.WatchId == noWatcher && response.Header.GetRevision() >= revision {
				return response, err
			}
		}
	}
	return nil, errSilent
}

// maxFragmentBytes is etcd's default.
const maxFragmentBytes = 2 << 20

// add checks what etcd promises about the grouping of events.
func (w *watcher) add(response *pb.WatchResponse) error {
	first := response.Events[0].Kv.GetModRevision()
	last := response.Events[len(response.Events)-1].Kv.GetModRevision()
	switch {
	case w == nil:
		return errors.New("it has events, but does not exist")
	case response.Created || response.Canceled || response.Header.GetRevision() < last:
		return fmt.Errorf("revision %d comes with the wrong flags or the header %v", last, response.Header)
	case first <= w.complete:
		return fmt.Errorf("revision %d has more events after its end", first)
	case response.Fragment && !w.request.Fragment:
		return errors.New("it has not asked for fragments")
	case w.request.Fragment && w.request.StartRevision == 0 && len(response.Events) > 1 && proto.Size(response) > maxFragmentBytes:
		// etcd does not divide old events that overtake the creation of their watcher.
		return fmt.Errorf("a response has %d bytes", proto.Size(response))
	}
	if !response.Fragment {
		w.complete = last
	}
	w.events = append(w.events, response.Events...)
	return nil
}
