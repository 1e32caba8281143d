// Package membership makes a node a member of a cluster and keeps it one. The members of a single
// shard are changed in package replicas.
//
// An [Agent] takes its node through these phases:
//
//   - uninitialized: the node knows only its ID. It gossips and answers Init.
//   - forming: it holds a formation plan (F1), or waits for the first shard map.
//   - serving: it holds a map.
//   - removed: the others have removed it from the cluster, and it serves nobody.
//   - stopping: it is shutting down.
//
// A node starts its plan when it is told to, or when it finds that another node of the plan has
// started. The leader of the system shard then writes the first map. Any later leader would write the
// same entries, so a failover does no harm. Other nodes join through their [Seeds].
//
// The [Registrar] admits nodes and raises the cluster version. It never does both at once, so no node
// joins a cluster whose version it does not support (N5).
//
// [CheckData] and the [StaleGuard] keep a node from running on a copied or rolled-back data
// directory (L8).
package membership
