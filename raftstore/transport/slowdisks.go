package transport

import (
	"math"
	"time"

	"github.com/hashicorp/raft"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/shardmap"
)

// This file keeps a group working when its syncs take longer than Raft's timeouts.

// maxVoteWait is how long a candidate waits for the vote of a peer that it is connected to. A voter
// syncs twice before it answers. Whether the vote still counts is for Raft to decide.
const maxVoteWait = 30 * time.Second

// askForVote sends a vote request and notes how long the answer took.
func (g *Group) askForVote(target raft.ServerAddress, vote *peerv1.Vote) (*peerv1.Message, error) {
	start := time.Now()
	r := g.controlRoute()
	r.extend = func() bool { return time.Since(start) < maxVoteWait }
	answer, err := g.ask(target, r, &peerv1.Message{Vote: vote})
	if err == nil {
		g.voteTime.Store(int64(time.Since(start)))
	}
	return answer, err
}

// TakeVoteTime returns how long the latest answer to a vote request took, or 0 if none has arrived
// since the last call.
func (g *Group) TakeVoteTime() time.Duration { return time.Duration(g.voteTime.Swap(0)) }

// acceptHeartbeat hands a heartbeat to Raft, unless it would wait in Raft's queue behind entries of
// the same leader. Raft's main loop syncs those entries, and a leader whose heartbeats wait for that
// longer than its lease would step down, so the transport answers instead. Entries arrive on another
// stream, so deciding and queuing must be one step.
//
// The answer only renews that lease, on which no read or commit depends. Raft needs no heartbeat
// either, because it counts the end of the append as contact with its leader.
func (g *Group) acceptHeartbeat(in *inbound, ref rpcRef, args *raft.AppendEntriesRequest) peerv1.Refusal {
	g.mu.Lock()
	if g.storing.Load() == 0 || g.mu.storingTerm != args.Term || g.mu.sendMode != SendAll || g.mu.closed {
		defer g.mu.Unlock()
		return g.acceptLocked(in, ref, args, nil)
	}
	g.mu.Unlock()
	in.answer(ref, &peerv1.Message{AppendResult: in.describe(g, &peerv1.AppendEntriesResult{
		Protocol: uint32(args.ProtocolVersion), Term: args.Term, Success: true, Storing: true,
	})})
	return peerv1.Refusal_REFUSAL_NONE
}

// isStoring reports whether the follower has said within some time that it is storing entries.
func (f *follower) isStoring(within time.Duration) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return time.Since(f.storing) < within
}

// SetDiskDelay sets what this node reports to AskDiskDelay.
func (n *Network) SetDiskDelay(delay time.Duration) { n.diskDelay.Store(int64(delay)) }

// unreachableDelay is the delay of a node that does not respond, and so is of no more use than one
// whose disk hangs.
const unreachableDelay = time.Duration(math.MaxInt64)

// AskDiskDelay asks another node how long it waits for its disk. The delay of a node that does not
// respond is the longest possible. done is called exactly once, possibly before AskDiskDelay returns,
// and must not block.
func (n *Network) AskDiskDelay(node shardmap.NodeID, timeout time.Duration, done func(time.Duration, error)) {
	finish := func(m *peerv1.Message, err error) {
		switch {
		case err != nil:
			done(unreachableDelay, nil)
		case m.GetDiskReport() == nil:
			done(0, errMismatch(node))
		default:
			done(time.Duration(m.GetDiskReport().GetDelayUs())*time.Microsecond, nil)
		}
	}
	l, err := n.link(node, peerv1.Lane_LANE_CONTROL)
	if err == nil {
		// An expiry of 0 would mean no limit.
		_, err = l.submit(&peerv1.Message{DiskQuery: &peerv1.DiskQuery{}}, &call{expire: max(timeout, 1), finish: finish})
	}
	if err != nil {
		finish(nil, err)
	}
}

func (in *inbound) answerDiskQuery(m *peerv1.Message) {
	delay := time.Duration(in.net.diskDelay.Load())
	in.answer(rpcRefOf(m), &peerv1.Message{DiskReport: &peerv1.DiskReport{DelayUs: uint64(delay.Microseconds())}})
}
