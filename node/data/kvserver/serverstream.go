package kvserver

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/status"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/node/limits/userlimit"
	"github.com/ringfort/ringfort/shardmap"
)

// streamKind is a kind of call in which the server streams.
type streamKind uint8

const (
	scanStream streamKind = iota
	watchStream
	sharedWatchStream
	idleScanStream
	holdStream
	pacedScanStream
	routedStream
	numStreamKinds
)

func (k streamKind) String() string {
	return [...]string{"scan", "watch", "Watches.Stream", "idle scan", "hold", "long scan", "Keyspace"}[k]
}

// serverStream is one such call. What it sends comes from one goroutine, which the
// Server waits for: the handler must return for gRPC to free it from Send.
type serverStream struct {
	server *Server
	kind   streamKind
	bulk   bool // as in caller
	usage  *userlimit.User
	ctx    context.Context // of the sending; ends with the call and with the server's draining
	stall  *time.Timer
	charge int         // bytes of memory it is charged with; the sending goroutine's
	idle   atomic.Bool // it is between two scans
	paced  bool        // it has given up its place; the sending goroutine's
	// readers receive from the client. They too are freed only when the handler returns.
	readers sync.WaitGroup
}

// serveStream runs a call: send is given the stream and returns the call's error.
func (s *Server) serveStream(rpc context.Context, kind streamKind, most int, send func(*serverStream) error) error {
	if err := s.enterServerStream(kind, most); err != nil {
		return wire.StatusFromError(err)
	}
	ctx, cancel := context.WithCancel(rpc)
	call := &serverStream{server: s, kind: kind, bulk: isBulk(rpc), usage: s.usage(rpc), ctx: ctx}
	stalled := make(chan struct{}, 1)
	call.stall = time.AfterFunc(s.opts.StallTimeout, func() { wake.Up(stalled) })
	call.stall.Stop()
	ended := make(chan error, 1)
	go func() {
		defer func() { s.leaveServerStream(call.countedAs()) }()
		err := send(call)
		_ = call.setMemory(0) // less is never refused
		call.stall.Stop()
		ended <- err
		call.readers.Wait()
	}()
	defer cancel()
	select {
	case err := <-ended:
		return wire.StatusFromError(err)
	case <-stalled:
		if call.idle.Load() {
			return nil
		}
		s.counters.serverStreamsStalled.Add(1)
		return wire.StatusFromError(call.stalledError())
	case <-s.draining:
		return wire.StatusFromError(s.stopping())
	case <-s.life.Done():
		return wire.StatusFromError(s.stopping())
	case <-rpc.Done():
		return status.FromContextError(rpc.Err()).Err()
	}
}

// ServeRouted runs a scan or watch that this node routes for its client. serve passes each Send to guard.
func (s *Server) ServeRouted(ctx context.Context, serve func(ctx context.Context, guard func(send func() error) error) error) error {
	return s.serveStream(ctx, routedStream, s.limits.MaxStreams, func(call *serverStream) error {
		return serve(call.ctx, call.guardSend)
	})
}

// stalledError is what a client is told that takes nothing for too long: a scan can
// go on where it was, a watch must know that it was too slow.
func (call *serverStream) stalledError() error {
	if call.kind == routedStream {
		return call.server.fault(kverr.Unavailable, "the client read nothing for %s; resume from the last cursor or position received", call.server.opts.StallTimeout)
	}
	if call.kind != scanStream {
		return &kverr.Error{Kind: kverr.Overloaded, Node: string(call.server.opts.Self), RetryAfter: busyRetry,
			Message: "the watch is too slow: the client read no changes for " + call.server.opts.StallTimeout.String()}
	}
	e := kverr.New(kverr.Unavailable, "the client did not read the %s for %s; resume after the last item received", call.kind, call.server.opts.StallTimeout)
	e.Node = string(call.server.opts.Self)
	return e
}

// guardSend runs a Send: a client that takes nothing for StallTimeout is cut.
func (call *serverStream) guardSend(send func() error) error {
	call.stall.Reset(call.server.opts.StallTimeout)
	err := send()
	call.stall.Stop()
	return err
}

// setMemory sets what the stream is charged with. More may be refused as Overloaded.
func (call *serverStream) setMemory(bytes int) error {
	h := call.usage.Memory(call.server.memory)
	if more := bytes - call.charge; more > 0 && !h.Hold(more, call.charge) {
		return call.server.noteRefusal(call.kind, h.Refusal())
	} else if more < 0 {
		h.Adjust(more)
	}
	call.charge = bytes
	return nil
}

func (s *Server) enterServerStream(kind streamKind, most int) error {
	if s.opts.ClusterID() == "" {
		e := kverr.New(kverr.NotInitialized, "this node does not belong to a cluster yet: wait until it has joined one, or form a new cluster with kvctl cluster init")
		e.Node = string(s.opts.Self)
		return e
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.mu.leaving:
		return s.stopping()
	case s.mu.serverStreams[kind] >= most:
		return s.atLimit(kind, "this node has reached its limit of %d concurrent %s calls; retry shortly or use another replica", most, kind)
	}
	s.mu.serverStreams[kind]++
	s.counters.serverStreams[kind].Add(1)
	return nil
}

func (s *Server) leaveServerStream(kind streamKind) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.serverStreams[kind]--
	s.closeIdleLocked()
}

// redirectAnswer turns an error that asks for another node into the first message of a
// call, with the place to go; false for other errors.
func (s *Server) redirectAnswer(err error, shard shardmap.ShardID, slot shardmap.Slot) (*kvv1.Answer, bool) {
	if err == nil {
		return nil, false
	}
	failure := s.failure(shard, err)
	if !needsRedirect(failure) {
		return nil, false
	}
	a := &kvv1.Answer{Error: failure}
	s.fillRedirect(&redirect{answer: a, shard: shard, slot: slot})
	return a, true
}

// slotsOf is the slots that a call names; there must be some.
func slotsOf(arc *kvv1.Arc) (shardmap.Arc, error) {
	from, to := arc.GetFrom(), arc.GetTo()
	if from == 0 && to == 0 {
		return shardmap.Arc{}, kverr.New(kverr.Invalid, "slots is not set; this call needs slots of shards that the node has, "+
			"so use the service kv.v1.Keyspace to scan or watch a key range across all shards")
	}
	if from >= to || to > shardmap.Slots {
		return shardmap.Arc{}, kverr.New(kverr.Invalid, "slot range [%d,%d) is empty or outside [0,%d)", from, to, shardmap.Slots)
	}
	return shardmap.Arc{From: shardmap.Slot(from), To: shardmap.Slot(to)}, nil
}

// localGroup is the local replica that a call names.
func (s *Server) localGroup(shard shardmap.ShardID, slot shardmap.Slot) (Group, error) {
	if shard == 0 {
		return nil, kverr.New(kverr.Invalid, "the request does not specify a shard")
	}
	if g, ok := s.opts.Shards.Group(shard); ok {
		return g, nil
	}
	return nil, s.elsewhere(shard, slot)
}

// checkSlots refuses slots that the record does not have, all or some.
func checkSlots(rec shardmap.Record, arc shardmap.Arc) error {
	switch {
	case arc.From < rec.Arc.From || arc.From >= rec.Arc.To:
		return wrongShard(rec.Shard, arc.From)
	case arc.To > rec.Arc.To:
		return wrongShard(rec.Shard, rec.Arc.To)
	}
	return nil
}
