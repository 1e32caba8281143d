// Package seeding serves admin.v1.Seeds: it forms a cluster whose data shards have no replicas yet,
// and creates each first replica from the records that kvctl reads from a backup (docs/design/restores.md).
//
// The package decides whether this node may seed a shard. The tables are built in package snapshot,
// whose staging directory bounds the concurrent seeds and their disk space.
//
// # Invariants
//
//   - SD3: a node seeds a shard only if a majority confirms its clock.
package seeding
