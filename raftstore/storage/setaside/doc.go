// Package setaside keeps the replicas that a repair gave up, until an operator discards them. Such a
// replica may have the last copy of acknowledged writes, but it occupies slots of the state database
// that its node needs in order to host the shard again.
//
// Each replica becomes a Pebble database of its own:
//
//	set-aside/REPLICA/state/        a checkpoint of its slots, with the rest of its log applied
//	set-aside/REPLICA/replica.json  its description
//
// A checkpoint consists of hard links, so only the unapplied part of the log needs new space. It may
// show fragments of other shards outside the replica's slots, which readers must ignore.
//
// The description is written last and deleted first. A directory without one is the remainder of an
// interrupted call, and [Open] deletes it. docs/design/repair.md explains the design.
//
// # Invariants
//
// This package's part of RC7, which package recovery defines: a replica that a repair gave up is retired
// only after its state and the effects of its whole log are durable here, and only an operator deletes them.
package setaside
