package transport

import (
	"io"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// inbound is one stream that a peer opened to this node.
type inbound struct {
	net  *Network
	node shardmap.NodeID // whose hello was accepted
	run  uint64          // identifies that node's process; 0 if it does not say
	lane peerv1.Lane
	out  *outbox

	address string // where that node says that it is reached
}

// rpcRef says which RPC an answer belongs to.
type rpcRef struct{ rpc, group, from, to uint64 }

func rpcRefOf(m *peerv1.Message) rpcRef {
	return rpcRef{m.GetRpc(), m.GetGroup(), m.GetFrom(), m.GetTo()}
}

// Serve takes part in a stream that a peer opened, until it breaks or the
// Network closes. Its error is a gRPC status; one that refuses the hello carries
// the kind, WrongCluster or Format or another, in its details.
func (n *Network) Serve(stream peerv1.Peer_ExchangeServer) error {
	if !n.begin() {
		return wire.StatusFromError(errNetworkClosed())
	}
	defer n.workers.Done()
	in := &inbound{net: n, out: newOutbox(answerQueue, answerQueueBytes)}
	defer in.out.close()

	// Receive and Send end only with the stream, and on this side the stream ends
	// only when Serve returns. So they have goroutines of their own.
	hello := make(chan error, 1)
	n.workers.Go(func() { hello <- in.exchangeHellos(stream) })
	late := time.NewTimer(openTimeout)
	defer late.Stop()
	select {
	case err := <-hello:
		if err != nil {
			return wire.StatusFromError(err)
		}
	case <-late.C:
		return wire.StatusFromError(errNoHello())
	case <-n.ctx.Done():
		return wire.StatusFromError(errNetworkClosed())
	}
	defer n.hears(in.node, in.address)()
	broken := make(chan error, 2)
	n.workers.Go(func() { broken <- in.receive(stream) })
	n.workers.Go(func() { broken <- sendAll(stream.Context(), in.out, in.withFeedback(stream), n.countSent) })
	select {
	case err := <-broken:
		if err == io.EOF { // the peer has closed its side
			return nil
		}
		return err
	case <-n.ctx.Done():
		return wire.StatusFromError(errNetworkClosed())
	}
}

func errNoHello() error {
	return kverr.New(kverr.Unavailable, "no hello message received within %s", openTimeout)
}

// exchangeHellos reads the peer's and answers it.
func (in *inbound) exchangeHellos(stream peerv1.Peer_ExchangeServer) error {
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	h := first.GetHello()
	in.node, in.lane = shardmap.NodeID(h.GetFromNode()), h.GetLane()
	in.address = h.GetAddress()
	in.run = h.GetGenerations().GetOwn().GetRun()
	if err := in.net.checkHello(h, in.node, peerv1.Lane_LANE_CONTROL, peerv1.Lane_LANE_LOG); err != nil {
		return err
	}
	if err := in.net.opts.Generations.CheckRequest(in.node, h.GetGenerations()); err != nil {
		return err
	}
	ours, err := in.net.hello(in.node, h.GetLane())
	if err != nil {
		return err
	}
	in.net.peerConnected(in.node)
	return in.withFeedback(stream).Send(&peerv1.Envelope{Hello: ours})
}

func (in *inbound) receive(stream peerv1.Peer_ExchangeServer) error {
	for {
		env, err := stream.Recv()
		if err != nil {
			return err
		}
		for _, m := range env.GetMessages() {
			in.dispatch(m)
		}
	}
}

// dispatch hands one message to its group. It never blocks.
func (in *inbound) dispatch(m *peerv1.Message) {
	if m.GetConfirm() != nil {
		in.answerConfirm(m)
		return
	}
	if m.GetReadIndex() != nil {
		in.answerReadIndex(m)
		return
	}
	if m.GetPoll() != nil {
		in.answerPoll(m)
		return
	}
	if m.GetDiskQuery() != nil {
		in.answerDiskQuery(m)
		return
	}
	ref := rpcRefOf(m)
	g := in.net.receiver(ref.group, shardmap.ReplicaID(ref.to))
	if g == nil || !in.net.opts.Accepts(ref.group, shardmap.ReplicaID(ref.from)) {
		in.refuse(ref, peerv1.Refusal_REFUSAL_UNKNOWN_REPLICA, "")
		return
	}
	commit, why, detail := in.admit(g, m.GetAppend())
	if why != peerv1.Refusal_REFUSAL_NONE {
		g.declined.Store(time.Now().UnixNano())
		in.refuse(ref, why, detail)
		return
	}
	command, err := requestFromProto(ServerID(in.node, shardmap.ReplicaID(ref.from)), m)
	if index := m.GetAppend().GetAcknowledged(); err == nil && index != 0 {
		err = g.guard.CheckAcknowledged(m.GetAppend().GetTerm(), index)
	}
	if err != nil {
		in.refuse(ref, peerv1.Refusal_REFUSAL_FAILED, err.Error())
		return
	}
	leader, probe := leaderProcess{m.GetAppend().GetTerm(), ref.from, in.run}, m.GetAppend().GetProbe()
	if args, is := command.(*raft.AppendEntriesRequest); is {
		if refusal, detail := g.sender.admit(leader, args, probe != nil, in.net.heartbeatTimeout()); refusal != peerv1.Refusal_REFUSAL_NONE {
			in.refuse(ref, refusal, detail)
			return
		}
		args.LeaderCommitIndex = commit
	}
	g.noteKnownCommit(m.GetAppend())
	g.admitCandidate(command)
	if m.GetVote() != nil {
		g.ballot.Store(&ballot{ref, in.node, time.Now()})
	}
	var refusal peerv1.Refusal
	if probe != nil {
		refusal = g.acceptAfterProbe(in, ref, leader, probe, command.(*raft.AppendEntriesRequest))
	} else if args, is := command.(*raft.AppendEntriesRequest); is && isHeartbeat(args) {
		refusal = g.acceptHeartbeat(in, ref, args)
	} else {
		refusal = g.accept(in, ref, command, nil)
	}
	if refusal != peerv1.Refusal_REFUSAL_NONE {
		in.refuse(ref, refusal, "")
	}
}

// respond sends raft's answer back.
func (in *inbound) respond(ref rpcRef, r raft.RPCResponse, from *Group) {
	if r.Error != nil {
		in.refuse(ref, peerv1.Refusal_REFUSAL_FAILED, r.Error.Error())
		return
	}
	body := answerToProto(r.Response)
	if body == nil {
		in.refuse(ref, peerv1.Refusal_REFUSAL_FAILED, "raft returned no valid response")
		return
	}
	if a := body.GetAppendResult(); a != nil {
		in.describe(from, a)
	}
	in.answer(ref, body)
}

// describe adds what a follower tells its leader beside raft's fields, and returns a.
func (in *inbound) describe(g *Group, a *peerv1.AppendEntriesResult) *peerv1.AppendEntriesResult {
	a.LowSpace, a.Committed, a.Applied = in.net.lowSpace.Load(), g.committed(), g.guard.Applied()
	a.NeedsProbe = g.sender.awaitsProbe(in.run)
	a.WriteBudget = g.writeBudget.Load()
	a.Deferring, a.BacklogBytes = g.Deferring(), g.deferral.bytes.Load()
	return a
}

func (in *inbound) refuse(ref rpcRef, why peerv1.Refusal, detail string) {
	in.answer(ref, &peerv1.Message{Refusal: why, Detail: detail})
}

// answer sends a body back to the caller. When too many answers wait it is lost, and
// the call runs into its deadline.
func (in *inbound) answer(ref rpcRef, body *peerv1.Message) {
	body.Rpc, body.Group, body.From, body.To = ref.rpc, ref.group, ref.to, ref.from
	if intercept := in.net.opts.Intercept; intercept != nil {
		intercept(in.node, body, in.inject)
		return
	}
	in.inject(body)
}

func (in *inbound) inject(m *peerv1.Message) { in.out.push(m, sizeOf(m)) }

// responder gets raft's answer to an RPC and the group that gave it, or a refusal: one of them,
// once. It does not block.
type responder interface {
	respond(ref rpcRef, r raft.RPCResponse, from *Group)
	refuse(ref rpcRef, why peerv1.Refusal, detail string)
}

// pendingRPC was handed to raft and is not answered yet.
type pendingRPC struct {
	in      responder
	rpc     rpcRef
	command any
	stores  bool // it counts in Group.storing
}

// accept hands a command, and for a snapshot its data, to raft, or says why not. It
// never blocks: one group whose disk hangs must not stop the stream that all groups
// share.
func (g *Group) accept(in responder, ref rpcRef, command any, data io.Reader) peerv1.Refusal {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.acceptLocked(in, ref, command, data)
}

func (g *Group) acceptLocked(in responder, ref rpcRef, command any, data io.Reader) peerv1.Refusal {
	switch {
	case g.mu.closed:
		return peerv1.Refusal_REFUSAL_CLOSED
	case g.mayNotCampaignLocked(command):
		return peerv1.Refusal_REFUSAL_BUSY
	case len(g.consumer) == cap(g.consumer) || len(g.pending) == cap(g.pending):
		return peerv1.Refusal_REFUSAL_BUSY
	}
	// Raft also waits for its disk when it loads newly committed entries, such as a portion of a backlog.
	args, isAppend := command.(*raft.AppendEntriesRequest)
	stores := isAppend && (len(args.Entries) > 0 || args.LeaderCommitIndex > g.committed())
	if stores {
		g.storing.Add(1)
		g.mu.storingTerm = args.Term
	}
	if stores && len(args.Entries) > 0 {
		g.mu.received = receivedWith(args)
	}
	// There is room in both: nobody adds without the lock.
	g.pending <- pendingRPC{in, ref, command, stores}
	g.consumer <- raft.RPC{Command: command, Reader: data, RespChan: g.replies}
	return peerv1.Refusal_REFUSAL_NONE
}

// Campaign makes this replica stand for election now instead of after the
// election timeout. It does nothing when the group is closed, may not send, or has a
// full queue: then there is either no raft or enough to make it act.
func (g *Group) Campaign() {
	header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(g.self), Addr: []byte(g.self)}
	rpc := raft.RPC{
		Command:  &raft.TimeoutNowRequest{RPCHeader: header},
		RespChan: make(chan raft.RPCResponse, 1), // takes the answer that nobody needs
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.mu.closed || g.mayNotCampaignLocked(rpc.Command) {
		return
	}
	select {
	case g.consumer <- rpc:
	default:
	}
}

// Succeed is Campaign for a replica whose leader has ended, if it may campaign.
func (g *Group) Succeed() {
	if g.net.opts.MayCampaign(g.id, g.replica) && !g.Deferring() {
		g.Campaign()
	}
}

// returnAnswers passes on raft's answers. Raft answers each RPC exactly once, on its main loop and
// before it takes the next (S1 leaves no other path), so an answer belongs to the oldest pending RPC.
func (g *Group) returnAnswers() {
	defer close(g.responded)
	var disorder error
	for {
		select {
		case r := <-g.replies:
			u := <-g.pending
			if u.stores {
				g.storing.Add(-1)
			}
			if disorder == nil && !answers(r.Response, u.command) {
				disorder = kverr.New(kverr.Internal, "shard %d: Raft answered a %T with a %T; build kvnode with the version of hashicorp/raft in its go.mod",
					g.id, u.command, r.Response)
				g.guard.Fail(disorder)
			}
			if disorder != nil { // a later answer could acknowledge the wrong entries
				r = raft.RPCResponse{Error: disorder}
			}
			if vote, is := r.Response.(*raft.RequestVoteResponse); is && !vote.Granted {
				g.rejectBallot(u.rpc)
			}
			if preVote, is := r.Response.(*raft.RequestPreVoteResponse); is {
				g.reviewPreVote(u.command.(*raft.RequestPreVoteRequest), preVote)
			}
			u.in.respond(u.rpc, r, g)
		case <-g.closed:
			g.refusePending()
			return
		}
	}
}

// refusePending answers what is left once the group is closed, when nothing is added
// any more.
func (g *Group) refusePending() {
	for {
		select {
		case u := <-g.pending:
			u.in.refuse(u.rpc, peerv1.Refusal_REFUSAL_CLOSED, "")
		default:
			return
		}
	}
}

// hello introduces this node to a peer.
func (n *Network) hello(to shardmap.NodeID, lane peerv1.Lane) (*peerv1.Hello, error) {
	cluster := n.opts.ClusterID()
	if cluster == "" {
		return nil, kverr.New(kverr.NotInitialized, "this node has not joined a cluster yet")
	}
	return &peerv1.Hello{
		Format: Format, ClusterId: cluster, FromNode: string(n.opts.Self), ToNode: string(to), Lane: lane,
		NewestLevel: uint32(n.opts.NewestLevel), Generations: n.opts.Generations.For(to), Address: n.opts.Address,
	}, nil
}

// checkHello checks what a peer says of itself, on a stream that may be of one of the
// lanes. The format comes first: in an unknown one no other field can be trusted.
func (n *Network) checkHello(h *peerv1.Hello, from shardmap.NodeID, lanes ...peerv1.Lane) error {
	cluster := n.opts.ClusterID()
	level := max(n.opts.Level(), shardmap.OldestLevel) // the map is lower until the migration is complete
	switch {
	case h == nil:
		return kverr.New(kverr.Format, "the first envelope of the stream carries no hello")
	case h.GetFormat() != Format:
		return kverr.New(kverr.Format, "the peer uses protocol format %d, but this version supports only %d", h.GetFormat(), Format)
	case cluster == "":
		return kverr.New(kverr.NotInitialized, "this node has not joined a cluster yet")
	case h.GetClusterId() != cluster:
		return kverr.New(kverr.WrongCluster, "peer belongs to cluster %q, this node to %q", h.GetClusterId(), cluster)
	case h.GetToNode() != string(n.opts.Self):
		// An address that now belongs to another node.
		return kverr.New(kverr.Unavailable, "the peer expected node %q, but this is node %q", h.GetToNode(), n.opts.Self)
	case h.GetFromNode() != string(from) || from == "" || from == n.opts.Self:
		return kverr.New(kverr.Invalid, "hello from node %q, expected %q", h.GetFromNode(), from)
	case int(h.GetNewestLevel()) < level:
		return kverr.New(kverr.Format, "node %s runs an older release that does not support cluster version %d: upgrade it to the release that the other nodes run",
			from.Short(), level)
	case !slices.Contains(lanes, h.GetLane()):
		return kverr.New(kverr.Format, "lane %s, expected one of %s", h.GetLane(), lanes)
	}
	return nil
}
