package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"runtime"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/keepalive"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/client/internal/leasing"
	"github.com/ringfort/ringfort/client/internal/scanpool"
	"github.com/ringfort/ringfort/client/internal/watchmux"
	"github.com/ringfort/ringfort/internal/backoff"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/feature"
	"github.com/ringfort/ringfort/internal/grpccodec"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/rawconn"
	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/shardmap"
)

// This file connects to a node, exchanges hellos, and then reads and writes frames.

const (
	// wireFormat is the format this client speaks.
	wireFormat = 1
	// helloTimeout bounds connecting and the exchange of hellos. It doubles after each timeout, up
	// to maxHelloTimeout: when thousands of clients connect at once, a fixed limit would make all of
	// them abandon handshakes that are nearly complete, again and again.
	helloTimeout    = 2 * time.Second
	maxHelloTimeout = 8 * time.Second
	// The pauses between attempts to connect, which go on in the background.
	reconnectFirst = 20 * time.Millisecond
	reconnectLast  = 500 * time.Millisecond
	// maxReconnectHint bounds what a node at a connection limit can add to them.
	maxReconnectHint = 20 * time.Second
	// stableAfter is how long a stream must last to count as a success: a node
	// that says hello and hangs up must not be dialled in a tight loop.
	stableAfter = time.Second
	// maxServerFrame bounds what is received at once, in bytes.
	maxServerFrame = 64 << 20
	// writeBufferBytes is what is written to the socket at once. Connections share these buffers,
	// whereas each keeps a read buffer, which therefore has gRPC's smaller default size.
	writeBufferBytes = 128 << 10
	// streamWindow and connWindow are what a node may send before it is read here. gRPC finds
	// them by itself unless they are given, and sends a ping with about each message for that.
	streamWindow = 4 << 20
	connWindow   = 16 << 20
	// keepaliveTime and keepaliveTimeout find connections that died without a
	// word. The servers must allow pings this often.
	keepaliveTime    = 10 * time.Second
	keepaliveTimeout = 3 * time.Second
)

type stream = grpc.BidiStreamingClient[kvv1.ClientFrame, kvv1.ServerFrame]

// services gives access to the gRPC services of a connected node.
type services struct {
	kvv1.KVClient
	channel grpc.ClientConnInterface // for the other services
	watches *watchmux.Mux
	scans   *scanpool.Pool
}

// run keeps the connection up until it is closed or no longer needed.
func (n *conn) run() {
	reconnects := backoff.Policy{First: reconnectFirst, Longest: reconnectLast}
	hellos := backoff.Policy{First: helloTimeout, Longest: maxHelloTimeout}
	failures, timeouts := 0, 0
	for {
		began, limit := n.client.now(), hellos.Pause(timeouts+1)
		reached, err := n.serveStream(limit)
		wake.Up(n.client.topology.lost)
		if n.ctx.Err() != nil || n.rest() {
			return
		}
		if reached {
			timeouts = 0
		} else if n.client.now()-began >= limit {
			timeouts++
		}
		if reached && n.client.now()-began >= stableAfter {
			failures = 0
		}
		n.client.log.LogAttrs(n.ctx, slog.LevelDebug, "connection lost",
			slog.String("node", string(n.name())), slog.Any("cause", err))
		if reached && failures == 0 {
			// The node may be back at once, so calls may wait for this next try.
			failures++
			n.moveTo(phaseConnecting, err, eventUnsent, true)
			continue
		}
		n.failed.Add(1)
		n.client.topology.noteFailedEndpoint(n)
		n.moveTo(phaseDown, err, eventUnsent, true)
		failures++
		pause := min(retryAfter(err), maxReconnectHint) + reconnects.Jittered(failures, n.client.random.below)
		if clock.Sleep(n.ctx, pause) != nil {
			return
		}
	}
}

