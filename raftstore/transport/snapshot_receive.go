package transport

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// SnapshotOffer is what a peer wants to send to a replica of this node, as its
// raft asked for it.
type SnapshotOffer struct {
	Node               shardmap.NodeID // who offers
	Group              uint64
	From, To           shardmap.ReplicaID
	Term               uint64 // the sender's
	Index              uint64 // of the last entry in the state
	IndexTerm          uint64 // of that entry
	Configuration      raft.Configuration
	ConfigurationIndex uint64
	Arc                shardmap.Arc
	ArcEpoch           uint64
	Bytes              uint64 // about
	TableFormat        uint32
	Source             shardmap.NodeID // who sends the files
	View               string          // their ID there; empty if the transfer cannot be resumed
}

// SnapshotReceiver takes one admitted transfer. Calls come one after the other.
type SnapshotReceiver interface {
	SnapshotSink
	// Kept returns the number and the size of the complete files, those of earlier attempts included.
	Kept() (files, bytes uint64)
	// Prepare does, after End, what takes long: raft's main loop stands still while it
	// installs, and its leader may have no other follower. It ends soon after ctx does.
	Prepare(ctx context.Context) error
	// Descriptor is what raft gets instead of the data, after Prepare.
	Descriptor() []byte
	// Check refuses once more (rule L4), as AdmitSnapshot does. It is called before raft
	// is given the descriptor, and on raft's main loop when raft begins to read it; it
	// must not block. Entries that raft has committed before may still be on their way
	// to the state machine then, so the state machine must check for the last time.
	Check() error
	// Abort is called, once, when the transfer failed, unless raft may still be
	// using what was received: when its group closed while raft was at it. The receiver may
	// keep files for another offer of the same view.
	Abort()
}

// AdmitSnapshot decides about an offer to a replica that is registered here. It
// refuses with a kverr: Overloaded makes the sender ask again for some seconds. An
// *UpToDateError makes it go on with the entries after the snapshot. It is called from
// the goroutine of the transfer and may block for a moment.
type AdmitSnapshot func(SnapshotOffer) (SnapshotReceiver, error)

// LaterTermError refuses an offer from a past term, and makes its sender step down. The sender may
// have no other way to learn the term, because Raft ignores it in the answers to heartbeats.
type LaterTermError struct {
	Term uint64 // the replica's current one
}

// Error names the term.
func (e *LaterTermError) Error() string { return fmt.Sprintf("this replica is in term %d", e.Term) }

// OnSnapshot sets who admits snapshots. Call it before there is traffic; until
// then they are refused as busy.
func (n *Network) OnSnapshot(f func(SnapshotOffer) (SnapshotReceiver, error)) {
	admit := AdmitSnapshot(f)
	n.admit.Store(&admit)
}

// decodeConfiguration is raft's, which panics at what is not a configuration.
func decodeConfiguration(b []byte) (c raft.Configuration, err error) {
	defer func() {
		if r := recover(); r != nil {
			err = kverr.New(kverr.Invalid, "malformed raft configuration: %v", r)
		}
	}()
	return raft.DecodeConfiguration(b), nil
}

// incoming is one snapshot that a peer sends to a replica of this node.
type incoming struct {
	net       *Network
	stream    peerv1.Peer_SendSnapshotServer
	steps     chan step
	stop      chan struct{} // closed when nobody takes steps any more
	node      shardmap.NodeID
	group     *Group
	receiver  SnapshotReceiver
	offer     *peerv1.SnapshotOffer
	installed chan installResult // capacity 1

	// These are nil unless the files are fetched from another node than the leader's.
	fetched chan step
	alive   <-chan time.Time // when the leader needs a sign of life
}

// step is what came, or the end of the stream.
type step struct {
	m   *peerv1.SnapshotChunk
	err error
}

// installResult is what became of a snapshot that raft was given.
type installResult struct {
	response raft.RPCResponse
	refusal  peerv1.Refusal
	detail   string
}

