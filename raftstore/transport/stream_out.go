package transport

import (
	"cmp"
	"context"
	"hash/fnv"
	"math/rand/v2"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/backoff"
	"github.com/ringfort/ringfort/internal/linkhealth"
	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/shardmap"
)

// link is one lane to one node: the RPCs that wait for answers, and what waits
// to be sent. Its goroutine (run) keeps a stream open while there is
// something to send, or for as long as the link is to stay open (KeepConnected).
type link struct {
	net  *Network
	node shardmap.NodeID
	lane peerv1.Lane
	out  *outbox
	// life ends when the network closes or forgets the node.
	life context.Context
	end  context.CancelFunc
	// wanted, of capacity 1, asks for a stream on behalf of calls that leave
	// nothing in out: those that fail at once while there is none, and those
	// whose message an Intercept has.
	wanted   chan struct{}
	keepOpen atomic.Bool
	woken    chan struct{} // of capacity 1: the peer has connected to this node
	// health is nil on the log lane, which shares its connection with the control lane.
	health *linkhealth.Record

	mu struct { // taken before out.mu
		sync.Mutex
		state   linkState
		conn    *grpc.ClientConn // of the latest attempt
		cause   error            // why it is down or closed, for calls
		lastRPC uint64
		calls   map[uint64]*call
	}
}

type linkState uint8

const (
	linkUntried linkState = iota // nothing is known about the peer
	linkUp                       // hellos were exchanged
	linkDown                     // the stream broke or could not be opened
	linkClosed                   // its life has ended
)

func newLink(n *Network, node shardmap.NodeID, lane peerv1.Lane) *link {
	l := &link{net: n, node: node, lane: lane, wanted: make(chan struct{}, 1), woken: make(chan struct{}, 1)}
	l.life, l.end = context.WithCancel(n.ctx)
	if lane == peerv1.Lane_LANE_LOG {
		l.out = newOutbox(logQueue, logQueueBytes)
	} else {
		l.out = newOutbox(controlQueue, controlQueueBytes)
		l.health = linkhealth.NewRecord(time.Now(), &n.monitor.pauses)
	}
	l.mu.calls = make(map[uint64]*call)
	return l
}

// submit numbers the message and queues it. When the link is not up, connected
// is closed once it is. On an error the call is not finished and never will be.
func (l *link) submit(m *peerv1.Message, c *call) (connected <-chan struct{}, err error) {
	size := sizeOf(m)
	if size > MaxEnvelopeBytes {
		return nil, errTooLarge(size)
	}
	if connected, err = l.enter(m, c, size); err != nil {
		return nil, err
	}
	if intercept := l.net.opts.Intercept; intercept != nil {
		intercept(l.node, m, l.inject)
	}
	return connected, nil
}

// enter puts the call into the table and, unless there is an Intercept, its message
// into the queue.
func (l *link) enter(m *peerv1.Message, c *call, size int) (connected <-chan struct{}, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.state != linkUp {
		wake.Up(l.wanted)
		c.connected = make(chan struct{})
	}
	if l.mu.state == linkClosed || l.mu.state == linkDown && !c.waitForReady {
		return nil, l.mu.cause
	}
	l.mu.lastRPC++
	m.Rpc, c.rpc = l.mu.lastRPC, l.mu.lastRPC
	if l.net.opts.Intercept == nil {
		if c.item = l.out.push(m, size); c.item == nil {
			return nil, errQueueFull(l.node)
		}
	}
	if c.expire > 0 {
		l.net.workers.Add(1) // closing needs the lock held here, so it waits for this
		c.timer = time.AfterFunc(c.expire, func() {
			defer l.net.workers.Done()
			if l.cancel(c) {
				c.finish(nil, errLate(l.node, c.expire))
			}
		})
	}
	l.mu.calls[c.rpc] = c
	return c.connected, nil
}

// inject queues a message that an Intercept sends. Its call may have ended long ago, as
// with a message that is late on a real network; a full queue loses it.
func (l *link) inject(m *peerv1.Message) { l.out.push(m, sizeOf(m)) }

// cancel removes the call, and its message if that still waits. It reports whether the
// caller must now finish the call.
func (l *link) cancel(c *call) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.calls[c.rpc] != c {
		return false
	}
	l.removeLocked(c)
	return true
}

func (l *link) removeLocked(c *call) {
	delete(l.mu.calls, c.rpc)
	if c.item != nil {
		l.out.drop(c.item)
	}
	if c.timer != nil && c.timer.Stop() {
		l.net.workers.Done()
	}
}