// serveStream connects, serves the stream until it ends, and says whether hellos were
// exchanged.
func (n *conn) serveStream(helloLimit time.Duration) (reached bool, err error) {
	var checks sync.WaitGroup
	defer checks.Wait()
	ctx, cancel := context.WithCancelCause(n.ctx)
	defer cancel(nil)
	n.health.Dialing(n.client.now(), n.client.topology.usualRoundTrip())
	checks.Go(func() { n.checkHealth(ctx) })
	address := n.nextAddress()
	cc, err := n.dial(address)
	if err != nil {
		return false, err
	}
	defer cc.Close()
	helloTimer := time.AfterFunc(helloLimit, func() { cancel(noHelloError(helloLimit)) })
	defer helloTimer.Stop()

	channel := countingChannel{cc, &n.streams}
	service := &services{kvv1.NewKVClient(channel), channel, watchmux.New(kvv1.NewWatchesClient(channel), n.client.spawn), scanpool.New(kvv1.NewRangesClient(channel))}
	st, err := kvv1.NewKVClient(cc).Stream(ctx)
	if err != nil {
		return false, streamEndError(ctx, address, err)
	}
	session := n.client.numbers.currentSession()
	if err := st.Send(&kvv1.ClientFrame{Hello: n.client.hello(n, session)}); err != nil && err != io.EOF {
		return false, streamEndError(ctx, address, err)
	}
	// After io.EOF the reason comes from Recv.
	first, err := st.Recv()
	if err != nil {
		return false, streamEndError(ctx, address, err)
	}
	if !helloTimer.Stop() {
		<-ctx.Done() // the timer has fired, and its cause is about to be set
		return false, streamEndError(ctx, address, ctx.Err())
	}
	n.noteHealth(first)
	moved, err := n.checkHello(address, first)
	if err != nil {
		return false, err
	}
	n.client.counters.connections.Add(1)
	defer n.client.counters.connections.Add(-1)
	n.ready(first.GetHello(), session, service, cancel)
	recallMoved(moved)

	var writers sync.WaitGroup
	writers.Go(func() { n.write(ctx, st) })
	if n.client.leases != nil {
		writers.Go(func() { n.renewLeases(ctx.Done()) })
	}
	err = n.read(st)
	cancel(nil)
	writers.Wait()
	n.mu.Lock()
	n.routes = routeRequests{}
	n.mu.Unlock()
	return true, streamEndError(ctx, address, err)
}

// nextAddress returns the address to try, and moves it to the end for the next time.
func (n *conn) nextAddress() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	address := n.addresses[0]
	if len(n.addresses) > 1 && n.inPhase(phaseDown) {
		n.addresses = append(n.addresses[1:len(n.addresses):len(n.addresses)], address)
	}
	return address
}

// ready opens the connection for sending.
func (n *conn) ready(h *kvv1.ServerHello, session *clientSession, service *services, hangUp context.CancelCauseFunc) {
	now := n.client.now()
	n.client.counters.connects.Add(1)
	n.client.log.LogAttrs(n.ctx, slog.LevelDebug, "connected", slog.String("node", h.GetNodeId()))
	n.mu.Lock()
	n.node = shardmap.NodeID(h.GetNodeId())
	n.known.Store(new(n.node))
	n.session, n.service, n.hangUp = session, service, hangUp
	if n.client.leases != nil { // ids and sequence numbers belong to one stream
		n.held = leasing.NewHeld(n.client.cfg.clock.Boot())
	}
	n.maxFrame = defaultMaxFrame
	if m := h.GetMaxFrameBytes(); m > 0 {
		n.maxFrame = int(m)
	}
	n.lastHeard, n.usedAt = now, now
	n.failed.Store(0)
	n.writerIdle = false
	if !n.inPhase(phaseClosed) {
		n.enterLocked(phaseReady)
	}
	n.mu.Unlock()
	// Calls that came before there was a map can now go to the right node.
	t := &n.client.topology
	for _, waitedFor := range t.where(func(other *conn) bool { return other == n || other.inPhase(phaseConnecting) }) {
		waitedFor.recallIf(nil, func(c *call) bool { return c.try.stage == stageQueued && c.try.shard == 0 && t.knows(c.slot) })
	}
	n.client.reached()
}

// write sends what waits, frame by frame, until the stream ends. It adds no delay: calls
// made while one frame is sent travel in the next.
func (n *conn) write(ctx context.Context, st stream) {
	for {
		frame := n.nextFrame()
		if frame == nil {
			select {
			case <-n.kick:
				// Let goroutines that are about to call do so first: their operations travel in
				// the same frame. With nobody ready it costs nothing.
				runtime.Gosched()
				continue
			case <-ctx.Done():
				return
			}
		}
		if st.Send(frame) != nil {
			return // the reader learns why
		}
	}
}