// ServeSnapshot takes part in a transfer that a peer began, until it is over or
// the Network closes. Its error is a gRPC status, as that of Serve.
func (n *Network) ServeSnapshot(stream peerv1.Peer_SendSnapshotServer) error {
	if !n.begin() {
		return wire.StatusFromError(errNetworkClosed())
	}
	defer n.workers.Done()
	in := &incoming{net: n, stream: stream, steps: make(chan step), stop: make(chan struct{}), installed: make(chan installResult, 1)}
	defer close(in.stop)
	n.workers.Go(in.receive)
	if err := in.readOffer(); err != nil {
		n.counts.refused.Add(1)
		return wire.StatusFromError(err)
	}
	return stream.Send(in.serve())
}

// receive passes on what comes. It ends with the stream, which ends when
// ServeSnapshot returns.
func (in *incoming) receive() {
	for {
		m, err := in.stream.Recv()
		select {
		case in.steps <- step{m, err}:
		case <-in.stop:
			return
		}
		if err != nil {
			return
		}
	}
}

// next waits for the next step, no longer than limit.
func (in *incoming) next(limit time.Duration) (*peerv1.SnapshotChunk, error) {
	timer := time.NewTimer(limit)
	defer timer.Stop()
	var closed <-chan struct{}
	if in.group != nil {
		closed = in.group.closed
	}
	for {
		select {
		case s := <-in.steps:
			if s.err == io.EOF {
				return nil, kverr.New(kverr.Invalid, "the snapshot transfer ended prematurely")
			}
			return s.m, s.err
		case s := <-in.fetched:
			return s.m, s.err
		case <-in.alive:
			_, bytes := in.receiver.Kept()
			_ = in.stream.Send(&peerv1.SnapshotAnswer{Bytes: bytes}) // without these the leader gives up
		case <-timer.C:
			if in.fetched != nil {
				return nil, in.sourceFailed(errStalled(in.source(), limit))
			}
			return nil, errStalled(in.node, limit)
		case <-closed:
			return nil, errGroupClosed(in.group.id)
		case <-in.net.ctx.Done():
			return nil, errNetworkClosed()
		}
	}
}

// readOffer takes the offer and checks who makes it.
func (in *incoming) readOffer() error {
	first, err := in.next(openTimeout)
	if err != nil {
		return err
	}
	in.offer = first.GetOffer()
	in.node = shardmap.NodeID(in.offer.GetHello().GetFromNode())
	return in.net.checkHello(in.offer.GetHello(), in.node, peerv1.Lane_LANE_BULK)
}

// serve answers the last message of the transfer.
func (in *incoming) serve() *peerv1.SnapshotAnswer {
	counts := &in.net.counts
	g := in.net.receiver(in.offer.GetGroup(), shardmap.ReplicaID(in.offer.GetTo()))
	if g == nil || !in.net.opts.Accepts(in.offer.GetGroup(), shardmap.ReplicaID(in.offer.GetFrom())) {
		counts.refused.Add(1)
		return &peerv1.SnapshotAnswer{Refusal: peerv1.Refusal_REFUSAL_UNKNOWN_REPLICA}
	}
	if !g.beginReceiving() {
		counts.refused.Add(1)
		return in.refuseFor(errReceiving)
	}
	defer g.endReceiving()
	in.group = g
	if err := in.admit(); err != nil {
		counts.refused.Add(1)
		return in.refuseFor(err)
	}
	counts.receiving.Add(1)
	defer counts.receiving.Add(-1)
	answer := in.receiveAll()
	if answer.GetResult().GetSuccess() {
		counts.received.Add(1)
	} else {
		counts.receivesFailed.Add(1)
		in.net.opts.Logger.Warn("a snapshot was not installed", "peer", in.node, "shard", g.id,
			"index", in.offer.GetLastIndex(), "refusal", answer.GetRefusal().String(), "detail", answer.GetDetail())
	}
	return answer
}

var errReceiving = kverr.New(kverr.Overloaded, "a snapshot for this replica is already being transferred")

