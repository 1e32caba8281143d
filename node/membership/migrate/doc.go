// Package migrate brings a cluster whose version is below shardmap.OldestLevel up to that version
// (docs/design/control-plane.md). No node serves below it, and no node works with a release that does.
//
// Almost nothing has to be converted. Every log entry and intent names the rules under which it is
// applied, and the stores build missing indexes in the background. The steps are:
//
//  1. [CheckMembers] refuses the start while another member runs below OldestLevel.
//  2. The store stamps its log database with OldestLevel before any replica starts. From then on, older
//     releases refuse the data directory, and this node refuses their streams and joins.
//  3. The leader of the system shard waits until the nodes that have not done so have no quorum of any shard.
//     Below cluster version 9, it also waits until the operator has abandoned any unfinished restore.
//  4. Below cluster version 4, it escapes the keys that begin with database.Marker.
//  5. That leader writes OldestLevel into the system shard. Until a node's map has it, the node refuses
//     operations on keys (package auth). Administrative calls stay open, because a repair may have to
//     come first.
//
// A [Migrator] performs the last three steps. It stores no progress, so after a crash the next leader
// simply repeats them.
package migrate
