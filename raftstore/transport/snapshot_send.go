package transport

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/backoff"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/shardmap"
)

// SnapshotSink takes a shard's tables in pieces; see package snapshot, whose Sink
// is the same type. A receiver may change the bytes it is given.
type SnapshotSink = interface {
	Chunk(data []byte, crc uint32) error
	EndFile(bytes, sum uint64) error
	End(files, bytes, sum uint64) error
}

// SnapshotView is one use of a replica's state at one position; see package snapshot, whose View is
// the same type.
type SnapshotView = interface {
	Offer() *peerv1.SnapshotOffer
	Stream(ctx context.Context, skip uint64, to SnapshotSink) error
	Dropped() <-chan struct{}
	Release(keep bool)
}

// SnapshotSource is what raft's snapshot store must give to InstallSnapshot. What raft got when it
// opened the source may be much older than the view that an attempt sends.
type SnapshotSource interface {
	io.ReadCloser
	// OpenView opens a view of the local replica, or finds the one that the request names. The error
	// is Conflict if that is gone.
	OpenView(context.Context, *peerv1.ViewRequest) (SnapshotView, error)
	// Adopt makes a view of any replica the one that raft believes it sends, until end is called.
	// The error is Conflict if the leader's log does not continue it.
	Adopt(follower raft.ServerID, view *peerv1.SnapshotOffer) (end func(installed, resumable bool), err error)
}

// InstallSnapshot implements raft.Transport: it streams the shard's state, and answers what
// the raft at the other end said. It waits for its turn as long as it takes, and
// up to 10 s for a peer that is down or busy: raft would sleep twice as long after
// each failure. One without disk space is offered it until it has some. The state is that of the view
// that chooseView finds, whatever position raft names. It ends soon after its group is closed, when the connection
// breaks, or after SnapshotStall without progress.
func (g *Group) InstallSnapshot(_ raft.ServerID, target raft.ServerAddress,
	args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	source, ok := data.(SnapshotSource)
	if !ok {
		return &kverr.Error{Kind: kverr.Internal, Shard: g.id, Message: "raft tried to send a snapshot that is not a shard snapshot"}
	}
	node, replica, err := ParseServerID(string(target))
	if err != nil {
		return err
	}
	if node == g.net.opts.Self {
		return errSelf(node)
	}
	f, err := g.follower(raft.ServerID(target), args.Term)
	if err != nil {
		return err
	}
	o := &outgoing{g: g, follower: f, node: node, replica: replica, target: target, source: source, request: args}
	g.net.counts.sending.Add(1)
	defer g.net.counts.sending.Add(-1)
	stop, err := g.awaitReachable(f, func() {})
	var result *peerv1.InstallSnapshotResult
	if err == nil {
		f.setSnapshot(true)
		result, err = o.send(stop)
		f.setSnapshot(false)
	}
	if err != nil {
		f.appendFailed()
		g.net.counts.sendsFailed.Add(1)
		return err
	}
	f.appendAnswered(result.GetTerm(), result.GetSuccess(), o.offer.GetLastIndex(), o.offer.GetLastIndex())
	if result.GetSuccess() {
		g.net.counts.sent.Add(1)
	} else {
		g.net.counts.sendsFailed.Add(1)
	}
	*resp = raft.InstallSnapshotResponse{
		RPCHeader: headerOf(target, result.GetProtocol()), Term: result.GetTerm(), Success: result.GetSuccess(),
	}
	return nil
}

// offerBackoff is how soon an offer is made again.
var offerBackoff = backoff.Policy{First: 100 * time.Millisecond, Longest: time.Second}

// outgoing is one snapshot on its way to one replica.
type outgoing struct {
	g        *Group
	follower *follower
	node     shardmap.NodeID
	replica  shardmap.ReplicaID
	target   raft.ServerAddress
	source   SnapshotSource
	request  *raft.InstallSnapshotRequest
	offer    *peerv1.SnapshotOffer // of the latest attempt
	ctx      context.Context
	cancel   context.CancelCauseFunc
	until    time.Time // when a receiver that is down or busy is given up

	staged       *peerv1.StagedResponse // the receiver's latest answer
	failingSince time.Time              // since when the source has added nothing to that; zero if it has not failed
}

