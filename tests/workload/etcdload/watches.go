package etcdload

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/tests/checker/revisions"
)

// allWatches is the ID in the response to a progress request.
const allWatches = -1

// cursor is a watch that outlives its streams.
type cursor struct {
	request *pb.WatchCreateRequest // without an ID and a revision
	next    atomic.Int64           // where it resumes, or 0 for the present
	current *revisions.Watch       // on the present stream, from its creation to its cancellation
}

func (l *Load) newCursor(r *pb.WatchCreateRequest, next int64) *cursor {
	cur := &cursor{request: r}
	cur.next.Store(next)
	l.cursors = append(l.cursors, cur)
	return cur
}

func (l *Load) startWatchers() {
	logger := l.newClient(l.ctx)
	l.watchers.Go(func() { logger.roam([]*cursor{l.log}, 0) })
	roamer := l.newClient(l.ctx)
	cursors := []*cursor{roamer.anyCursor(), roamer.anyCursor(), roamer.anyCursor(), roamer.anyCursor()}
	l.watchers.Go(func() { roamer.roam(cursors, 2*time.Second) })
	for range 2 {
		c := l.newClient(l.ctx)
		cur := l.newCursor(&pb.WatchCreateRequest{Key: []byte(sharedKey(sharedKeys - 2)), RangeEnd: []byte(lastKey + "0"), PrevKv: c.oneIn(2)}, 1)
		l.watchers.Go(func() { c.stay(cur) })
	}
}

func (c *client) anyCursor() *cursor {
	r := &pb.WatchCreateRequest{PrevKv: c.oneIn(2)}
	r.Key, r.RangeEnd = c.anySpan()
	switch c.rng.IntN(8) {
	case 0:
		r.Key, r.RangeEnd = []byte(bulkStart), []byte{0}
	case 1:
		r.Key, r.RangeEnd = []byte("lease/"), []byte("lease0")
	case 2:
		r.Filters = append(r.Filters, pb.WatchCreateRequest_FilterType(c.rng.IntN(2)))
	}
	return c.newCursor(r, c.rng.Int64N(2))
}

// watched returns an error unless all watches have passed the last revision.
func (l *Load) watched() error {
	revision := l.final.Load()
	for _, cur := range l.cursors {
		if next := cur.next.Load(); next <= revision {
			return fmt.Errorf("{%v} waits for revision %d of %d", cur.request, next, revision)
		}
	}
	return nil
}

// roam goes from node to node, and asks for progress. It may stay away until its watches are compacted.
func (c *client) roam(cursors []*cursor, longestAbsence time.Duration) {
	for c.rest(0, retryPause) {
		// As in etcd, a stream gets no progress while one of its watches begins after the last revision.
		if final := c.final.Load(); final > 0 {
			cursors = slices.DeleteFunc(cursors, func(cur *cursor) bool { return cur != c.log && cur.next.Load() > final })
		}
		if len(cursors) == 0 {
			return
		}
		ctx, cancel := context.WithCancel(c.ctx) // without a deadline, like a real watch
		leave := time.AfterFunc(c.between(100*time.Millisecond, 2*time.Second), cancel)
		c.follow(ctx, cursors, c.between(100*time.Millisecond, time.Second))
		leave.Stop()
		cancel()
		if longestAbsence > 0 && c.oneIn(3) {
			c.rest(0, longestAbsence)
		}
		if longestAbsence > 0 && c.oneIn(4) {
			cursors[0].next.Store(0)
		}
	}
}

// stay keeps each stream until it fails, and sends nothing that could wake a watch that is stuck.
func (c *client) stay(cur *cursor) {
	for c.rest(0, retryPause) {
		c.follow(c.ctx, []*cursor{cur}, 0)
	}
}

// follow watches on one node, until the stream fails or all its watches are compacted.
func (c *client) follow(ctx context.Context, cursors []*cursor, progressEvery time.Duration) {
	node := c.anyNode()
	var watches []*revisions.Watch
	for i, cur := range cursors {
		cur.current = nil
		r := proto.CloneOf(cur.request)
		r.WatchId = int64(i + 1)
		r.StartRevision = cur.next.Load()
		watches = append(watches, &revisions.Watch{Node: node, Call: c.now(), Request: r})
	}
	ctx, cancel := context.WithCancel(ctx)
	var sending sync.WaitGroup
	stream, err := pb.NewWatchClient(c.conns[node]).Watch(ctx)
	if err == nil {
		delay := c.between(0, 50*time.Millisecond)
		sending.Go(func() { send(stream, watches, delay, progressEvery) })
		err = c.receive(stream, cursors, watches)
	}
	cancel()
	sending.Wait()
	if err != nil && !revisions.Transient(err) && status.Code(err) != codes.FailedPrecondition {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.failed = errors.Join(c.failed, fmt.Errorf("a watch on n%d at %v: %w", node+1, c.o.Now(), err))
	}
}

// send creates watches. Unless every is 0, it asks for progress, also while they are catching up. It leaves
// the stream's error to Recv.
func send(stream pb.Watch_WatchClient, watches []*revisions.Watch, delay, every time.Duration) {
	progress := &pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{ProgressRequest: new(pb.WatchProgressRequest)}}
	for _, w := range watches {
		_ = stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: w.Request}})
		if every > 0 {
			_ = stream.Send(progress)
		}
		_ = clock.Sleep(stream.Context(), delay)
	}
	for every > 0 && clock.Sleep(stream.Context(), every) == nil {
		_ = stream.Send(progress)
	}
}

func (c *client) receive(stream pb.Watch_WatchClient, cursors []*cursor, watches []*revisions.Watch) error {
	for left := len(cursors); left > 0; {
		res, err := stream.Recv()
		if err != nil {
			return err
		}
		m := revisions.Message{At: c.now(), WatchResponse: res}
		if res.Canceled && res.CompactRevision == 0 {
			return fmt.Errorf("it was canceled: %v", res)
		}
		if res.Canceled {
			left--
		}
		delivered := res.WatchId == allWatches
		for i, cur := range cursors {
			own := res.WatchId == watches[i].Request.WatchId
			if own && res.Created {
				c.begin(cur, watches[i])
			}
			if cur.current != nil && (own || res.WatchId == allWatches) {
				c.deliver(cur, m)
				delivered = true
			}
		}
		if !delivered {
			return fmt.Errorf("a response belongs to no watch: %v", res)
		}
	}
	return nil
}

func (c *client) begin(cur *cursor, w *revisions.Watch) {
	cur.current = w
	c.mu.Lock()
	defer c.mu.Unlock()
	c.history.Watches = append(c.history.Watches, w)
}

func (c *client) deliver(cur *cursor, m revisions.Message) {
	cur.current.Messages = append(cur.current.Messages, m)
	cur.next.Store(revisions.Next(cur.next.Load(), m.WatchResponse))
	if cur == c.log {
		c.history.Log = append(c.history.Log, m.Events...) // only this goroutine writes the log
	}
	if m.Canceled {
		cur.current = nil
		cur.next.Store(m.CompactRevision)
	}
}
