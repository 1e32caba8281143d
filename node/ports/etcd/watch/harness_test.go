package watch

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/mvcc"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/data/executor"
	"github.com/ringfort/ringfort/node/data/namespaces"
	"github.com/ringfort/ringfort/shardmap"
)

// records are those of a namespace in memory.
type records struct {
	keys    []string // sorted; some are deleted
	values  map[string][]byte
	steps   int
	changed []collection.Element
	// walkSteps makes pages short.
	walkSteps int
}

func (r *records) Get(key []byte) ([]byte, bool) {
	value, found := r.values[string(key)]
	return value, found
}

func (r *records) Walk(from, to []byte, visit func(key, value []byte) bool) {
	for i, _ := slices.BinarySearch(r.keys, string(from)); i < len(r.keys) && r.keys[i] < string(to); i++ {
		r.steps += r.walkSteps
		if value, found := r.values[r.keys[i]]; found && !visit([]byte(r.keys[i]), value) {
			return
		}
	}
}

func (r *records) Set(key, value []byte) {
	if i, found := slices.BinarySearch(r.keys, string(key)); !found {
		r.keys = slices.Insert(r.keys, i, string(key))
	}
	r.values[string(key)] = value
	r.changed = append(r.changed, collection.Element{Name: key, Value: value})
}

func (r *records) Delete(key []byte)       { delete(r.values, string(key)) }
func (r *records) Recount([]byte, int64)   {}
func (r *records) Count(_, _ []byte) int64 { panic("watches count no keys") }
func (r *records) Keep(int) bool           { return true }
func (r *records) Steps() int              { return r.steps }
func (r *records) Fail(err error)          { panic(err) }

// world is a server, and a cluster with one namespace whose reads and changes can be delayed or lost.
type world struct {
	namespaces.Executor // no test scans

	t         *testing.T
	server    *Server
	namespace namespaces.Namespace
	pool      *clientmem.Pool

	readTime, changeTime  atomic.Int64 // durations
	reads                 atomic.Int64
	down, denied, standby atomic.Bool

	mu        sync.Mutex
	state     mvcc.State
	records   records
	listeners map[chan executor.KeyNotice]struct{}
}

// inWorld runs a test in a bubble, and checks that the server lets go of everything.
func inWorld(t *testing.T, memory int64, test func(*world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, state: mvcc.NewState(), records: records{values: map[string][]byte{}}, listeners: map[chan executor.KeyNotice]struct{}{}}
		w.pool = clientmem.NewPool(memory, func() error { return kverr.New(kverr.Overloaded, "no memory") })
		w.server = New(w)
		w.namespace = namespaces.New(w, nil).Open("n")
		t.Cleanup(func() {
			w.server.Wait()
			if w.pool.InUse() != 0 || len(w.server.feeds) != 0 {
				t.Errorf("%d bytes and %d feeds are left", w.pool.InUse(), len(w.server.feeds))
			}
		})
		test(w)
	})
}

const plenty = 1 << 30

func (w *world) Map() *shardmap.Map      { return nil }
func (w *world) Memory() *clientmem.Pool { return w.pool }

func (w *world) Header(revision int64) *pb.ResponseHeader {
	return &pb.ResponseHeader{Revision: revision}
}

func (w *world) Authorize(context.Context, access.Right, mvcc.Span) error {
	if w.standby.Load() {
		return kverr.New(kverr.WrongCluster, "standby")
	}
	if w.denied.Load() {
		return kverr.New(kverr.Denied, "denied")
	}
	return nil
}

func (w *world) Do(ctx context.Context, ops []*kvv1.Operation, _ executor.Mode) []*kvv1.Answer {
	w.reads.Add(1)
	if w.down.Load() {
		return []*kvv1.Answer{{Error: wire.ErrorToProto(kverr.New(kverr.Unavailable, "down"))}}
	}
	outcome := w.run(must(mvcc.DecodeRequest(must(collection.DecodeCommand(ops[0].Value)).Args[0])))
	_ = clock.Sleep(ctx, time.Duration(w.readTime.Load()))
	return []*kvv1.Answer{{Value: collection.Reply{Kind: collection.KindBulk, Text: outcome}.Encode()}}
}

func (w *world) run(r mvcc.Request) []byte {
	w.mu.Lock()
	defer w.mu.Unlock()
	before := w.state
	w.records.changed = nil
	outcome := mvcc.Run(&w.state, &w.records, r, 0)
	if w.state != before {
		w.notifyLocked(collection.Patch{Elements: w.records.changed})
	}
	return outcome
}

func (w *world) notifyLocked(p collection.Patch) {
	p.Type = collection.Namespace
	p.Elements = append(p.Elements, collection.Element{Name: []byte{1}, Value: w.state.Encode()})
	w.sendLocked(p.Encode())
}

func (w *world) sendLocked(patch []byte) {
	for l := range w.listeners {
		l <- executor.KeyNotice{Kind: executor.Changed, Patch: patch}
	}
}

// interrupt ends the watches of the key.
func (w *world) interrupt() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for l := range w.listeners {
		close(l)
	}
	clear(w.listeners)
}

