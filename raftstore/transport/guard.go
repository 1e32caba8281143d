package transport

import (
	"errors"

	"github.com/hashicorp/raft"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/shardmap"
)

// This file keeps messages away from Raft when its assumption that disks never forget is broken.

// maxProbes bounds the probes that one group checks at a time. A leader sends one at a time.
const maxProbes = 4

// LogGuard compares the log of a replica with its leader's (see package divergence).
type LogGuard interface {
	// Applied returns the replica's applied index. It must not block.
	Applied() uint64
	// Probe describes the replica's entries at the given indexes.
	Probe(indexes ...uint64) *peerv1.Probe
	// CheckProbe returns an error if the request must not reach Raft. It may read from disk.
	CheckProbe(*peerv1.Probe, *raft.AppendEntriesRequest) error
	// CheckAcknowledged returns an error if the log ends before an index that the replica has
	// acknowledged to the leader of term. It must not block.
	CheckAcknowledged(term, index uint64) error
	// Fail reports that Raft's answers can no longer be trusted. It must not wait for the group.
	Fail(error)
}

// Generations compares the data directories of two nodes whenever a stream opens between them
// (see package node/membership/generation).
type Generations interface {
	// For returns what this node tells a peer.
	For(peer shardmap.NodeID) *peerv1.Generations
	// CheckRequest and CheckResponse return an error if this node's directory is stale.
	CheckRequest(peer shardmap.NodeID, g *peerv1.Generations) error
	CheckResponse(peer shardmap.NodeID, g *peerv1.Generations) error
}

// unguarded is the LogGuard and the Generations that accept everything.
type unguarded struct{}

func (unguarded) Applied() uint64                                            { return 0 }
func (unguarded) Probe(...uint64) *peerv1.Probe                              { return nil }
func (unguarded) CheckProbe(*peerv1.Probe, *raft.AppendEntriesRequest) error { return nil }
func (unguarded) CheckAcknowledged(uint64, uint64) error                     { return nil }
func (unguarded) Fail(error)                                                 {}
func (unguarded) For(shardmap.NodeID) *peerv1.Generations                    { return nil }
func (unguarded) CheckRequest(shardmap.NodeID, *peerv1.Generations) error    { return nil }
func (unguarded) CheckResponse(shardmap.NodeID, *peerv1.Generations) error   { return nil }

// guardedAppend sends a request together with what the follower needs to check its log.
func (g *Group) guardedAppend(f *follower, target raft.ServerAddress, r route, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	before := f.appliedIndex()
	_, err := g.append(f, target, r, g.withProbe(f, args), resp)
	if errors.Is(err, errNeedsProbe) {
		f.noteMatch(args, false)
		_, err = g.append(f, target, r, g.withProbe(f, args), resp)
	}
	if err != nil || resp.Success || f.appliedIndex() == before {
		return err
	}
	// Only now is it known which entry to probe. Raft's next step may be a snapshot, which would
	// overwrite a forked replica before anybody has noticed.
	f.noteMatch(args, false)
	_, err = g.append(f, target, r, g.withProbe(f, args), resp)
	return err
}

func (f *follower) appliedIndex() uint64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.progress.Applied
}

func (g *Group) withProbe(f *follower, args *raft.AppendEntriesRequest) *peerv1.AppendEntries {
	m := appendToProto(args)
	f.mu.Lock()
	matches, applied := f.matches, f.progress.Applied
	m.Needed = f.progress.Needed
	f.announcement.sent = max(f.announcement.sent, m.LeaderCommit)
	// Only committed entries count: a newer leader may legitimately remove the others.
	m.Acknowledged = min(f.progress.Acked, args.LeaderCommitIndex)
	f.mu.Unlock()
	if !matches {
		m.Probe = g.guard.Probe(args.PrevLogEntry, applied)
	}
	return m
}

// noteMatch ends probing when the follower accepts an entry of this leadership, and resumes it
// when the follower rejects a request.
func (f *follower) noteMatch(args *raft.AppendEntriesRequest, accepted bool) {
	lastTerm := args.PrevLogTerm
	if n := len(args.Entries); n > 0 {
		lastTerm = args.Entries[n-1].Term
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.matches = accepted && lastTerm == args.Term
}

// acceptAfterProbe is accept for a request with a probe. The check runs on its own goroutine, since
// it may read from disk and all groups share the stream.
func (g *Group) acceptAfterProbe(in responder, ref rpcRef, leader leaderProcess, probe *peerv1.Probe, args *raft.AppendEntriesRequest) peerv1.Refusal {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.mu.closed {
		return peerv1.Refusal_REFUSAL_CLOSED
	}
	started := g.probes.TryGo(func() error {
		if err := g.guard.CheckProbe(probe, args); err != nil {
			in.refuse(ref, peerv1.Refusal_REFUSAL_FAILED, err.Error())
			return nil
		}
		g.sender.noteProbed(leader)
		if refusal := g.accept(in, ref, args, nil); refusal != peerv1.Refusal_REFUSAL_NONE {
			in.refuse(ref, refusal, "")
		}
		return nil
	})
	if !started {
		return peerv1.Refusal_REFUSAL_BUSY
	}
	return peerv1.Refusal_REFUSAL_NONE
}
