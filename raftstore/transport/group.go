package transport

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sync/errgroup"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/transport/catchup"
	"github.com/ringfort/ringfort/shardmap"
)

// Group is the transport of one replica of one Raft group: what raft calls to
// reach its peers (this file) and where their RPCs arrive (stream_in.go). Safe for
// concurrent use.
type Group struct {
	net         *Network
	id          uint64
	replica     shardmap.ReplicaID
	self        raft.ServerID
	encodedSelf []byte // read-only; raft puts it into every request and answer

	consumer  chan raft.RPC         // never closed: raft reads until it shuts down
	pending   chan pendingRPC       // in the order of consumer; room for all of it and more
	replies   chan raft.RPCResponse // one for each of pending, in order; raft never waits for room
	closed    chan struct{}
	responded chan struct{}   // closed when returnAnswers has returned
	ctx       context.Context // of snapshots being sent; ends with Close
	cancel    context.CancelCauseFunc

	leadership  leadership
	commitIndex atomic.Pointer[func() uint64] // see SetCommitIndex
	log         Log                           // see SetLog
	news        news                          // for the followers of this replica
	declined    atomic.Int64                  // when something was last declined, in ns
	storing     atomic.Int32                  // appends that store or commit entries, which raft has not answered yet
	voteTime    atomic.Int64                  // see TakeVoteTime
	writeBudget atomic.Uint64                 // see SetWriteBudget
	retainFrom  atomic.Uint64                 // see RetainFrom

	catchUp  *catchup.Tracker
	deferral deferral

	suggested atomic.Pointer[suggestion] // see SuggestSource

	configuration atomic.Pointer[func() raft.ConfigurationFuture] // see SetConfiguration

	ballot atomic.Pointer[ballot]
	rivals rivals
	guard  LogGuard
	sender sender
	probes errgroup.Group // checks of probes; started under mu

	mu struct { // guards adding to consumer and pending; nothing blocks under it
		sync.Mutex
		closed      bool
		sendMode    SendMode
		muted       chan struct{}                    // closed unless sendMode is SendAll
		receiving   bool                             // a snapshot is being received or installed
		sending     map[raft.ServerAddress]*outgoing // the latest snapshot for each target
		knownCommit KnownCommit
		storingTerm uint64 // of the latest append that counts in storing
		received    received
	}
}

var (
	_ raft.Transport   = (*Group)(nil)
	_ raft.WithPreVote = (*Group)(nil)
	_ raft.WithClose   = (*Group)(nil)
)

func newGroup(n *Network, id uint64, replica shardmap.ReplicaID) *Group {
	g := &Group{
		net:       n,
		id:        id,
		replica:   replica,
		self:      ServerID(n.opts.Self, replica),
		consumer:  make(chan raft.RPC, consumerDepth),
		pending:   make(chan pendingRPC, 2*consumerDepth),
		replies:   make(chan raft.RPCResponse, 2*consumerDepth),
		closed:    make(chan struct{}),
		responded: make(chan struct{}),
		catchUp:   catchup.NewTracker(n.heartbeatTimeout),
	}
	g.encodedSelf = []byte(g.self)
	g.probes.SetLimit(maxProbes)
	g.mu.muted = make(chan struct{})
	g.ctx, g.cancel = context.WithCancelCause(n.ctx)
	g.mu.sending = make(map[raft.ServerAddress]*outgoing)
	return g
}

// Close takes the group off the network: its own RPCs and those that wait for it
// here fail at once, later ones too. Close it before raft is shut down, which
// otherwise waits for the deadline of every outstanding RPC. It may be called
// twice.
func (g *Group) Close() error {
	g.mu.Lock()
	first := !g.mu.closed
	g.mu.closed = true
	g.mu.Unlock()
	if first {
		g.net.unregister(g)
		g.cancel(errGroupClosed(g.id))
		close(g.closed)
	}
	<-g.responded
	return g.probes.Wait()
}

// Consumer implements raft.Transport. It holds 16 RPCs; further ones are refused
// as busy to their sender.
func (g *Group) Consumer() <-chan raft.RPC { return g.consumer }

// LocalAddr implements raft.Transport.
func (g *Group) LocalAddr() raft.ServerAddress { return raft.ServerAddress(g.self) }

// EncodePeer implements raft.Transport.
func (g *Group) EncodePeer(_ raft.ServerID, addr raft.ServerAddress) []byte {
	if addr == g.LocalAddr() {
		return g.encodedSelf
	}
	return []byte(addr)
}

// DecodePeer implements raft.Transport.
func (g *Group) DecodePeer(b []byte) raft.ServerAddress { return raft.ServerAddress(b) }

