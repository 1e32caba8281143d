package kvserver

import (
	"errors"
	"io"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/status"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/data/kvserver/grpcmem"
	"github.com/ringfort/ringfort/node/limits/userlimit"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/kvop"
	"github.com/ringfort/ringfort/shardmap"
)

// stream is one client's Stream call.
type stream struct {
	server   *Server
	rpc      kvv1.KV_StreamServer
	db       database.Number
	outbox   outbox
	caller   caller        // the reader's alone
	owner    state.Owner   // likewise
	routing  routing       // the reader's alone
	leases   *streamLeases // the reader's alone; nil if the client wants none
	parked   parkedWrites
	relays   atomic.Int32
	follows  map[shardmap.ShardID]bool // the reader's alone; nil unless the client wants routes on demand
	forgotAt uint64                    // the reader's alone; the epoch of the map that forgetMergedShards has seen
	blocked  *clientmem.Wait           // runs while the reader waits for room

	over       chan struct{} // closed by end
	once       sync.Once
	err        error        // the call's status; set before over is closed
	goroutines atomic.Int32 // goroutines that still use the stream
}

// Stream implements kvv1.KVServer.
func (s *Server) Stream(rpc kvv1.KV_StreamServer) error {
	st := &stream{server: s, rpc: rpc, db: database.From(rpc.Context()), over: make(chan struct{})}
	st.outbox.init(s, s.usage(rpc.Context()))
	st.blocked = s.memory.NewWait(func() { grpcmem.Evict(rpc.Context()) })
	if err := s.enterStream(st); err != nil {
		return wire.StatusFromError(err)
	}
	st.goroutines.Store(3)
	defer st.leave()
	hello := time.AfterFunc(s.opts.StallTimeout, func() {
		st.end(s.fault(kverr.Deadline, "no hello received within %s of opening the stream", s.opts.StallTimeout))
	})
	defer hello.Stop()
	go st.read(hello)
	go st.write()
	return st.supervise()
}

// supervise waits for the end of the stream. Its return, as the handler's, is
// what frees the reader from Recv and the writer from Send.
func (st *stream) supervise() error {
	defer st.outbox.close()
	draining := st.server.draining
	for {
		select {
		case <-st.over:
			return st.err
		case <-draining:
			draining = nil
			st.outbox.finish()
		case <-st.rpc.Context().Done():
			st.end(status.FromContextError(st.rpc.Context().Err()).Err())
		case <-st.server.life.Done():
			st.end(wire.StatusFromError(st.server.stopping()))
		}
	}
}

// end ends the stream with a status, nil for a good end. The first call wins.
func (st *stream) end(err error) {
	st.once.Do(func() {
		st.err = err
		close(st.over)
	})
}

// leave is called by each of the stream's goroutines as its last act.
func (st *stream) leave() {
	if st.goroutines.Add(-1) == 0 {
		st.server.leaveStream(st)
	}
}

// read takes frames in until the client closes its side or the stream is over.
func (st *stream) read(helloTimer *time.Timer) {
	defer st.leave()
	frame, err := st.rpc.Recv()
	if err == nil {
		helloTimer.Stop()
		err = st.acceptHello(frame.GetHello())
	}
	for err == nil {
		if !st.serve(frame) {
			return
		}
		frame, err = st.rpc.Recv()
	}
	if errors.Is(err, io.EOF) {
		st.outbox.finish() // what is in flight is still answered
		return
	}
	st.end(err) // a frame over the limit, too: gRPC has told the client already
}

