// Package recovery recreates shards that have lost all their replicas.
//
// Both procedures start with a [Survey] of what the reachable nodes know and store.
// [RecreateData] gives the slots of a lost data shard to a new, empty shard. [PlanSystem] computes
// the contents of a new system shard. Either shard starts with one replica, and the controller
// adds the others. The map gets a [shardmap.Fence], which every node applies with [Enforce].
//
// The package also decides which replicas a returning node sets aside ([SetAsideGivenUp]), and serves
// them to operators ([SetAsideService]).
//
// docs/design/repair.md explains the design and its limits.
//
// # Invariants
//
//   - RC1: a shard with a leader or a reachable quorum is never recreated, and no shard is while a
//     live node has not reported. Readable replicas are discarded only on explicit request.
//   - RC2: a fence takes effect in the same atomic write as the new shard's record.
//   - RC3: a node that knows a fence does not let a fenced replica serve or campaign.
//   - RC4: shard and replica ids are not reused. Versions, the map epoch and the version of the
//     access table exceed all that a surviving node has seen.
//   - RC5: a rebuilt or recovered system shard has the newest surviving access table and settings.
//     If no table survives, a cluster that authenticates its users admits only root.
//   - RC6: what a quorum recovery has abandoned does not return with the lost replicas. Their shard
//     maps, Raft requests and splits are ignored. The shard of such a split neither serves nor
//     campaigns while its replicas wait to be set aside.
//   - RC7: a replica of a data shard that a repair gave up is set aside, not deleted.
package recovery