// SetHeartbeatHandler implements raft.Transport by doing nothing (S1). The
// handler would run raft's append path beside its main loop: a leader that is
// deposed by it stamps its next entry with the new leader's term, and two logs
// differ where they claim to agree. Heartbeats go through Consumer like all else.
func (g *Group) SetHeartbeatHandler(func(raft.RPC)) {}

// AppendEntriesPipeline implements raft.Transport. There is none; doc.go says
// why nothing is lost.
func (g *Group) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

// AppendEntries implements raft.Transport. It may shorten args.Entries; raft
// goes on with the rest. An append other than a heartbeat waits up to 10 s for a
// peer that is down, and after one that failed until the peer answers heartbeats
// again (see follower). What belongs to a leadership that is over fails at once.
func (g *Group) AppendEntries(_ raft.ServerID, target raft.ServerAddress,
	args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	f, err := g.follower(raft.ServerID(target), args.Term)
	if err != nil {
		return err
	}
	if isHeartbeat(args) {
		return g.heartbeat(f, target, args, resp)
	}
	trimPendingRemoval(args, raft.ServerID(target))
	if known, err := g.restWhileKnown(f, args); err != nil {
		return err
	} else if known {
		*resp = raft.AppendEntriesResponse{
			RPCHeader: headerOf(target, uint32(args.ProtocolVersion)), Term: args.Term, LastLog: args.PrevLogEntry, Success: true,
		}
		return nil
	}
	g.awaitOverdueHeartbeat(f)
	loaded := len(args.Entries) // not the slice, which appendWhenRoom frees during an outage
	if err := g.appendPart(f, target, args, resp); err != nil || !resp.Success {
		return err
	}
	if len(args.Entries) > 0 {
		g.appendRest(f, target, args, args.Entries[:loaded])
	}
	return nil
}

// appendRest follows an accepted append with the committed entries that did not fit into it, and adds
// those that the follower accepts to args. Raft loads 64 entries whatever their size, so it would
// otherwise read a backlog of large ones many times over. Raft's next call meets any failure again.
func (g *Group) appendRest(f *follower, target raft.ServerAddress, args *raft.AppendEntriesRequest, loaded []*raft.Log) {
	for sent := len(args.Entries); sent < len(loaded); sent = len(args.Entries) {
		previous := loaded[sent-1]
		if previous.Index >= args.LeaderCommitIndex {
			return // writes may be waiting for Raft to count this answer
		}
		part := *args
		part.PrevLogEntry, part.PrevLogTerm, part.Entries = previous.Index, previous.Term, loaded[sent:]
		var resp raft.AppendEntriesResponse
		if err := g.appendPart(f, target, &part, &resp); err != nil || !resp.Success || len(part.Entries) == 0 {
			return
		}
		args.Entries = loaded[:sent+len(part.Entries)]
	}
}

// appendPart sends the entries that fit into one message, and shortens args.Entries to those.
func (g *Group) appendPart(f *follower, target raft.ServerAddress,
	args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if err := g.appendWhenRoom(f, target, args, resp); err != nil {
		f.appendFailed()
		return err
	}
	last := args.PrevLogEntry + uint64(len(args.Entries))
	f.appendAnswered(resp.Term, resp.Success, last, verifiedCommit(args))
	f.noteMatch(args, resp.Success)
	if !resp.Success {
		return nil
	}
	g.scheduleAnnouncement(f) // the others may have committed the entries already
	return g.awaitSync(f, last)
}

// awaitSync waits until the entries up to index are synced here too. Raft already counts this
// replica among those that have them; with a follower's yes it may call them committed.
func (g *Group) awaitSync(f *follower, index uint64) error {
	if g.log == nil {
		return nil
	}
	synced := g.log.Synced(index)
	if synced == nil {
		return nil
	}
	stop, _, err := f.ready()
	if err != nil {
		return err
	}
	select {
	case <-synced:
		return nil
	case <-stop:
		return errInterrupted()
	case <-g.closed:
		return errGroupClosed(g.id)
	}
}

func (g *Group) heartbeat(f *follower, target raft.ServerAddress,
	args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	stop, err := g.awaitBeat(f)
	if err != nil {
		return err
	}
	r := g.controlRoute()
	r.stop = stop
	m := appendToProto(args)
	m.KnownCommit, m.RetainFrom = g.committed(), g.RetainFrom()
	if m.KnownCommit > 0 { // a leader that steps down is still caught up
		g.catchUp.Observe(time.Now(), m.KnownCommit, g.guard.Applied())
	}
	ended := f.beginHeartbeat()
	answer, err := g.append(f, target, r, m, resp)
	if err != nil && g.hearsNoFollower() {
		g.awaitStepDown(stop)
	}
	ended()
	if err != nil {
		return err
	}
	f.heartbeatAnswered(resp, answer.GetStoring())
	return nil
}

