package seedmark

import "strings"

// Suffix ends the restore mark of such a cluster.
const Suffix = "+seed"

// MemberEpoch is the first member epoch of a seeded shard. Nodes create empty replicas only at epoch 1.
const MemberEpoch = 2

// StartOver is the advice for a seeding that cannot be completed.
const StartOver = "stop all nodes, empty their data directories, and run kvctl cluster init --from again"

// Is reports whether a restore mark belongs to a seeding.
func Is(restoring string) bool { return strings.HasSuffix(restoring, Suffix) }

// MayAwait reports whether a data shard may lack its seed. Only the node of its one replica knows for sure.
func MayAwait(restoring string, arcEpoch, memberEpoch uint64) bool {
	return Is(restoring) && arcEpoch == 1 && memberEpoch == MemberEpoch
}