// send offers the snapshot until it is admitted, and streams it once, unless stop
// is closed before or the group is muted.
func (o *outgoing) send(stop <-chan struct{}) (*peerv1.InstallSnapshotResult, error) {
	muted, err := o.g.maySend(nil)
	if err != nil {
		return nil, err
	}
	o.ctx, o.cancel = context.WithCancelCause(o.g.ctx)
	watched := make(chan struct{})
	go func() {
		defer close(watched)
		select {
		case <-stop:
			o.cancel(errInterrupted())
		case <-muted:
			o.cancel(errMuted(o.g.id))
		case <-o.ctx.Done():
		}
	}()
	defer func() {
		o.cancel(nil)
		<-watched
	}()
	o.enter()
	defer o.leave()
	o.until = time.Now().Add(offerTimeout)
	for failures := 1; ; failures++ {
		conn, err := o.connect(time.Until(o.until))
		if err != nil {
			return nil, err
		}
		result, admitted, err := o.attempt(conn)
		full := kverr.KindOf(err) == kverr.NoSpace
		o.follower.setNoSpace(full)
		pause := offerBackoff.Pause(failures)
		switch {
		case errors.Is(err, errSourceFailed): // chooseView decides when to give the source up
			o.until, o.failingSince = time.Now().Add(offerTimeout), cmp.Or(o.failingSince, time.Now())
		case full && !admitted: // to raft it would be a failure, as in appendWhenRoom
			o.until, pause = time.Now().Add(offerTimeout), noSpacePause
		case err == nil || admitted || !worthRepeating(err) || time.Now().After(o.until):
			return result, err
		}
		if err := clock.Sleep(o.ctx, pause); err != nil {
			return nil, err
		}
	}
}

// attempt chooses a view and offers it. If it is admitted, the files that the receiver lacks follow.
func (o *outgoing) attempt(conn *grpc.ClientConn) (result *peerv1.InstallSnapshotResult, admitted bool, err error) {
	view, err := o.chooseView(conn)
	if err != nil {
		return nil, false, err
	}
	defer func() {
		view.release(!result.GetSuccess())
		view.unpin(result.GetSuccess(), admitted || view.resumed)
	}()
	o.offer = view.offer
	o.offer.Group, o.offer.From, o.offer.To = o.g.id, uint64(o.g.replica), uint64(o.replica)
	o.offer.Protocol, o.offer.Term = uint32(o.request.ProtocolVersion), o.request.Term
	if err := o.commitSplit(); err != nil {
		return nil, false, err
	}
	o.follower.snapshotBegins(o.offer.GetEstimatedBytes())
	t := newTransfer(o, conn)
	result, err = t.run(view.local)
	return result, t.wasAdmitted(), err
}

// commitSplit tells the follower that the view's last split or merge is committed, if it has the
// entry. Its raft applies that before it installs anything (F5).
//
// A follower that has the entry counted for its majority, and so does its copy of the slots for what
// was acknowledged. But it may not have applied it, and the snapshot, which has these slots no more,
// would delete them. One that does not have the entry did not count.
func (o *outgoing) commitSplit() error {
	index, term := o.offer.GetSplitIndex(), o.offer.GetSplitTerm()
	if index == 0 {
		return nil
	}
	args := raft.AppendEntriesRequest{RPCHeader: o.request.RPCHeader, Term: o.request.Term,
		PrevLogEntry: index, PrevLogTerm: term, LeaderCommitIndex: index}
	var resp raft.AppendEntriesResponse
	// Raft sends no other append until the snapshot has arrived, so this one must be able to probe.
	if err := o.g.guardedAppend(o.follower, o.target, o.g.controlRoute(), &args, &resp); err != nil {
		return err
	}
	if resp.Term > o.request.Term {
		return errDeposed(o.request.Term)
	}
	return nil
}