// append sends a request and decodes its answer.
func (g *Group) append(f *follower, target raft.ServerAddress, r route, m *peerv1.AppendEntries,
	resp *raft.AppendEntriesResponse) (*peerv1.AppendEntriesResult, error) {
	answer, err := g.ask(target, r, &peerv1.Message{Append: m})
	if err != nil {
		return nil, err
	}
	a := answer.GetAppendResult()
	if a == nil {
		return nil, errMismatch(g.nodeOf(target))
	}
	if f.noteAnswer(a) {
		g.news.tell()
	}
	*resp = raft.AppendEntriesResponse{
		RPCHeader: headerOf(target, a.GetProtocol()), Term: a.GetTerm(), LastLog: a.GetLastLog(),
		Success: a.GetSuccess(), NoRetryBackoff: a.GetNoRetryBackoff(),
	}
	return a, nil
}

// RequestVote implements raft.Transport.
func (g *Group) RequestVote(_ raft.ServerID, target raft.ServerAddress,
	args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	if args.Term > 0 { // a candidate leads no earlier term
		g.CancelUpTo(args.Term - 1)
	}
	answer, err := g.askForVote(target, &peerv1.Vote{
		Protocol: uint32(args.ProtocolVersion), Term: args.Term,
		LastLogIndex: args.LastLogIndex, LastLogTerm: args.LastLogTerm, LeadershipTransfer: args.LeadershipTransfer,
	})
	if err != nil {
		return err
	}
	v := answer.GetVoteResult()
	if v == nil {
		return errMismatch(g.nodeOf(target))
	}
	*resp = raft.RequestVoteResponse{
		RPCHeader: headerOf(target, v.GetProtocol()), Term: v.GetTerm(), Granted: v.GetGranted(),
	}
	return nil
}

// TimeoutNow implements raft.Transport. It does not wait for a peer that is
// down: raft refuses writes until it returns. That the target is a voter is the
// caller's business; raft would make a learner campaign too.
func (g *Group) TimeoutNow(_ raft.ServerID, target raft.ServerAddress,
	args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	r := g.controlRoute()
	r.failFast = true
	answer, err := g.ask(target, r, &peerv1.Message{
		TimeoutNow: &peerv1.TimeoutNow{Protocol: uint32(args.ProtocolVersion)},
	})
	if err != nil {
		g.forgetContact(raft.ServerID(target))
		return err
	}
	t := answer.GetTimeoutNowResult()
	if t == nil {
		return errMismatch(g.nodeOf(target))
	}
	*resp = raft.TimeoutNowResponse{RPCHeader: headerOf(target, t.GetProtocol())}
	return nil
}

// route is how an RPC travels.
type route struct {
	lane  peerv1.Lane
	limit time.Duration // for the answer
	// connectTimeout is how much longer it may wait for a peer that is down. Within
	// limit every call waits for one, unless failFast is set.
	connectTimeout time.Duration
	failFast       bool
	stop           <-chan struct{} // ends the call early; nil never does
	// extend, unless nil, says whether a peer that is connected gets limit once more.
	extend func() bool
}

func (g *Group) controlRoute() route {
	return route{lane: peerv1.Lane_LANE_CONTROL, limit: g.net.heartbeatTimeout()}
}

// ask sends a request and waits for its answer, until the route's limit or until
// the group is closed or muted.
func (g *Group) ask(target raft.ServerAddress, r route, m *peerv1.Message) (*peerv1.Message, error) {
	node, replica, err := ParseServerID(string(target))
	if err != nil {
		return nil, err
	}
	l, err := g.net.link(node, r.lane)
	if err != nil {
		return nil, err
	}
	type outcome struct {
		answer *peerv1.Message
		err    error
	}
	done := make(chan outcome, 1)
	c := &call{waitForReady: !r.failFast, finish: func(m *peerv1.Message, err error) { done <- outcome{m, err} }}
	m.Group, m.From, m.To = g.id, uint64(g.replica), uint64(replica)
	select {
	case <-g.closed: // send nothing on behalf of a raft that is going away
		return nil, errGroupClosed(g.id)
	default:
	}
	muted, err := g.maySend(m)
	if err != nil {
		return nil, err
	}
	connected, err := l.submit(m, c)
	if err != nil {
		return nil, err
	}
	limit := r.limit
	if connected != nil {
		limit += r.connectTimeout
	}
	timer := time.NewTimer(limit)
	defer timer.Stop()
	for {
		select {
		case o := <-done:
			if o.err == nil && (o.answer.GetGroup() != g.id || o.answer.GetFrom() != uint64(replica)) {
				o.err = errMismatch(node)
			}
			return o.answer, o.err
		case <-connected: // from now on the RPC's own limit counts
			connected = nil
			if r.connectTimeout > 0 {
				timer.Reset(r.limit)
			}
		case <-timer.C:
			if connected == nil && r.extend != nil && r.extend() {
				limit += r.limit
				timer.Reset(r.limit)
				continue
			}
			l.cancel(c)
			return nil, errLate(node, limit)
		case <-muted:
			l.cancel(c)
			return nil, errMuted(g.id)
		case <-r.stop:
			l.cancel(c)
			return nil, errInterrupted()
		case <-g.closed:
			l.cancel(c)
			return nil, errGroupClosed(g.id)
		}
	}
}

