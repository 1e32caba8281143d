// Package applied holds what a replica has applied, in the form that other goroutines read: the
// published [State], the row cache, the transaction locks and a lower bound of shard time. Only the
// apply loop changes it. The package does not know Raft.
//
// A snapshot ingestion or a removal excises the replica's keys from the state database at once, and
// a view that is opened meanwhile may mix two states. A [Mark] detects that, so every reader that
// serves clients takes one, either itself or through OpenPoint, OpenSnapshot and Hash.
//
// [Views] bounds the number and the age of the views that stay open between requests.
package applied