func (n *conn) read(st stream) error {
	for {
		f, err := st.Recv()
		if err != nil {
			return err
		}
		if err := checkClusterVersion(f); err != nil { // the node had no cluster when it said hello
			return err
		}
		n.handleFrame(f)
	}
}

// noHelloError is the time within which a node did not answer.
type noHelloError time.Duration

func (e noHelloError) Error() string {
	return "no handshake response within " + time.Duration(e).String()
}

// streamEndError gives the end of a stream a kind and a place. It does not wrap the cause:
// that may hold a context error of the stream's own, which a caller would take for the
// call's.
func streamEndError(ctx context.Context, address string, err error) error {
	late, timedOut := errors.AsType[noHelloError](context.Cause(ctx))
	switch {
	case errors.Is(err, io.EOF):
		err = kverr.New(kverr.Unavailable, "the node closed the stream")
	case timedOut:
		err = kverr.New(kverr.Unavailable, "%v", late)
	default:
		err = wire.ErrorFromStatus(err, wire.Unsent)
	}
	placed := kverr.New(kverr.KindOf(err), "node at %s: %v", address, err)
	placed.RetryAfter = retryAfter(err)
	return placed
}

// dial prepares a connection; it is made by the first stream.
func (n *conn) dial(address string) (*grpc.ClientConn, error) {
	c := n.client
	token, err := wire.WithToken(c.cfg.accessToken, address, c.cfg.credentials)
	if err != nil {
		return nil, err
	}
	opts := []grpc.DialOption{
		token,
		grpc.WithTransportCredentials(n.credentials()),
		grpc.WithNoProxy(),
		grpc.WithDisableServiceConfig(),
		grpc.WithWriteBufferSize(writeBufferBytes),
		grpc.WithStaticStreamWindowSize(streamWindow),
		grpc.WithStaticConnWindowSize(connWindow),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxServerFrame), grpc.ForceCodecV2(grpccodec.Codec{})),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: keepaliveTime, Timeout: keepaliveTimeout}),
	}
	dialer := c.cfg.dialer
	if dialer == nil {
		dialer = func(ctx context.Context, address string) (net.Conn, error) {
			// A host that is down needs no longer limit, and a fresh attempt finds it sooner once it is back.
			ctx, cancel := context.WithTimeout(ctx, helloTimeout)
			defer cancel()
			return rawconn.Dial(ctx, address, keepaliveTimeout)
		}
	}
	opts = append(opts, grpc.WithContextDialer(n.noteRefusals(dialer)))
	cc, err := grpc.NewClient("passthrough:///"+address, append(opts, c.cfg.dialOptions...)...)
	if err != nil {
		return nil, kverr.New(kverr.Invalid, "dialing %s: %w", address, err)
	}
	return cc, nil
}

func (c *Client) hello(n *conn, session *clientSession) *kvv1.ClientHello {
	hello := &kvv1.ClientHello{
		Format: wireFormat, ClusterId: c.topology.helloCluster(n), ClientId: session.id[:], MapEpoch: c.topology.epoch(),
		RoutesOnDemand: true,
	}
	for _, p := range c.cfg.leasePrefixes {
		hello.LeasePrefixes = append(hello.LeasePrefixes, []byte(p))
	}
	return hello
}

// checkHello checks the node's hello, and takes over what came with it.
func (n *conn) checkHello(address string, f *kvv1.ServerFrame) ([]leaderMove, error) {
	h := f.GetHello()
	if h == nil {
		return nil, kverr.New(kverr.Format, "node at %s: its first frame is not a handshake response", address)
	}
	if h.GetFormat() != wireFormat {
		return nil, kverr.New(kverr.Format, "node at %s uses wire format %d, but this client uses %d: use a compatible client version",
			address, h.GetFormat(), wireFormat)
	}
	if err := checkClusterVersion(f); err != nil {
		return nil, fmt.Errorf("node at %s: %w", address, err)
	}
	node := shardmap.NodeID(h.GetNodeId())
	if !node.Valid() {
		return nil, kverr.New(kverr.Format, "node at %s: %.60q is not a node id", address, h.GetNodeId())
	}
	if n.expect != "" && node != n.expect {
		return nil, kverr.New(kverr.Unavailable, "node at %s has id %s, expected %s", address, node.Short(), n.expect.Short())
	}
	n.client.shardTime.hello(node, h.GetNowUs())
	n.client.limits.adopt(h)
	if err := n.client.topology.acceptHello(n, f); err != nil {
		return nil, err
	}
	moved := n.updateTopology(f)
	n.client.topology.noteArcVersions(h.GetVersions())
	return moved, nil
}