// acceptHello answers the hello, or returns the status that refuses the stream.
func (st *stream) acceptHello(hello *kvv1.ClientHello) error {
	s := st.server
	cluster := s.opts.ClusterID()
	switch {
	case hello == nil:
		return s.fault(kverr.Invalid, "the first frame of a stream must contain a hello")
	case hello.Format != Format:
		return s.fault(kverr.Format, "the client uses wire format %d, but this node uses format %d; upgrade the older of the two",
			hello.Format, Format)
	case cluster == "":
		return s.fault(kverr.NotInitialized, "this node does not belong to a cluster yet: wait until it has joined one, or form a new cluster with kvctl cluster init")
	case hello.ClusterId != "" && hello.ClusterId != cluster:
		return s.fault(kverr.WrongCluster, "this node belongs to cluster %s, not %s; check the endpoints",
			cluster, hello.ClusterId)
	}
	st.owner = s.ownerOf(st.rpc.Context())
	st.caller.bulk = isBulk(st.rpc.Context())
	switch len(hello.ClientId) {
	case 0:
	case len(st.caller.client):
		st.caller.client, st.caller.named = [16]byte(hello.ClientId), true
	default:
		return s.fault(kverr.Invalid, "client_id is %d bytes long; it must be 16 bytes or empty", len(hello.ClientId))
	}
	var err error
	if st.leases, err = st.newStreamLeases(hello); err != nil {
		return err
	}
	versions := st.subscribe(hello)
	limits := s.Limits()
	st.outbox.sendHello(&kvv1.ServerHello{
		Format:        Format,
		ClusterId:     cluster,
		NodeId:        string(s.opts.Self),
		NowUs:         s.opts.Clock.WallMicros(),
		MaxKeyBytes:   uint32(limits.MaxKeyBytes),
		MaxValueBytes: uint32(limits.MaxValueBytes),
		MaxFrameBytes: uint32(limits.MaxFrameBytes),
		Versions:      versions,
	})
	return nil
}

// serve submits one frame, in several batches when it is longer than one may be. It
// returns false when the stream was over before all was admitted.
func (st *stream) serve(frame *kvv1.ClientFrame) bool {
	st.forgetMergedShards()
	s := st.server
	arrived := time.Now() // time left runs from here, whatever admission takes
	if frame.Ping {
		s.audience.tellHealth(st)
	} else {
		s.counters.frames.Add(1)
	}
	s.counters.operations.Add(uint64(len(frame.Operations)))
	st.caller.lowestOpen = frame.LowestOpen
	st.leases.beginFrame(frame.Leases)
	st.serveRouteRequests(frame)
	for _, op := range frame.Operations {
		kvop.StoreKeys(op, st.db)
	}
	for ops := frame.Operations; len(ops) > 0; {
		n := min(len(ops), s.limits.MaxOpsPerFrame)
		in := requestBatch{ops: ops[:n], caller: &st.caller, owner: st.owner, arrived: arrived, estimate: st.outbox.readEstimate(), responder: st, leases: st.leases, parked: &st.parked}
		admitted, refusal := st.outbox.usage.AdmitBatch(n, func(i int) userlimit.Cost { return costOf(ops[i]) })
		if refusal != nil {
			n = admitted + refusal.Requests // a renewal may follow
		}
		in.ops = ops[:admitted]
		s.groupByShard(st.rpc.Context(), &st.routing, in)
		for i := range st.routing.shards {
			st.follow(st.routing.shards[i].shard)
		}
		if !st.submit(frame, in) {
			return false
		}
		if in.ops = ops[admitted:n]; refusal != nil && !st.refuseOverLimit(frame, in, refusal) {
			return false
		}
		ops = ops[n:]
	}
	return true
}

// submit hands the routed operations to their shards, as there is room for them.
func (st *stream) submit(frame *kvv1.ClientFrame, in requestBatch) bool {
	p := &st.routing
	defer p.reset()
	defer st.blocked.Reset()
	for first := true; ; first = false {
		waits := st.outbox.admit(p, in)
		st.server.dispatch(p, in)
		if !waits {
			return true
		}
		if first {
			st.blocked.Backlog = backlogOf(frame)
		}
		if !st.awaitRoom(p.nextCheck()) {
			return false
		}
		p.refuseExpired(in)
	}
}

