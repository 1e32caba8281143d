package transport

import (
	"slices"

	"github.com/hashicorp/raft"
)

// SetConfiguration gives the group raft's GetConfiguration, which does not block.
func (g *Group) SetConfiguration(latest func() raft.ConfigurationFuture) {
	g.configuration.Store(&latest)
}

// voters returns those of the latest configuration in this replica's log, or nil if there is none.
func (g *Group) voters() (ids []raft.ServerID) {
	latest := g.configuration.Load()
	if latest == nil {
		return nil
	}
	for _, server := range (*latest)().Configuration().Servers {
		if server.Suffrage == raft.Voter {
			ids = append(ids, server.ID)
		}
	}
	return ids
}

// lacksVote reports whether this replica's own log says that it is no voter. It must not campaign
// then, because the others do not check that (S5).
func (g *Group) lacksVote() bool {
	voters := g.voters()
	return len(voters) > 0 && !slices.Contains(voters, g.self)
}

// admitCandidate makes raft consider a candidate that is no voter in this replica's configuration
// (S5). That configuration may be outdated, and only a leader could update it.
//
// Raft uses the ID of a vote request for nothing but that check, and records its vote under Addr, so
// any voter's ID can stand in. A removed replica still cannot raise the term: its log is too short to
// win the pre-vote. Leadership transfers have no pre-vote, so they remain subject to the check.
func (g *Group) admitCandidate(command any) {
	var header *raft.RPCHeader
	switch request := command.(type) {
	case *raft.RequestPreVoteRequest:
		header = &request.RPCHeader
	case *raft.RequestVoteRequest:
		if request.LeadershipTransfer {
			return
		}
		header = &request.RPCHeader
	default:
		return
	}
	if voters := g.voters(); len(voters) > 0 && !slices.Contains(voters, raft.ServerID(header.ID)) {
		header.ID = []byte(voters[0])
	}
}