// checkClusterVersion refuses a frame that brings the map of a cluster that is too old.
func checkClusterVersion(f *kvv1.ServerFrame) error {
	if f.GetMap() == nil {
		return nil
	}
	return feature.RequireOldest(int(f.GetMap().GetLevel()))
}

// handleFrame takes in one frame: first what it says of the cluster, so that a refused call
// finds its way at once, then the answers. At last it recalls the calls of shards that this
// or another node does not lead any more.
func (n *conn) handleFrame(f *kvv1.ServerFrame) {
	n.noteHealth(f)
	moved := n.updateTopology(f)
	if f.GetGoingAway() {
		n.moveTo(phaseLeaving, errLeaving, eventRerouted, false)
	}
	n.handleLeaseNotices(f.GetLeases())
	if f.GetHealth() == nil || len(f.GetAnswers()) > 0 {
		n.handleAnswers(f.GetAnswers())
	}
	recallMoved(moved)
}

func recallMoved(moved []leaderMove) {
	for _, m := range moved {
		m.from.recall(m.shard)
		if m.from.inPhase(phaseReady) { // it may hang, which a later read should not have to find out
			m.from.health.Deposed(m.from.client.now())
		}
	}
}

// updateTopology takes over what a frame says about the cluster, and returns the shards
// whose leaders have changed.
func (n *conn) updateTopology(f *kvv1.ServerFrame) (moved []leaderMove) {
	t := &n.client.topology
	if changed := f.GetSizeLimits(); changed != nil {
		n.client.limits.adopt(changed)
	}
	t.adoptMap(f.GetMap())
	n.layoutAnnounced(f.GetLayoutEpoch())
	for _, hint := range f.GetLeaders() {
		moved = t.adoptHint(moved, hint)
	}
	for _, a := range f.GetAnswers() {
		t.adoptRecord(a.GetRecord())
		if a.GetError() != nil {
			moved = t.adoptHint(moved, a.GetLeader())
		}
	}
	return moved
}

// handleAnswers ends the attempts that are answered. Answers that nobody waits for any more
// are dropped.
func (n *conn) handleAnswers(answers []*kvv1.Answer) {
	var version uint64
	var pace time.Duration
	out := make(endedCalls, 0, len(answers))
	n.mu.Lock()
	now := n.client.now()
	n.lastHeard = now
	reads, largest := false, 0
	var took time.Duration
	for _, a := range answers {
		version = max(version, a.GetShardVersion(), a.GetVersion())
		c, ok := n.answeredLocked(a)
		if !ok {
			continue
		}
		n.removePendingLocked(c)
		if took = now - c.try.at; !c.isWrite() {
			pace = took
		}
		c.try.answer, c.try.lease = a, nil
		if c.leasePrefix != nil && a.GetError() == nil && a.GetLeaseResult() == kvv1.LeaseResult_LEASE_RESULT_GRANTED {
			c.try.lease = n.held.Granted(a, c.try.boot)
		}
		if !c.isWrite() && a.GetError() == nil {
			reads, largest = true, max(largest, len(a.GetValue()))
		}
		out.add(c, eventAnswered, nil)
	}
	if reads {
		n.queue.noteValueSize(largest)
	}
	if n.queue.queued > 0 { // they may have waited for the room that the answers free
		n.wakeWriterLocked()
	}
	n.mu.Unlock()
	if len(out) > 0 {
		n.health.Responded(now, took)
	}
	if pace > 0 {
		n.health.ReadTook(pace)
	}
	n.client.shardTime.saw(version)
	out.deliver()
}
