// Package logstore keeps the Raft logs and the votes of all groups of a node in
// one database, so that groups share their fsyncs. That database is a directory of segments (package
// segments). Earlier releases used Pebble, and [Open] converts what they have left.
//
// It does not know what entries mean, does not take snapshots, and does not
// start or stop groups. It is no raft.MonotonicLogStore: raft would then wipe
// logs after a snapshot and keep its idea of the last index (upstream #697).
//
// # What the caller does
//
//   - It calls CreateLogs before the first entry of a group; entries without a boundary
//     stop the process (L1). Ids of replicas are never used twice.
//   - Raft is shut down before its replica is retired.
//   - Truncate not past what the state database holds durably, FinishIngest not
//     before it holds the snapshot durably.
//   - Data and Extensions of a stored entry are never changed afterwards: the
//     cache keeps them, as raft itself does.
//   - One process per directory. Options.Fatal ends the process; where it
//     returns (tests) the database is dead, see below.
//   - Raft is shut down before Close, or the database is dead.
//
// # Invariants
//
//   - L1: a log is boundary, boundary+1, …, last, without a hole. The boundary is an index whose term is
//     known and below which nothing exists. It is set when the log is created and moves with every
//     truncation of the log's beginning and every ingest of a snapshot. A new shard's boundary is index 10,
//     term 5, so an empty replica that joins can never replay the log from entry 1 and needs a snapshot.
//   - L2 (see package raftstore): CreateLogs is one synced batch {boundary, first term} for all its groups.
//     It lowers no term and no vote, and refuses a group that has another boundary or another replica's
//     log. An ingest up to S is a synced marker (S, term), then one synced batch {delete entries up to S,
//     boundary S, clear marker}; what lies above S stays. A retirement is one synced batch {tombstone,
//     delete everything of the group}. Tombstones are of replicas, not of groups, stay for ever, and are
//     also written for replicas that were never here (F3).
//   - L3: a file outside the database, the high-water mark, states what each group's log reached, and how
//     many replicas were retired or quarantined. A database that opens with less is corrupt: damage to the
//     last write looks like a torn end. The file never says more than the database has: it is raised after
//     a sync, and lowered before what takes something back. The loss of an ingest's end alone is no
//     corruption: the marker is back, and boot ends the ingest again. The mark covers each group's last
//     index, term and vote, and a replica whose log comes back shorter must not vote.
//   - LS4: the high-water mark says whether Pebble or the segments have the logs. It changes only when
//     the segments have everything durably, and Pebble's files are unchanged until then.
//   - LS5: a damaged entry stays in its log, which never becomes shorter by it, and harms no other group.
//     The owner drops the log's beginning past it if it is applied durably, and otherwise quarantines
//     the replica. Damage to anything but an entry is the end of the database.
//   - L5 (see package truncation): the log's beginning is truncated only up to what pins allow, and not
//     while an ingest is marked. PinnedBytes says what that costs; whoever pins bounds it.
//   - S3: a vote is one record, written in one synced batch (https://github.com/hashicorp/raft/issues/661).
//     A crash between two writes would allow a second vote in the same term.
//   - LS1: StoreLogs and DeleteRange return nil or do not return. A failed append
//     after a truncation would leave raft with a wrong last index
//     (https://github.com/hashicorp/raft/issues/666), and a
//     leader that merely steps down is elected again on the same bad disk.
//   - LS2: nothing that was added is visible to readers before it is durable, but for a
//     leader's entries (StoreLeaderLogs): Synced tells when those are. What is truncated
//     is invisible from before that. A recorded commit index is only a hint, and may be lost.
//
// # Why FirstIndex and LastIndex are the boundary in a new log
//
// Raft reads LastIndex and that entry's term when it starts and compares them in
// elections, so a new log must answer (boundary, its term), exactly as its peers
// expect of a log that ends there. FirstIndex is where raft begins to truncate
// and an entry that it may read, so it is the boundary too: always present, and
// never past LastIndex, which boundary+1 would be.
//
// A boundary whose entry is not stored, of a new log or an ingest, answers as an
// entry of type LogBoundary. It is only ever compared as the previous entry, by
// its index and term: to send it, a leader must first read the entry before it,
// which does not exist. That argument fails once a boundary moves under a
// running leader, which may have read S-1 before S became the boundary. So a
// truncation up to S keeps the entry S itself, and the right entry is sent. An ingest
// cannot: the entry that was at S may be another one than the snapshot's. Only a
// deposed leader's replicator can read the boundary then, and receivers refuse its type.
//
// Raft looks at the type in three more places, none of which sees a boundary:
// its scan for configurations at start and its applying begin after the applied
// index, which is at or above every boundary (a panic ends the process if not),
// and the scan for conflicts begins after a previous entry that it could read.
//
// # Goroutines, queues and locks
//
// Only the writer changes the database or a group's published state. Its goroutine takes
// what waits in a queue of 1024 requests (full: the caller waits; a group has at most two), at
// most one request per group and about 4 MiB, and commits it as one batch with one fsync.
// Leaders' entries in it are answered for before the fsync, which then has to end before the
// next batch. Creations, retirements and quarantines have a batch of their own. While
// requests do not overlap, a caller commits on its own goroutine instead. A leader can reserve a
// place in the next batch ([Group.Reserve]). A second goroutine refreshes the
// high-water mark, at most once per second. The sweeper frees the space of truncated entries.
// All three end with Close.
//
// DB.mu guards the set of groups and the count of callers; Group.mu guards what readers
// of a group see; the cache, the high-water marks, the reservations and the set of known replicas
// have one each. None is held while another is taken, nor over I/O or a channel.
//
// # Fatal errors
//
// After an I/O error or a broken invariant the database is dead:
// Options.Fatal was called and nothing is acknowledged any more. A call from
// raft that cannot be answered, because the database is dead or closed, does not
// return: an error would make raft panic (CurrentTerm, GetLog) or believe that
// nothing was written. It waits for Close and then ends its goroutine by
// runtime.Goexit. So after a fatal error: Close first, then wait for raft's shutdown.
package logstore
