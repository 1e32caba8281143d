package transport

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// This file lets one of the followers of a silent leader win the first round, although they all time
// out at about the same moment (docs/design/failures.md). It repeats, delays and refuses pre-votes, but never grants
// one that Raft has refused.

// Candidacy is what a group must know about its replica's part in an election. No method may block.
type Candidacy interface {
	// Succeeding reports whether the replica is in its first campaign since it has lost its leader.
	Succeeding() bool
	// Precedes reports whether the replica is a better candidate than a rival whose log is not behind.
	Precedes(rival shardmap.NodeID, lastIndex uint64) bool
	// Turn is about how long a rival takes from its pre-votes to its vote requests.
	Turn() time.Duration
}

// rivals is what a replica has heard from other candidates.
type rivals struct {
	mu        sync.Mutex
	candidacy Candidacy
	yielded   time.Time                         // when a better one has last asked for a pre-vote
	worse     map[shardmap.NodeID]chan struct{} // each is closed when a worse one asks
}

// SetCandidacy enables the rules of this file.
func (g *Group) SetCandidacy(c Candidacy) {
	g.rivals.mu.Lock()
	defer g.rivals.mu.Unlock()
	g.rivals.candidacy = c
}

func (r *rivals) succeedingLocked() bool { return r.candidacy != nil && r.candidacy.Succeeding() }

// nextRequest returns a channel that is closed when a node is next refused a pre-vote. It returns nil
// unless this replica is succeeding a leader.
func (r *rivals) nextRequest(node shardmap.NodeID) <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.succeedingLocked() {
		return nil
	}
	if r.worse == nil {
		r.worse = make(map[shardmap.NodeID]chan struct{})
	}
	if r.worse[node] == nil {
		r.worse[node] = make(chan struct{})
	}
	return r.worse[node]
}

// turnLeft returns how much longer a better candidate may need.
func (r *rivals) turnLeft() time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.succeedingLocked() {
		return 0
	}
	return time.Until(r.yielded.Add(r.candidacy.Turn()))
}

// reviewPreVote sees Raft's answer to a rival. Two candidates with equal logs would grant each other's
// pre-votes and then split the vote, so the one that comes first refuses.
func (g *Group) reviewPreVote(request *raft.RequestPreVoteRequest, answer *raft.RequestPreVoteResponse) {
	rival, mayWin := g.nodeOf(raft.ServerAddress(request.Addr)), g.mayWin()
	r := &g.rivals
	r.mu.Lock()
	defer r.mu.Unlock()
	if mayWin && r.succeedingLocked() && r.candidacy.Precedes(rival, request.LastLogIndex) {
		answer.Granted = false
	}
	if answer.Granted {
		r.yielded = time.Now()
	} else if asked := r.worse[rival]; asked != nil {
		close(asked)
		delete(r.worse, rival)
	}
}

func (g *Group) mayWin() bool {
	_, err := g.maySend(nil)
	return err == nil && !g.Deferring() && g.net.opts.MayCampaign(g.id, g.replica)
}

// RequestPreVote implements raft.WithPreVote. Every campaign begins with it, but for those that
// a leader, or this node, asks for.
func (g *Group) RequestPreVote(_ raft.ServerID, target raft.ServerAddress,
	args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	voterTimedOut := g.rivals.nextRequest(g.nodeOf(target))
	err := g.askForPreVote(target, args, resp)
	if err == nil && !resp.Granted && resp.Term <= args.Term && voterTimedOut != nil {
		// A voter refuses for as long as it still waits for the leader. Its own campaign shows when that ends.
		select {
		case <-voterTimedOut:
			err = g.askForPreVote(target, args, resp)
		case <-time.After(g.net.heartbeatTimeout()):
		case <-g.closed:
		}
	}
	if wait := g.rivals.turnLeft(); err == nil && resp.Granted && wait > 0 {
		return clock.Sleep(g.ctx, wait) // among five voters, two candidates can both get a majority
	}
	return err
}

func (g *Group) askForPreVote(target raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if !g.net.opts.MayCampaign(g.id, g.replica) || g.lacksVote() {
		return kverr.New(kverr.Unavailable, "group %d: the replica on this node may not start an election yet", g.id)
	}
	answer, err := g.ask(target, g.controlRoute(), &peerv1.Message{PreVote: &peerv1.Vote{
		Protocol: uint32(args.ProtocolVersion), Term: args.Term,
		LastLogIndex: args.LastLogIndex, LastLogTerm: args.LastLogTerm,
	}})
	if err != nil {
		return err
	}
	v := answer.GetPreVoteResult()
	if v == nil {
		return errMismatch(g.nodeOf(target))
	}
	granted := v.GetGranted() && !g.yieldElection()
	*resp = raft.RequestPreVoteResponse{
		RPCHeader: headerOf(target, v.GetProtocol()), Term: v.GetTerm(), Granted: granted,
	}
	return nil
}