func (w *world) FollowStored(ctx context.Context, _ []byte) iter.Seq[executor.KeyNotice] {
	return func(yield func(executor.KeyNotice) bool) {
		if clock.Sleep(ctx, time.Duration(w.changeTime.Load())) != nil {
			return
		}
		l := make(chan executor.KeyNotice, 4096)
		l <- executor.KeyNotice{Kind: executor.Following}
		w.mu.Lock()
		w.listeners[l] = struct{}{}
		w.mu.Unlock()
		defer func() {
			w.mu.Lock()
			defer w.mu.Unlock()
			delete(w.listeners, l)
		}()
		for {
			select {
			case c, open := <-l:
				if !open {
					yield(executor.KeyNotice{Kind: executor.Interrupted})
					return
				}
				if clock.Sleep(ctx, time.Duration(w.changeTime.Load())) != nil || !yield(c) {
					return
				}
			case <-ctx.Done():
				return
			}
		}
	}
}

// write takes all steps of a request, and returns its revision.
func (w *world) write(r mvcc.Request) int64 {
	res := must(mvcc.DecodeResponse(w.run(r)))
	for more := res.More; more; {
		more = must(mvcc.DecodeResponse(w.run(&mvcc.Step{}))).More
	}
	return res.Revision
}

func putOf(key string, size int) *mvcc.Put {
	return &mvcc.Put{Key: []byte(key), Value: bytes.Repeat([]byte("v"), size)}
}

func (w *world) put(key string) int64 { return w.write(putOf(key, 1)) }

// fill writes n keys in one revision.
func (w *world) fill(n, size int) int64 {
	var txn mvcc.Txn
	for i := range n {
		txn.Success = append(txn.Success, putOf(fmt.Sprintf("k%05d", i), size))
	}
	return w.write(&txn)
}

func (w *world) revision() int64 { return w.write(&mvcc.Status{}) }

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// pipe is a stream without any buffer for responses.
type pipe struct {
	grpc.ServerStream
	t         *testing.T
	ctx       context.Context
	requests  chan *pb.WatchRequest
	responses chan *pb.WatchResponse
}

func (w *world) open() *pipe { return w.openIn(w.t.Context()) }

func (w *world) openIn(ctx context.Context) *pipe {
	ctx, end := context.WithCancelCause(ctx)
	p := &pipe{t: w.t, ctx: ctx, requests: make(chan *pb.WatchRequest, 1024), responses: make(chan *pb.WatchResponse)}
	go func() { end(w.server.watch(p, w.namespace, w)) }()
	synctest.Wait()
	return p
}

func (p *pipe) Context() context.Context { return p.ctx }

func (p *pipe) Recv() (*pb.WatchRequest, error) {
	select {
	case req := <-p.requests:
		return req, nil
	case <-p.ctx.Done():
		return nil, p.ctx.Err()
	}
}

func (p *pipe) Send(res *pb.WatchResponse) error {
	select {
	case p.responses <- res:
		return nil
	case <-p.ctx.Done():
		return p.ctx.Err()
	}
}

var errSilent = errors.New("the stream is silent")

func (p *pipe) within(limit time.Duration) (*pb.WatchResponse, error) {
	select {
	case res := <-p.responses:
		return res, nil
	case <-p.ctx.Done():
		return nil, context.Cause(p.ctx)
	case <-time.After(limit):
		return nil, errSilent
	}
}

// next does not wait long enough for a periodic check to hide a lost notification.
func (p *pipe) next() *pb.WatchResponse {
	p.t.Helper()
	res, err := p.within(checkEvery / 2)
	if err != nil {
		p.t.Fatal(err)
	}
	return res
}

func describe(res *pb.WatchResponse) string {
	text := fmt.Sprintf("%d at %d:", res.WatchId, res.Header.Revision)
	if res.Created {
		text += " created"
	}
	if res.Canceled {
		text += " canceled"
	}
	if res.CompactRevision != 0 {
		text += fmt.Sprint(" compacted ", res.CompactRevision)
	}
	if res.CancelReason != "" {
		text += " (" + res.CancelReason + ")"
	}
	for _, e := range res.Events {
		text += fmt.Sprintf(" %v %s@%d", e.Type, e.Kv.Key, e.Kv.ModRevision)
		if e.PrevKv != nil {
			text += fmt.Sprint("<", e.PrevKv.ModRevision)
		}
	}
	return text
}

func (p *pipe) expect(want ...string) {
	p.t.Helper()
	for _, text := range want {
		if got := describe(p.next()); got != text {
			p.t.Fatalf("the response is %q, want %q", got, text)
		}
	}
}

func (p *pipe) expectSilence() {
	p.t.Helper()
	if res, err := p.within(checkEvery / 2); err != errSilent {
		p.t.Fatalf("the stream goes on with %v, %v", res, err)
	}
}

func (p *pipe) create(req *pb.WatchCreateRequest) {
	p.requests <- &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: req}}
}

// watch creates a watcher, and takes the response.
func (p *pipe) watch(req *pb.WatchCreateRequest) {
	p.t.Helper()
	p.create(req)
	if res := p.next(); !res.Created || res.Canceled {
		p.t.Fatal(describe(res))
	}
}

func everything(from int64) *pb.WatchCreateRequest {
	return &pb.WatchCreateRequest{RangeEnd: []byte{0}, StartRevision: from}
}

func (p *pipe) cancel(id int64) {
	p.requests <- &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{CancelRequest: &pb.WatchCancelRequest{WatchId: id}}}
}

func (p *pipe) askProgress() {
	p.requests <- &pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}}}
}