// beginReceiving reserves the replica for one snapshot, until raft has done with
// it: the state machine must never be given files that the next one removes.
func (g *Group) beginReceiving() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.mu.receiving {
		return false
	}
	g.mu.receiving = true
	return true
}

func (g *Group) endReceiving() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.mu.receiving = false
}

// admit asks the owner.
func (in *incoming) admit() error {
	o := in.offer
	conf, err := decodeConfiguration(o.GetConfiguration())
	if err != nil {
		return err
	}
	if o.GetArcFrom() > uint32(shardmap.SlotEnd) || o.GetArcTo() > uint32(shardmap.SlotEnd) {
		return kverr.New(kverr.Invalid, "the snapshot has the invalid slot range %d to %d", o.GetArcFrom(), o.GetArcTo())
	}
	admit := in.net.admit.Load()
	if admit == nil {
		return kverr.New(kverr.Overloaded, "this node does not accept snapshots yet")
	}
	in.receiver, err = (*admit)(SnapshotOffer{
		Node: in.node, Group: o.GetGroup(), From: shardmap.ReplicaID(o.GetFrom()), To: in.group.replica,
		Term: o.GetTerm(), Index: o.GetLastIndex(), IndexTerm: o.GetLastTerm(),
		Configuration: conf, ConfigurationIndex: o.GetConfigurationIndex(),
		Arc:      shardmap.Arc{From: shardmap.Slot(o.GetArcFrom()), To: shardmap.Slot(o.GetArcTo())},
		ArcEpoch: o.GetArcEpoch(), Bytes: o.GetEstimatedBytes(), TableFormat: o.GetTableFormat(),
		Source: in.source(), View: o.GetView(),
	})
	return err
}

// receiveAll receives the files and gives the descriptor to raft.
func (in *incoming) receiveAll() *peerv1.SnapshotAnswer {
	err := in.receiveFiles()
	if err == nil {
		err = in.prepare()
	}
	if err == nil {
		err = in.receiver.Check()
	}
	if err != nil {
		in.receiver.Abort()
		return in.refuseFor(err)
	}
	return in.install()
}

// receiveFiles announces the admission, and takes the files that the receiver does not have yet.
func (in *incoming) receiveFiles() error {
	files, bytes := in.receiver.Kept()
	in.net.counts.bytesResumed.Add(bytes)
	in.net.opts.Logger.Info("receiving a snapshot", "shard", in.group.id, "index", in.offer.GetLastIndex(), "source", in.source(), "resumed_bytes", bytes)
	err := in.stream.Send(&peerv1.SnapshotAnswer{Files: files, Bytes: bytes})
	if in.source() != in.node {
		ctx, cancel := context.WithCancel(in.net.ctx)
		defer cancel()
		alive := time.NewTicker(in.net.opts.SnapshotStall / 10)
		defer alive.Stop()
		in.fetched, in.alive = make(chan step), alive.C
		in.net.workers.Go(func() { in.fetch(ctx, files) })
	}
	for over := false; !over && err == nil; {
		var m *peerv1.SnapshotChunk
		if m, err = in.next(in.net.opts.SnapshotStall); err == nil {
			over, err = in.keep(m)
		}
	}
	if err == nil && in.fetched != nil {
		_, bytes := in.receiver.Kept()
		_ = in.stream.Send(&peerv1.SnapshotAnswer{Bytes: bytes}) // the leader reports the total
	}
	return err
}

// prepare has the receiver prepare, and sends signs of life meanwhile.
func (in *incoming) prepare() error {
	ctx, cancel := context.WithCancelCause(in.stream.Context())
	defer cancel(nil)
	done := make(chan error, 1)
	in.net.workers.Go(func() { done <- in.receiver.Prepare(ctx) })
	alive := time.NewTicker(in.net.opts.SnapshotStall / 4)
	defer alive.Stop()
	closed, ended := in.group.closed, in.net.ctx.Done()
	for {
		select {
		case err := <-done:
			return err
		case <-alive.C:
			_ = in.stream.Send(&peerv1.SnapshotAnswer{}) // without these the sender gives up
		case <-closed:
			cancel(errGroupClosed(in.group.id))
			closed = nil
		case <-ended:
			cancel(errNetworkClosed())
			ended = nil
		}
	}
}