// connect waits for a connection that is up. It needs no turn: otherwise one node
// that is down would keep all others waiting.
func (o *outgoing) connect(limit time.Duration) (*grpc.ClientConn, error) {
	ctx, cancel := context.WithTimeoutCause(o.ctx, limit, errLate(o.node, offerTimeout))
	defer cancel()
	for failures := 1; ; failures++ {
		conn, err := o.g.net.opts.Dial(ctx, o.node)
		if err == nil {
			for state := conn.GetState(); state != connectivity.Ready; state = conn.GetState() {
				conn.Connect()
				if !conn.WaitForStateChange(ctx, state) {
					return nil, errDown(o.node, context.Cause(ctx))
				}
			}
			return conn, nil
		}
		// Its address may be about to be learnt.
		if ctx.Err() != nil || clock.Sleep(o.ctx, offerBackoff.Pause(failures)) != nil {
			return nil, errDown(o.node, err)
		}
	}
}

// worthRepeating reports whether an offer may be admitted if it is made again
// soon: the peer was busy, or did not answer.
func worthRepeating(err error) bool {
	kind := kverr.KindOf(err)
	return kind == kverr.Overloaded || kind == kverr.Unavailable && !errors.Is(err, errRefused)
}

// errRefused marks what the peer itself said no to.
var errRefused = errors.New("the peer refused")

// enter makes this the group's one snapshot for the target. An earlier one, of a
// leadership that has ended, would only keep the receiver busy.
func (o *outgoing) enter() {
	g := o.g
	g.mu.Lock()
	defer g.mu.Unlock()
	if earlier := g.mu.sending[o.target]; earlier != nil {
		earlier.cancel(&kverr.Error{Kind: kverr.Closed, Shard: g.id, Message: "raft began to send a newer snapshot"})
	}
	g.mu.sending[o.target] = o
}

func (o *outgoing) leave() {
	g := o.g
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.mu.sending[o.target] == o {
		delete(g.mu.sending, o.target)
	}
}

// transfer is one attempt: one stream. Its own goroutine receives the answers.
type transfer struct {
	o        *outgoing
	conn     *grpc.ClientConn
	ctx      context.Context
	cancel   context.CancelCauseFunc
	stream   grpc.BidiStreamingClient[peerv1.SnapshotChunk, peerv1.SnapshotAnswer]
	stall    *time.Timer   // cancels; started again by every progress
	admitted chan struct{} // closed by receive
	kept     uint64        // the files that the receiver had by then
	answered chan struct{} // capacity 1: an answer came
	ended    chan struct{} // closed by receive when result and err are final
	result   *peerv1.InstallSnapshotResult
	err      error
}

func newTransfer(o *outgoing, conn *grpc.ClientConn) *transfer {
	return &transfer{o: o, conn: conn, admitted: make(chan struct{}), answered: make(chan struct{}, 1), ended: make(chan struct{})}
}

func (t *transfer) wasAdmitted() bool {
	select {
	case <-t.admitted:
		return true
	default:
		return false
	}
}

// run sends the files of a local view. Without one the receiver fetches them.
func (t *transfer) run(view SnapshotView) (*peerv1.InstallSnapshotResult, error) {
	t.ctx, t.cancel = context.WithCancelCause(t.o.ctx)
	defer t.cancel(nil)
	limit := t.o.g.net.opts.SnapshotStall
	t.stall = time.AfterFunc(limit, func() { t.cancel(errStalled(t.o.node, limit)) })
	defer t.stall.Stop()
	if err := t.open(); err != nil {
		return nil, t.cause(err)
	}
	defer func() { // answers are received until the stream ends
		t.cancel(nil)
		<-t.ended
	}()
	go t.receive()
	if !t.await(t.admitted) {
		return t.outcome()
	}
	if view == nil {
		t.await(nil)
		return t.outcome()
	}
	if err := view.Stream(t.ctx, t.kept, chunkSink{t.o.g.net, t.push}); err != nil {
		select {
		case <-t.ended: // the receiver knew it first, and why
		default:
			return nil, t.cause(err)
		}
		return t.outcome()
	}
	t.await(nil)
	return t.outcome()
}