// answered finishes the call that the answer belongs to. An answer that nobody
// waits for came too late, or twice.
func (l *link) answered(m *peerv1.Message) {
	l.mu.Lock()
	c := l.mu.calls[m.GetRpc()]
	if c != nil {
		l.removeLocked(c)
	}
	l.mu.Unlock()
	if c == nil {
		return
	}
	if err := refusalError(l.node, m); err != nil {
		c.finish(nil, err)
		return
	}
	c.finish(m, nil)
}

// markSent notes that messages are about to be sent: their calls end with the stream.
func (l *link) markSent(batch []*peerv1.Message) {
	l.net.countSent(batch)
	var now time.Time
	if l.health != nil {
		now = time.Now()
		l.health.Sent(now)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, m := range batch {
		if c := l.mu.calls[m.GetRpc()]; c != nil {
			c.sent, c.sentAt = true, now
		}
	}
}

func (l *link) up(first *peerv1.Envelope) {
	if l.health != nil {
		l.health.Connected(time.Now(), first.GetHello().GetGenerations().GetOwn().GetRun(), feedbackOf(first))
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.state, l.mu.cause = linkUp, nil
	for _, c := range l.mu.calls {
		if c.connected != nil {
			close(c.connected)
			c.connected = nil
		}
	}
}

// down fails what was sent, since its answer can no longer come, and what will
// not wait.
func (l *link) down(why error) {
	if l.health != nil {
		l.health.Disconnected(time.Now(), why)
	}
	l.mu.Lock()
	l.mu.state, l.mu.cause = linkDown, errDown(l.node, why)
	l.failLocked(l.mu.cause, func(c *call) bool { return c.sent || !c.waitForReady })
}

// close fails everything, now and later.
func (l *link) close() {
	cause := errDown(l.node, errDeparted)
	if l.net.ctx.Err() != nil {
		cause = errNetworkClosed()
	}
	l.mu.Lock()
	l.mu.state, l.mu.cause = linkClosed, cause
	l.out.close()
	l.failLocked(l.mu.cause, func(*call) bool { return true })
}

// failLocked finishes the chosen calls with an error. It unlocks first.
func (l *link) failLocked(cause error, which func(*call) bool) {
	var gone []*call
	for _, c := range l.mu.calls {
		if which(c) {
			l.removeLocked(c)
			gone = append(gone, c)
		}
	}
	l.mu.Unlock()
	for _, c := range gone {
		c.finish(nil, cause)
	}
}

// run keeps a stream open as long as there is something to send or the link is
// kept, and tries again, ever more slowly up to once a second, while it fails.
func (l *link) run() {
	defer l.close()
	failures, spread := 0, newSpread(l.net.opts.Self, l.node, l.lane)
	var warning linkWarning
	for l.awaitDemand() {
		start := time.Now()
		opened, err := l.runStream()
		if l.life.Err() != nil {
			return
		}
		why := wire.ErrorFromStatus(err, wire.Unsent)
		if opened {
			failures = 0
			warning.last = time.Time{}
		} else {
			why = cmp.Or(l.net.failure(l.node), why)
		}
		l.down(why)
		if warning.due(why, time.Now()) {
			l.net.opts.Logger.Warn("no stream to peer", "peer", l.node, "lane", l.lane.String(), "err", why)
		}
		failures++
		if !l.sleep(start, linkBackoff.Jittered(failures, spread.Uint64N)) {
			return
		}
	}
}

// awaitDemand waits for something to send, unless the link is kept; false when its
// life ends.
func (l *link) awaitDemand() bool {
	for l.out.empty() && !l.keepOpen.Load() {
		select {
		case <-l.out.ready:
		case <-l.wanted:
			return true
		case <-l.life.Done():
			return false
		}
	}
	return l.life.Err() == nil
}

// runStream opens a stream and serves it until it breaks. opened: hellos were exchanged.
func (l *link) runStream() (opened bool, err error) {
	ctx, cancel := context.WithCancel(l.life)
	defer cancel()
	stream, err := l.open(ctx, cancel)
	if err != nil {
		return false, err
	}
	l.up(stream.first)
	l.net.opts.Logger.Info("stream to peer is up", "peer", l.node, "lane", l.lane.String())
	var sending sync.WaitGroup
	sending.Go(func() {
		defer cancel() // ends the receiving below
		sendAll(ctx, l.out, stream, l.markSent)
	})
	err = l.receive(stream)
	cancel()
	sending.Wait()
	return true, err
}

// outbound is a stream that this node has opened.
type outbound struct {
	peerv1.Peer_ExchangeClient
	first *peerv1.Envelope
}

// open dials, opens the stream and exchanges hellos, all within openTimeout.
func (l *link) open(ctx context.Context, cancel context.CancelFunc) (*outbound, error) {
	late := time.AfterFunc(openTimeout, cancel)
	stream, err := l.connect(ctx)
	if !late.Stop() && l.life.Err() == nil {
		err = errNoAnswer // gRPC says that the context was cancelled
	}
	return stream, err
}

func (l *link) connect(ctx context.Context) (*outbound, error) {
	hello, err := l.net.hello(l.node, l.lane)
	if err != nil {
		return nil, err
	}
	conn, err := l.net.opts.Dial(ctx, l.node)
	if err != nil {
		return nil, err
	}
	l.mu.Lock()
	l.mu.conn = conn
	l.mu.Unlock()
	// A call that waits for a ready connection begins as soon as there is one; a stream
	// that fails fast would be tried again only after our own backoff.
	stream, err := peerv1.NewPeerClient(conn).Exchange(ctx,
		grpc.WaitForReady(true), grpc.MaxCallRecvMsgSize(MaxEnvelopeBytes))
	if err != nil {
		return nil, err
	}
	if err := stream.Send(&peerv1.Envelope{Hello: hello}); err != nil {
		if _, cause := stream.Recv(); cause != nil { // says why, unless an answer came before the end
			err = cause
		}
		return nil, err
	}
	first, err := stream.Recv()
	if err != nil {
		return nil, err
	}
	if err := l.net.checkHello(first.GetHello(), l.node, l.lane); err != nil {
		return nil, err
	}
	return &outbound{stream, first}, l.net.opts.Generations.CheckResponse(l.node, first.GetHello().GetGenerations())
}

func (l *link) receive(stream peerv1.Peer_ExchangeClient) error {
	for {
		env, err := stream.Recv()
		if err != nil {
			return err
		}
		l.observe(env)
		for _, m := range env.GetMessages() {
			l.answered(m)
		}
	}
}

// envelopeSender is either end of an Exchange stream.
type envelopeSender interface {
	Send(*peerv1.Envelope) error
}

// sendAll puts what waits into as few envelopes as it can, until ctx ends or the
// stream breaks. Before it takes what waits it lets every goroutine run that
// could send something too: that is all the coalescing there is, it makes
// envelopes of 20 to 40 messages from 64 callers, and it adds no delay. leaving
// is called with each batch before it is sent.
func sendAll(ctx context.Context, out *outbox, stream envelopeSender, leaving func([]*peerv1.Message)) error {
	for {
		for {
			batch := out.take(batchBytes)
			if batch == nil {
				break
			}
			leaving(batch)
			if err := stream.Send(&peerv1.Envelope{Messages: batch}); err != nil {
				return err
			}
		}
		select {
		case <-out.ready:
		case <-ctx.Done():
			return ctx.Err()
		}
		runtime.Gosched()
	}
}

// linkBackoff is the time from the beginning of one attempt to reach a peer to that of the next.
var linkBackoff = backoff.Policy{First: 20 * time.Millisecond, Longest: time.Second}

// newSpread returns the source of a link's jitter. It needs no randomness, only to differ from pair to pair.
func newSpread(self, peer shardmap.NodeID, lane peerv1.Lane) *rand.Rand {
	h := fnv.New64a()
	_, _ = h.Write([]byte(self))
	_, _ = h.Write([]byte{'>'})
	_, _ = h.Write([]byte(peer))
	return rand.New(rand.NewPCG(h.Sum64(), uint64(lane)))
}

// sleep lets a pause pass since the last attempt began, unless the link is woken. It returns false if the
// link's life ends.
func (l *link) sleep(began time.Time, pause time.Duration) bool {
	timer := time.NewTimer(pause - time.Since(began))
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-l.woken:
		return true
	case <-l.life.Done():
		return false
	}
}

// call is an RPC that waits for its answer. Whoever takes it out of its link's
// table, under the link's lock, must finish it; so it is finished exactly once.
type call struct {
	// waitForReady calls wait for a peer that is down, the others fail at once.
	waitForReady bool
	// expire, unless 0, is after how long the link itself gives the call up.
	expire time.Duration
	// reads are the groups whose read indexes it asks for; see AbandonReads.
	reads []uint64
	// finish is called with the answer or with an error, outside all locks. It
	// must not block.
	finish func(*peerv1.Message, error)

	// Below is guarded by the link's lock.

	rpc  uint64
	item *item // nil when an Intercept has the message
	sent bool
	// sentAt is set only on the control lane.
	sentAt time.Time
	// connected is closed when the link comes up. Nil when it was up before.
	connected chan struct{}
	timer     *time.Timer
}