// keep gives one step to the receiver; over is true after the last one.
func (in *incoming) keep(m *peerv1.SnapshotChunk) (over bool, err error) {
	switch {
	case len(m.GetData()) > 0:
		in.net.counts.bytesReceived.Add(uint64(len(m.GetData())))
		return false, in.receiver.Chunk(m.GetData(), m.GetCrc())
	case m.GetFileEnd() != nil:
		return false, in.receiver.EndFile(m.GetFileEnd().GetBytes(), m.GetFileEnd().GetSum())
	case m.GetEnd() != nil:
		e := m.GetEnd()
		return true, in.receiver.End(e.GetFiles(), e.GetBytes(), e.GetSum())
	}
	return false, kverr.New(kverr.Invalid, "this version does not support a step of the snapshot transfer")
}

// refuseFor is the answer for an error. A replica that has the state already says what
// raft says of an installed snapshot. A leader that took it for a failure would send all
// of it again, and in the end give up its leadership for a follower that does not move.
func (in *incoming) refuseFor(err error) *peerv1.SnapshotAnswer {
	if has, ok := errors.AsType[*UpToDateError](err); ok {
		return &peerv1.SnapshotAnswer{Result: &peerv1.InstallSnapshotResult{
			Protocol: in.offer.GetProtocol(), Term: has.Term, Success: has.Term <= in.offer.GetTerm(),
		}}
	}
	if later, ok := errors.AsType[*LaterTermError](err); ok {
		return &peerv1.SnapshotAnswer{Result: &peerv1.InstallSnapshotResult{Protocol: in.offer.GetProtocol(), Term: later.Term}}
	}
	a := &peerv1.SnapshotAnswer{Refusal: peerv1.Refusal_REFUSAL_FAILED, Detail: err.Error(), SourceFailed: errors.Is(err, errSourceFailed)}
	switch kverr.KindOf(err) {
	case kverr.NoSpace:
		a.Refusal = peerv1.Refusal_REFUSAL_NO_SPACE
		in.group.declined.Store(time.Now().UnixNano())
	case kverr.Overloaded:
		a.Refusal = peerv1.Refusal_REFUSAL_BUSY
	case kverr.Closed:
		a.Refusal = peerv1.Refusal_REFUSAL_CLOSED
	}
	return a
}

// install hands the descriptor to raft and waits for its answer.
func (in *incoming) install() *peerv1.SnapshotAnswer {
	data := &descriptorReader{bytes: in.receiver.Descriptor(), check: in.receiver.Check}
	s := in.wait(data)
	switch r, _ := s.response.Response.(*raft.InstallSnapshotResponse); {
	case s.refusal == peerv1.Refusal_REFUSAL_CLOSED && !data.revoke():
		// Raft may be ingesting. What is left of it is found when the group starts.
		return &peerv1.SnapshotAnswer{Refusal: s.refusal}
	case s.refusal != peerv1.Refusal_REFUSAL_NONE:
		in.receiver.Abort()
		return &peerv1.SnapshotAnswer{Refusal: s.refusal, Detail: s.detail}
	case s.response.Error != nil:
		in.receiver.Abort()
		// The state machine has the last look (L4), and raft passes on the text of its error only.
		return in.refuseFor(errors.Join(s.response.Error, in.receiver.Check()))
	case r == nil:
		in.receiver.Abort()
		return &peerv1.SnapshotAnswer{Refusal: peerv1.Refusal_REFUSAL_FAILED, Detail: "raft returned no valid response"}
	default:
		if !r.Success {
			in.receiver.Abort()
		}
		return &peerv1.SnapshotAnswer{Result: &peerv1.InstallSnapshotResult{
			Protocol: uint32(r.ProtocolVersion), Term: r.Term, Success: r.Success,
		}}
	}
}