func (g *Group) nodeOf(target raft.ServerAddress) shardmap.NodeID {
	node, _, _ := ParseServerID(string(target)) // ask has parsed it before
	return node
}

func headerOf(peer raft.ServerAddress, protocol uint32) raft.RPCHeader {
	name := []byte(peer)
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersion(protocol), ID: name, Addr: name}
}

// SendMode is what a group may send on its own behalf (rule D1). It does not concern
// answers to others and term questions: they are right whatever the disk does.
type SendMode uint8

// The modes.
const (
	// SendAll is the mode of a new group.
	SendAll SendMode = iota
	// SendTimeoutNow sends only the TimeoutNow with which a leader hands over.
	SendTimeoutNow
	// SendNone sends nothing, so that others elect another leader and this replica
	// is no candidate.
	SendNone
)

// SetSendMode changes what the group may send. What it may not send fails at once,
// and so do its RPCs that wait for an answer. Unless the mode is SendAll, nobody
// makes it stand for election: Campaign does nothing and a TimeoutNow from its
// leader is refused as busy.
func (g *Group) SetSendMode(v SendMode) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.mu.sendMode == v {
		return
	}
	if g.mu.sendMode == SendAll {
		close(g.mu.muted)
	}
	if v == SendAll {
		g.mu.muted = make(chan struct{})
	}
	g.mu.sendMode = v
}

// maySend is an error unless m, nil for a snapshot, may be sent now. muted is closed
// when that changes.
func (g *Group) maySend(m *peerv1.Message) (muted <-chan struct{}, err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case g.mu.sendMode == SendAll:
		return g.mu.muted, nil
	case g.mu.sendMode == SendTimeoutNow && m.GetTimeoutNow() != nil:
		return nil, nil
	}
	return nil, errMuted(g.id)
}

// mayNotCampaignLocked reports whether a command would make a replica a candidate that
// may not send.
func (g *Group) mayNotCampaignLocked(command any) bool {
	_, standing := command.(*raft.TimeoutNowRequest)
	return standing && g.mu.sendMode != SendAll
}

func errMuted(group uint64) error {
	return &kverr.Error{Kind: kverr.Unavailable, Shard: group, Message: "the replica sends no messages while its disk is stalled"}
}

// KnownCommit is what a leader's heartbeats say in addition to raft's fields: its own
// commit index when it sent the latest one. Zero when it has not said.
type KnownCommit struct {
	Term  uint64
	Index uint64
	At    time.Time // when the latest one arrived
}

// SetCommitIndex sets what this replica's heartbeats and answers say about its commit
// index. Without it they say nothing.
func (g *Group) SetCommitIndex(commit func() uint64) { g.commitIndex.Store(&commit) }

func (g *Group) committed() uint64 {
	if commit := g.commitIndex.Load(); commit != nil {
		return (*commit)()
	}
	return 0
}

// KnownCommit returns what the leader of the highest known term has said. It is a
// hint: nothing may be committed or read because of it.
func (g *Group) KnownCommit() KnownCommit {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.mu.knownCommit
}

// Receiving reports whether a snapshot for this replica is being received or
// installed.
func (g *Group) Receiving() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.mu.receiving
}

// noteKnownCommit reads it from a heartbeat. Heartbeats may overtake each other, so the
// index only rises within a term.
func (g *Group) noteKnownCommit(a *peerv1.AppendEntries) {
	if a.GetKnownCommit() == 0 {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	h := &g.mu.knownCommit
	switch {
	case a.GetTerm() < h.Term:
		return
	case a.GetTerm() > h.Term:
		*h = KnownCommit{Term: a.GetTerm()}
	}
	h.Index, h.At = max(h.Index, a.GetKnownCommit()), time.Now()
	g.catchUp.Observe(h.At, h.Index, g.guard.Applied())
	g.SetRetainFrom(a.GetRetainFrom())
}

// RetainFrom returns the lowest index that a member still needs, as this replica announces it in its
// heartbeats or as its leader did last. It is 0 if the leader runs a release that announces none.
func (g *Group) RetainFrom() uint64 { return g.retainFrom.Load() }

// SetRetainFrom sets what RetainFrom returns until a heartbeat arrives.
func (g *Group) SetRetainFrom(index uint64) { g.retainFrom.Store(index) }

// CatchUp returns the tracker that observes the heartbeats which this replica sends and receives.
func (g *Group) CatchUp() *catchup.Tracker { return g.catchUp }
