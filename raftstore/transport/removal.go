package transport

import (
	"slices"

	"github.com/hashicorp/raft"
)

// trimPendingRemoval ends an append before the entry that removes its target, unless that entry is
// committed (S7). Raft does not let a replica campaign once its own removal is in its log, and the longer
// log also makes it refuse its vote. The other members may still need that vote if the leader fails.
func trimPendingRemoval(args *raft.AppendEntriesRequest, target raft.ServerID) {
	at := slices.IndexFunc(args.Entries, func(entry *raft.Log) bool {
		// An entry of an earlier term may predate the target's addition, and only seem uncommitted.
		pending := entry.Term == args.Term && entry.Index > args.LeaderCommitIndex
		return pending && entry.Type == raft.LogConfiguration && !lists(entry, target)
	})
	if at >= 0 {
		args.Entries = args.Entries[:at]
	}
}

// lists reports whether a configuration entry has a member.
func lists(entry *raft.Log, member raft.ServerID) bool {
	servers := raft.DecodeConfiguration(entry.Data).Servers
	return slices.ContainsFunc(servers, func(server raft.Server) bool { return server.ID == member })
}
