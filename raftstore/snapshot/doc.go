// Package snapshot turns the state of one shard into files, and files back into
// something that can be ingested: the sender's snapshot of a shard and its stream of
// tables, the receiver's staging directory, and Raft's store of snapshots, which
// sees neither.
//
// It does not carry bytes between nodes (package transport does, through the
// methods it declares), does not decide who may send what to whom, and does not
// ingest: its owner takes staged files and ingests them in the order of rule L2.
//
// # A snapshot on its way
//
// Raft's leader lists the one snapshot that the durable state amounts to and opens
// it: Store.Open answers an Outgoing. For each attempt the transport chooses a View, on this
// node or another, and has the Outgoing adopt it. Views keeps those of a node, so that they
// outlive connections and leaderships (docs/design/replication.md). A view is a ShardSnapshot, whose position and
// configuration are those that it holds itself. Stream builds tables as it goes and hands them over
// in small pieces. On the other node the pieces arrive at an Incoming, which writes them
// into a directory of its own. When all of it is synced and verified the receiver's raft
// is given a Descriptor instead of the data; it comes back in the state machine's
// Restore, where ReadDescriptor and Staging.Take make file names of it.
//
// A Seed fills a staging from the records of a backup instead (docs/design/restores.md).
//
// # What the owner does
//
// It gives Source the options that the state database was opened with; closes
// snapshots and Views before the database; calls both Sweep methods regularly;
// calls Staging.Recover once at each start, before
// anything arrives, and tells it which stagings an ingest marker refers to; calls
// Staging.Done or Staging.Return after every Take: until
// then no other snapshot of that shard is admitted. Its Restore must check
// rule L4 once more, since entries may be applied after the last check here.
//
// # Invariants
//
//   - SN1: List is read from what is durable in the state database, never from a
//     separate file, so it cannot claim more than a crash would leave.
//   - SN2: a snapshot's position, configuration and arc are those inside it.
//   - SN3: a staging counts only with its manifest, which is written and synced
//     after all files are; Take answers nothing unless every byte was read again and
//     is right.
//   - SN4: one staging per replica is being received at a time, and few per node.
//   - SN5: what is announced and has not come yet fits the disk, as its guard sees it.
//     A failed write refuses the transfer and leaves nothing behind.
//   - SN6: an interrupted transfer keeps its synced files, and continues only with files of the same view.
//     Files from different indexes would form a state that no replica ever had.
//   - SN7: a leader installs a view, whoever sends it, only if its own log has the view's last entry. Raft
//     continues from that index.
//   - SN9: unused views and interrupted stagings are bounded, expire, and yield when disk space is low.
//   - SN10: only a repair exceeds snapshot-rate, and only while that is auto. Its limit is never lower than
//     that rate. As an exception, a node has no limit while a quorum waits for a slow follower's snapshot.
//   - SN11: repairs go before other transfers, but every transfer keeps its receiver from giving up.
//
// # Goroutines and locks
//
// The package starts none, but for the one that each table writer of Pebble has
// while it writes, and that has ended when Stream returns. Source, Views, Staging and
// Store may be used from any goroutine; an Incoming belongs to one at
// a time. Views, Staging, Store and Limiter have one lock each, which is not held during I/O.
package snapshot
