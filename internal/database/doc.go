// Package database maps the keys of databases 0 to 15 into the one key space that shards store
// (docs/design/ports.md).
//
// A stored key is the prefix of its database followed by the key. Database 0 needs no prefix, except for
// the keys that begin with [Marker], as all prefixes do. The port that receives a request translates
// its keys once. The log, locks, transactions, caches and calls between nodes have only stored keys.
//
// # All databases
//
// [All] selects the stored keys themselves, for programs that copy a cluster. A client selects it with
//
//	client.WithDialOptions(grpc.WithPerRPCCredentials(database.Selection(database.All)))
//
// In that mode:
//
//   - Operations, scans and watches take and return stored keys. [Split] and [Number.Store] convert them.
//   - An operation needs the permission for its key in that key's database. A scan or a watch needs the
//     permission to read every key of every database. A user with the backup permission who may read or
//     write all of database 0 may do so in every database.
//   - The other databases, and the escaped keys of database 0, are the keys with the prefix Marker.
//
// Data from below cluster version 4, such as an older backup, has keys of database 0, not stored keys.
//
// # Invariants
//
//   - DB1 Different keys, or keys of different databases, never share a stored key.
//   - DB2 A stored key has the slot of its key, and the keys of one database keep their order.
//   - DB3 A request for one database neither sees nor changes another.
//   - DB4 A key with the marker that an older release has stored stays a key of database 0 (package migrate).
//   - DB5 A permission for keys applies only to the databases that it names.
package database
