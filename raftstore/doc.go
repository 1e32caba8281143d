// Package raftstore is the replicas of one node: many Raft groups, one per
// shard, on two Pebble databases.
//
// The log database (package logstore) holds the Raft logs and votes of all
// groups and syncs them together. The state database holds the data of all
// shards and has no write-ahead log: the Raft log is its log. What a crash
// leaves of it is a prefix in commit order, and Raft replays the rest. What each
// command means is decided by package state, which knows none of this.
//
// It does not know other nodes' addresses, shard placement, clients or gRPC
// services; package node joins it with those. Package replica has the types of what
// clients ask for, so that who serves them needs neither Raft nor Pebble. Package statedb
// has the state database, package changes what watches read from.
//
// # The way of a write: write, admission, proposer, apply
//
// Propose puts a Write, all of one frame for one shard, into the group's bounded
// queue. The group's proposer, one goroutine, takes what waits as soon as another
// entry may be in flight, stamps it with shard time (leadership.go) and hands it to
// Raft as one entry. While one small entry is in flight the next one grows: small
// entries in flight cost a sync each and are slower than one larger entry. When
// Raft has committed the entry, the apply loop applies it together with the
// applied index in one Pebble batch and completes the Write by its proposal id.
// Raft's future is never waited for, since it may never resolve. When a replica cannot absorb
// the writes, the proposer paces its entries (flowcontrol.go and package flow).
//
// # The way of a read: read, readqueue, readindex, followerread
//
// Get has a Read wait for a ReadIndex round of the node (package readindex). The round
// proves that no later leader had been elected when it began; the read then waits until
// the commit index noted at that moment is applied and is answered from one Pebble view,
// together with the record that says whether the key is still the shard's. Where package
// rowcache has all its keys at the applied index, it is answered from there at once.
//
// That is a linearizable read of the leader. A session read is answered as soon as
// its version is applied here, and like a linearizable one when that takes longer than
// 20 ms; a bounded-stale read is answered by the newest index known, if that is new
// enough, and like a linearizable one otherwise; a read of any age is answered at once.
// ReadLevel has the promises, ServedBy says which way it went.
//
// A replica that does not lead asks the leader for its read index: one message per pair
// of nodes is for all shards and readers that wait, and the leader answers each after a
// ReadIndex round that began when it came. The replica waits until that index is applied
// and answers from its own state.
//
// # Where the time goes: timeline
//
// Every Write and Read comes back with a Timeline, even if it failed. The writes of an entry share
// its milestones: proposed, synced here and committed. A read notes when its round began and ended.
//
// # Scans and watches: view, watch
//
// A View shows many keys of one moment. A Watch gets what comes after it: each replica
// keeps its newest changes in memory (package changes), at most 4 MiB, and 256 MiB on a
// node. The apply loop appends and waits for nobody. A start, a restart in place and an
// installed snapshot begin with none; whoever needs more is told Compacted.
//
// # What is refused: admission
//
// Package admission decides. Refusals are Overloaded or NoSpace with a hint and mean "not applied".
//
// # Logs and snapshots: flush, pins, retainer, snapshot, background, memory
//
// The flusher watches how much log has been appended since the state database was
// last flushed, flushes it for all groups at once, and truncates each log up to what is
// durable, less what is kept for followers that lag (ADR 0003) or were sent a snapshot
// (pins). Raft takes no part.
//
// A follower that needs more than is left gets a snapshot: when its turn comes, its
// leader opens a view of the shard (package snapshot), the transport streams it into
// the follower's staging directory, and raft there is handed a descriptor, which comes
// back in Restore.
//
// On a small machine the state's compactions and snapshots give way to clients as long
// as they keep up (package throttle).
//
// # The members of a shard: members, memberchange
//
// CreateBlank makes a replica of a shard that runs elsewhere: it has no data, serves nobody
// and does not vote. ChangeMembers, on the leader, has it learn, makes it a voter once it has
// caught up, and takes an old replica out; the shard's record follows the configuration
// that raft commits. A replica that was taken out runs on, and answers at most what may be
// old, until it is retired. Recover makes one replica the only voter of a shard that has lost
// its majority for good.
//
// # Splits: split, apply
//
// Split, on the leader, divides a shard by an entry of its log. Each replica that applies it
// has the new shard's state at once, beside its own and in the same batch; what it remembers
// of changes is divided, and another goroutine begins the new shard's log and starts it, or
// the next boot does. The one beside the old shard's leader campaigns first. Where a snapshot
// brought the old shard, smaller already, the new one's replica is created blank.
//
// # Merges: merge, apply
//
// Merge has a shard take in its right neighbour, whose replicas are on the same nodes. That one is
// frozen in its log; once all nodes have it so on their disks, the left one's log decides. Each
// replica that applies the merge has all keys at once, and another goroutine ends the right one's
// replica. It serves nobody from its freeze on, and thaws only where the left one has given the
// merge up. A snapshot from after a merge replaces both.
//
// The arcs of a node's replicas never overlap, and a snapshot replaces nothing of another shard
// that is there later: so no order of splits, snapshots and creations deletes what another has.
//
// # The life of a replica: create, boot, restart, remove, quarantine
//
// Create makes the first replicas of a shard, boot checks and starts what is on disk and
// finishes what a crash left between the two databases. Retire removes a replica for ever
// and remembers its id. One whose data or log cannot be trusted is quarantined instead:
// it stops, neither serves nor votes again, and what it has is kept until it is retired.
// That includes a replica whose log has forked from its leader's (logguard).
//
// # What hashicorp/raft needs around it
//
// Version 1.8.0 has defects that are neutralised here and in the packages
// beside, without a fork:
//
//   - S1: its heartbeat fast path changes term and state on another goroutine
//     (upstream #695). The transport never calls it, so heartbeats queue behind
//     Raft's syncs, except those that the transport answers during an append;
//     LeaderLeaseTimeout therefore equals HeartbeatTimeout.
//   - S2: followers may commit past what was verified; the transport clamps.
//   - S3: a vote is two writes (upstream #661); logstore makes them one.
//   - S4: VerifyLeader counts answers to requests sent before the call. It is
//     never called, nor are Barrier and Raft's lease; reads have their own index.
//
// # When raft or the disk does not go on: watchdog, transfer, diskstall
//
// Raft has states it cannot leave: an append pipeline that is stuck, a transfer
// flag that stays set, a sleep of ten seconds that nothing ends, futures that
// never resolve. Each known one is prevented where it arises: the transport offers no
// pipeline and holds appends back while a follower does not answer; leadership is
// handed only to a voter that answers and has the log; no future is waited for.
// For the rest there is a watchdog: replicas that make no progress without a visible
// reason hand over their leadership or are restarted in place. The group is stopped,
// checked as at boot and opened again, with everybody who waited told the truth.
//
// Raft does not notice either that a disk hangs. Package diskhealth does.
//
// # Invariants
//
//   - RS1: the applied index is in the same batch as the effect of its entry.
//   - RS3: nothing is acknowledged before its entry is committed, and an entry
//     counts for a majority only where the log database has synced it. A leader sends it
//     while it does (raftLog).
//   - L2: Create writes the record and flushes it before the log's boundary, and the
//     boundary before the group acts; an ingest is marked in the log database before
//     it begins; a removal takes log and votes first and the record last; a merge is
//     flushed before the log of the shard that was taken in ends. What a split has made
//     has a log before its record is flushed, and the log of the shard that was split
//     stays until it is (see splitOff). Boot finishes what a crash may have left.
//   - L4: a snapshot that does not bring the replica forward never reaches raft.
//   - F3: only Retire removes a replica, and it may come before the replica does.
//   - L6: a proposal is completed by (replica, process nonce, counter) only; at a
//     restart of its group as unknown; when a later term's entry is applied first,
//     as not applied. An entry applies only in the term its proposer led.
//   - R1 to R3: a round's majority is of the voters of the latest configuration;
//     the index is Raft's commit index; a round's readers are fixed before its
//     first message, and so are those of a request to a leader.
//   - R4: the age of an index counts from before its round began, on a clock that
//     goes on while the machine is suspended.
//   - P6: a watch gets every change after its version once and in order, those of one
//     version together, or Compacted.
//   - T1: a leader stamps nothing before a clock round of its own term, nor after
//     its clocks have drifted apart.
//
// # Goroutines and locks
//
// A Store runs the ReadIndex rounds, the read workers, a sweeper for deadlines, the
// flusher, the inspector of damaged tables, a sampler of Pebble's metrics, a worker that
// hashes states, the stall detector, the watchdog with at most one remedy, the jobs of package
// cleanup, and periodic loops (Store.every). A Group runs watch (Raft's
// state), its proposer and Raft's own. Callbacks of Write and Read run on the apply loop,
// a read worker, the sweeper or the caller's goroutine. No lock is held while calling out,
// waiting or doing I/O; each structure has one lock and none is taken inside another.
package raftstore