// awaitRoom waits until there may be room, or the time has come to refuse. Waiting for a shard
// ends after maxQuotaWait, so only a client that does not read can make the wait last until it is checked.
func (st *stream) awaitRoom(due time.Time) bool {
	st.blocked.Begin()
	select {
	case <-st.outbox.room:
		st.blocked.Reset()
	case <-time.After(time.Until(due)):
	case <-st.over:
		return false
	}
	return true
}

// outgoing is what the writer has taken from the outbox and not yet sent. Its slices
// are used again and again.
type outgoing struct {
	answers   []*kvv1.Answer
	redirects []redirect
	notices   notices
}

// write sends what waits, together, until the stream is over. No knob and no
// delay: while one frame is being sent the next one gathers.
func (st *stream) write() {
	defer st.leave()
	stall := time.AfterFunc(st.server.opts.StallTimeout, st.stalled)
	defer stall.Stop()
	stall.Stop()
	var l outgoing
	frame := &kvv1.ServerFrame{}
	for {
		done := st.outbox.take(&l)
		if len(l.answers) == 0 && l.notices.empty() {
			if done {
				st.end(st.finalStatus())
				return
			}
			select {
			case <-st.outbox.wake:
				// Those who are about to deliver get to it first: the answers of one
				// instant then travel in one frame.
				runtime.Gosched()
				continue
			case <-st.over:
				return
			}
		}
		for i := range l.redirects {
			st.server.fillRedirect(&l.redirects[i])
		}
		clear(l.redirects)
		if !st.send(frame, &l, stall) {
			return
		}
	}
}

// send sends what was taken in frames of about frameTarget bytes.
func (st *stream) send(frame *kvv1.ServerFrame, l *outgoing, stall *time.Timer) bool {
	l.notices.moveTo(frame)
	for rest := l.answers; ; {
		n, bytes := 0, 0
		for n < len(rest) && (n == 0 || bytes+answerBytes(rest[n]) <= frameTarget) {
			bytes += answerBytes(rest[n])
			n++
		}
		frame.Answers = rest[:n]
		st.server.load.report(frame)
		stall.Reset(st.server.opts.StallTimeout)
		err := st.rpc.Send(frame)
		stall.Stop()
		if err != nil {
			st.end(err)
			return false
		}
		st.outbox.release(n, bytes)
		clear(rest[:n])
		if rest = rest[n:]; len(rest) == 0 {
			return true
		}
		(&notices{}).moveTo(frame)
	}
}

// moveTo puts the notices into a frame, in place of earlier ones.
func (u *notices) moveTo(frame *kvv1.ServerFrame) {
	frame.Hello, frame.Map, frame.GoingAway, frame.Leaders = u.hello, u.shardMap, u.goAway, nil
	frame.Leases, frame.LayoutEpoch = u.leases, u.layoutEpoch
	for _, h := range u.leaders {
		frame.Leaders = append(frame.Leaders, wire.HintToProto(h))
	}
	frame.SizeLimits, frame.Health = u.sizeLimits, u.health
	*u = notices{}
}

// stalled cuts a client that did not take one frame in time: what it has in
// flight would otherwise stay in memory for as long as it likes.
func (st *stream) stalled() {
	st.server.counters.stalled.Add(1)
	st.server.opts.Logger.Warn("disconnected a client that is not reading its responses", "after", st.server.opts.StallTimeout)
	st.end(st.server.fault(kverr.Overloaded, "the client did not read any response for %s", st.server.opts.StallTimeout))
}

// finalStatus is the status of a stream on which nothing is left to do.
func (st *stream) finalStatus() error {
	if st.server.stopped() {
		return wire.StatusFromError(st.server.stopping())
	}
	return nil
}

// deliver implements responder: it is where Done callbacks end.
func (st *stream) deliver(d delivery) {
	if dropped := st.outbox.deliver(d); dropped > 0 {
		st.server.counters.overloaded.Add(uint64(dropped))
		st.server.counters.valuesDropped.Add(uint64(dropped))
	}
}
