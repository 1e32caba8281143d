package transport

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/shardmap"
)

// This file carries the polls of package readindex.

// PollFunc answers a poll, whose lists have the same length. It is called from the goroutine that
// reads a stream and must not block.
type PollFunc func(*peerv1.Poll) *peerv1.PollResult

// OnPoll sets who answers the polls of other nodes. Until then they are refused as busy.
func (n *Network) OnPoll(f PollFunc) { n.poll.Store(&f) }

// Poll sends a poll to another node, with the same guarantees as Confirm. The result is well formed.
func (n *Network) Poll(node shardmap.NodeID, poll *peerv1.Poll, deadline time.Duration, done func(*peerv1.PollResult, error)) {
	l, err := n.link(node, peerv1.Lane_LANE_CONTROL)
	if err == nil {
		_, err = l.submit(&peerv1.Message{Poll: poll}, &call{
			reads:  poll.Groups,
			expire: max(deadline, 1), // 0 would mean no limit
			finish: func(m *peerv1.Message, err error) {
				if err == nil && !answersPoll(m.GetPollResult(), len(poll.Groups)) {
					err = errMismatch(node)
				}
				if err != nil {
					done(nil, err)
					return
				}
				done(m.GetPollResult(), nil)
			},
		})
	}
	if err != nil {
		done(nil, err)
	}
}

func answersPoll(r *peerv1.PollResult, questions int) bool {
	led := len(r.GetLed())
	return len(r.GetSameTerm()) == questions &&
		len(r.GetIndexes()) == led && len(r.GetConfigurations()) == led && len(r.GetShardTimeUs()) == led && len(r.GetClockUs()) == led &&
		!slices.ContainsFunc(r.GetLed(), func(i uint32) bool { return uint64(i) >= uint64(questions) })
}

func (in *inbound) answerPoll(m *peerv1.Message) {
	poll, answer := m.GetPoll(), in.net.poll.Load()
	switch {
	case answer == nil:
		in.refuse(rpcRefOf(m), peerv1.Refusal_REFUSAL_BUSY, "")
	case len(poll.Replicas) != len(poll.Groups) || len(poll.Terms) != len(poll.Groups):
		in.refuse(rpcRefOf(m), peerv1.Refusal_REFUSAL_FAILED, "the lists of the poll differ in length")
	default:
		result := (*answer)(poll)
		in.answer(rpcRefOf(m), &peerv1.Message{PollResult: result})
		for _, i := range result.GetLed() {
			in.net.noteReader(in.node, poll.Groups[i], 0) // if it has the entry, it uses AnnounceCommit
		}
	}
}

// received describes the latest append with entries that Raft was given.
type received struct {
	leader    raft.RPCHeader
	term      uint64
	last      uint64 // index of its last entry
	committed uint64 // as far as Raft was told
	polled    bool   // see PollCommit
}

func receivedWith(args *raft.AppendEntriesRequest) received {
	return received{args.RPCHeader, args.Term, args.PrevLogEntry + uint64(len(args.Entries)), args.LeaderCommitIndex, false}
}

// PollCommit asks the leader what it has committed, for a reader that needs no read index but is ahead of
// this replica. It does not block, and asks at most once between two appends.
func (g *Group) PollCommit() {
	g.mu.Lock()
	r := g.mu.received
	g.mu.received.polled = true
	g.mu.Unlock()
	if r.polled {
		return
	}
	node, replica, err := ParseServerID(string(r.leader.ID))
	if err != nil { // no entries have arrived yet
		return
	}
	poll := &peerv1.Poll{Groups: []uint64{g.id}, Replicas: []uint64{uint64(replica)}, Terms: []uint64{r.term}}
	g.net.Poll(node, poll, g.net.heartbeatTimeout(), func(result *peerv1.PollResult, _ error) {
		for _, index := range result.GetIndexes() {
			g.AnnounceCommit(r.term, index)
		}
	})
}

// AnnounceCommit tells Raft that the leader of a term has committed its own entry at an index. The
// leader would say so only with its next append, which an idle shard sends after 100 to 200 ms.
//
// Raft gets that very append, and checks its log against it as usual. Nothing happens unless the
// entry has arrived from that leader, which has therefore passed the checks of the LogGuard.
func (g *Group) AnnounceCommit(term, index uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	r := &g.mu.received
	if g.mu.closed || r.term != term || r.last < index || r.committed >= index || g.Deferring() {
		return
	}
	select {
	case g.consumer <- raft.RPC{
		Command:  &raft.AppendEntriesRequest{RPCHeader: r.leader, Term: term, PrevLogEntry: index, PrevLogTerm: term, LeaderCommitIndex: index},
		RespChan: make(chan raft.RPCResponse, 1), // takes the answer that nobody needs
	}:
		r.committed = index
	default:
	}
}