// open makes the stream and sends the offer.
func (t *transfer) open() error {
	hello, err := t.o.g.net.hello(t.o.node, peerv1.Lane_LANE_BULK)
	if err != nil {
		return err
	}
	t.stream, err = peerv1.NewPeerClient(t.conn).SendSnapshot(t.ctx)
	if err != nil {
		return wire.ErrorFromStatus(err, wire.Unsent)
	}
	t.o.offer.Hello = hello
	// When this fails, receive gets the reason.
	_ = t.stream.Send(&peerv1.SnapshotChunk{Offer: t.o.offer})
	return nil
}

// receive takes answers until the last one, or until the stream breaks.
func (t *transfer) receive() {
	defer close(t.ended)
	for {
		a, err := t.stream.Recv()
		switch {
		case err != nil:
			t.err = wire.ErrorFromStatus(err, wire.Unsent)
		case a.GetRefusal() != peerv1.Refusal_REFUSAL_NONE:
			t.err = errSnapshotRefused(t.o.node, t.o.g.id, a)
			if a.GetSourceFailed() {
				t.err = fmt.Errorf("%w: %w", errSourceFailed, t.err)
			}
		case a.GetResult() != nil:
			t.result = a.GetResult()
		default:
			t.o.follower.snapshotKept(a.GetBytes())
			if !t.wasAdmitted() {
				t.kept = a.GetFiles()
				close(t.admitted)
			}
			wake.Up(t.answered)
			continue
		}
		return
	}
}

// await waits for a channel, or with nil for the end, as long as the receiver
// gives signs of life. It answers false at the end.
func (t *transfer) await(c <-chan struct{}) bool {
	limit := t.o.g.net.opts.SnapshotStall
	t.stall.Reset(limit)
	for {
		select {
		case <-c:
			return true
		case <-t.ended:
			return false
		case <-t.answered:
			t.stall.Reset(limit)
		}
	}
}

// outcome is what receive found. It waits for it.
func (t *transfer) outcome() (*peerv1.InstallSnapshotResult, error) {
	<-t.ended
	if t.err != nil {
		return nil, t.cause(t.err)
	}
	return t.result, nil
}

// cause prefers the cause for which the transfer was cancelled to what the
// cancelled calls say.
func (t *transfer) cause(err error) error {
	if t.ctx.Err() != nil {
		return context.Cause(t.ctx)
	}
	return err
}

// chunkSink turns a view's files into the steps of a stream.
type chunkSink struct {
	net  *Network
	send func(*peerv1.SnapshotChunk) error
}

// Chunk implements SnapshotSink.
func (s chunkSink) Chunk(data []byte, crc uint32) error {
	s.net.counts.bytesSent.Add(uint64(len(data)))
	return s.send(&peerv1.SnapshotChunk{Data: data, Crc: crc})
}

// EndFile implements SnapshotSink.
func (s chunkSink) EndFile(bytes, sum uint64) error {
	return s.send(&peerv1.SnapshotChunk{FileEnd: &peerv1.SnapshotFileEnd{Bytes: bytes, Sum: sum}})
}

// End implements SnapshotSink.
func (s chunkSink) End(files, bytes, sum uint64) error {
	return s.send(&peerv1.SnapshotChunk{End: &peerv1.SnapshotEnd{Files: files, Bytes: bytes, Sum: sum}})
}

// push sends a step. gRPC takes it when the receiver has taken enough of what was
// sent before; it keeps no reference to it.
func (t *transfer) push(m *peerv1.SnapshotChunk) error {
	t.stall.Reset(t.o.g.net.opts.SnapshotStall)
	defer t.stall.Stop()
	t.o.follower.snapshotSent(len(m.GetData()))
	err := t.stream.Send(m)
	if err == nil {
		return nil
	}
	<-t.ended // io.EOF says nothing: receive gets the reason
	return t.cause(t.err)
}

// snapshotKept notes that the receiver has at least so much of the snapshot.
func (f *follower) snapshotKept(bytes uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.noteSentLocked(bytes)
}