// queueAgain is how long to wait before raft's full queue is tried again. Raft does not
// say when it has taken something from it.
const queueAgain = 50 * time.Millisecond

// wait gives the descriptor to raft. Until raft has begun to read it, it is taken
// back when that takes too long or when the sender is gone. From then on only raft's
// answer or the end of the group counts, and the sender gets signs of life.
func (in *incoming) wait(data *descriptorReader) installResult {
	command := &raft.InstallSnapshotRequest{
		RPCHeader:       in.header(),
		SnapshotVersion: raft.SnapshotVersion(min(in.offer.GetSnapshotVersion(), math.MaxInt16)),
		Term:            in.offer.GetTerm(),
		Leader:          in.header().Addr,
		LastLogIndex:    in.offer.GetLastIndex(), LastLogTerm: in.offer.GetLastTerm(),
		Configuration: in.offer.GetConfiguration(), ConfigurationIndex: in.offer.GetConfigurationIndex(),
		Size: int64(len(data.bytes)),
	}
	busy := installResult{refusal: peerv1.Refusal_REFUSAL_BUSY, detail: "raft is not accepting a snapshot"}
	timeout := time.NewTimer(raftQueueTimeout)
	defer timeout.Stop()
	again := time.NewTicker(queueAgain)
	defer again.Stop()
	alive := time.NewTicker(in.net.opts.SnapshotStall / 4)
	defer alive.Stop()
	gone := in.stream.Context().Done()
	for queued := false; ; {
		if !queued {
			switch refusal := in.group.accept(in, rpcRef{}, command, data); refusal {
			case peerv1.Refusal_REFUSAL_NONE:
				queued = true
				again.Stop()
			case peerv1.Refusal_REFUSAL_BUSY:
			default:
				return installResult{refusal: refusal}
			}
		}
		select {
		case s := <-in.installed:
			return s
		case <-again.C:
			continue
		case <-alive.C:
			_ = in.stream.Send(&peerv1.SnapshotAnswer{}) // without these the sender gives up
			continue
		case <-gone:
			gone = nil
		case <-timeout.C:
		}
		if data.revoke() {
			return busy
		}
	}
}

func (in *incoming) header() raft.RPCHeader {
	from := []byte(ServerID(in.node, shardmap.ReplicaID(in.offer.GetFrom())))
	return raft.RPCHeader{
		ProtocolVersion: raft.ProtocolVersion(min(in.offer.GetProtocol(), math.MaxInt16)), ID: from, Addr: from,
	}
}

// respond implements responder.
func (in *incoming) respond(_ rpcRef, r raft.RPCResponse, _ *Group) {
	in.installed <- installResult{response: r}
}

// refuse implements responder.
func (in *incoming) refuse(_ rpcRef, why peerv1.Refusal, detail string) {
	in.installed <- installResult{refusal: why, detail: detail}
}

// descriptorReader is how raft reads a descriptor. It can be taken back until raft
// begins to read it.
type descriptorReader struct {
	check func() error

	mu      sync.Mutex
	taken   bool
	revoked bool
	err     error // of the check
	bytes   []byte
}

// Read implements io.Reader, for raft's main loop.
func (h *descriptorReader) Read(p []byte) (int, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.revoked {
		return 0, kverr.New(kverr.Closed, "the snapshot was cancelled: raft did not begin to install it in time")
	}
	if !h.taken {
		h.taken = true
		h.err = h.check() // L4
	}
	if h.err != nil {
		return 0, h.err
	}
	if len(h.bytes) == 0 {
		return 0, io.EOF
	}
	n := copy(p, h.bytes)
	h.bytes = h.bytes[n:]
	return n, nil
}

// revoke takes the descriptor back. It answers false when raft has begun to read it.
func (h *descriptorReader) revoke() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.revoked = !h.taken
	return h.revoked
}
