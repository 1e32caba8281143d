// Package transport carries the messages of all Raft groups of a node over a few
// long-lived gRPC streams: two lanes to each other node, whatever the number of
// groups, and a shard's snapshot over a stream of its own.
//
// It keeps nothing on disk: it carries the pieces of a snapshot from the source that
// raft's store opened to a receiver that the owner admits, and knows neither. It
// does not watch disks and does not decide whether a replica may send; its owner
// does, see SetSendMode (rule D1).
//
// # What the owner does
//
// The owner makes connections with DialOptions and servers with ServerOptions,
// hands each Exchange stream to Serve and each SendSnapshot stream to
// ServeSnapshot, and sets OnConfirm, OnReadIndex and OnSnapshot before there is
// traffic. It registers a Group for each local replica, gives it to raft, closes it
// before it shuts raft down (a group that closes late delays raft for a whole RPC
// deadline), and closes the Network last. It names replicas that must never come back
// to Retire at each start, before streams are served. Bytes of log entries that its
// log store returns must not change afterwards: they may wait in a queue after raft
// has given the append up.
//
// # Streams
//
// A node opens one stream per lane to a peer, for its own RPCs; the answers come
// back on the same stream. Control takes heartbeats, votes, pre-votes,
// TimeoutNow, term questions and ReadIndex requests; log takes every other append.
// So a vote never queues behind a megabyte of entries. The first envelope each way is
// a hello; format, cluster, both nodes and the lane must match. Envelopes pack what
// waits, with no delay added (see sendAll).
//
// The control streams to the nodes that KeepConnected names stay open, and Links tells
// their health (package linkhealth), for which the owner calls Tick.
// Another stream is opened when something is to be sent, and again when it
// breaks while a call waits for it. RPCs that were sent fail with the stream, at once;
// the others wait for the next one, up to their own limit. Votes and heartbeats wait for
// a stream for at most raft's heartbeat timeout, appends up to 10 s longer (see
// appendConnectTimeout), TimeoutNow and term questions not at all. An append after one
// that failed waits, however long, until the follower answers a heartbeat again, so
// that raft's backoff stays short (see follower). The wait ends with the leadership,
// which the owner reports to CancelUpTo, with the membership (SetMembers), with the
// group, and by Interrupt. After a failure, appends are smaller for a while (see
// appendRate). An RPC number is never used twice between two processes, so
// an answer that comes late or twice belongs to no call (rule R3 relies on it).
//
// # Snapshots
//
// InstallSnapshot streams a shard's state, at most MaxSnapshotsOut at a time and others in
// turn, on a stream of its own, so that heartbeats never wait for it. The receiver
// admits the offer or refuses it; keeps the pieces; has its owner prepare the install
// when all are kept; then gives raft a descriptor through Consumer, as any RPC, and
// returns raft's answer: raft's main loop stands still only for the install itself.
// The leader first asks which view the receiver has files of, and may leave
// the files to another replica, from which the receiver fetches them (docs/design/replication.md). The owner registers
// SnapshotService and sets OnSnapshotViews for that.
// Failures:
//
//   - A peer that is down or busy is waited for, for 10 s: after a failure raft
//     sleeps, and twice as long after the next. A peer that is down holds no turn. One
//     without disk space is offered the snapshot until it has some.
//   - A transfer ends at both ends when the sender's group closes, is muted or loses
//     its leadership, when the connection breaks, and after SnapshotStall without
//     progress. The receiver sends signs of life while raft works, which has no limit.
//   - Until raft begins to read the descriptor it can be taken back, and is after
//     10 s or when the sender is gone. Afterwards nothing is taken away from under
//     raft; only its answer ends the transfer, or the end of its group.
//   - One transfer per replica is under way (rule SN4), from the offer until raft
//     has done with it. The owner's Check runs before raft gets the descriptor and
//     once more when raft begins to read it.
//   - A replica that has applied as much answers as raft does after an install. Its
//     leader then goes on with the entries after the snapshot.
//   - A newer InstallSnapshot of a group for the same target ends the older one,
//     which belongs to a leadership that is over.
//
// # What raft gets
//
//   - S1: SetHeartbeatHandler does nothing; heartbeats pass through Consumer, so that only raft's main loop
//     touches term, state and log. The fast path could produce two logs with equal terms and different
//     entries.
//   - S2: the commit index of an append is no higher than the last entry that it shows to be the leader's.
//     Otherwise a follower could commit a stale suffix of its log.
//   - S5: a replica votes even for a candidate that its own configuration does not list as a voter, except
//     in a leadership transfer. Otherwise a follower that has missed a move could never elect the new
//     member, which may be the only one with the whole log.
//   - S6: an append that announces a commit early names the committed entry, by index and term, as both its
//     previous entry and its commit index. Otherwise a follower could commit a stale suffix of its log.
//   - S7: a leader does not send a replica its own removal before that entry is committed. Otherwise the
//     replica would neither campaign nor vote for the others, who may need its vote if the leader fails.
//   - An RPC whose group cannot take it is refused: unknown or retired replica,
//     full queue, closing. Nothing here waits for one group.
//   - Entries that do not follow each other without a gap never reach raft.
//   - L4: a snapshot never reaches Raft if it is at or below the applied index or if its last entry is
//     already in the log. This is checked when it is offered, before Raft receives it, and when Raft starts
//     reading it, and the leader is told that the follower has it. Raft does not check, and would move
//     backward or forget a membership change.
//   - F5: a follower applies a split that is in its log before it accepts a later snapshot. Until the new
//     shard has a leader, the parent keeps its replicas and is not split or merged. The follower's copy of
//     the transferred slots may be one of only two.
//   - HN1: a follower campaigns when its leader has been silent for the election timeout. Ties are broken
//     in the pre-vote, which is never granted against Raft.
//
// There is no append pipeline. Raft then sends one append at a time to each
// follower and starts the next as soon as the answer is there; entries written
// meanwhile are announced by a channel that keeps one signal, and each append
// round runs until the follower has all. A pipeline would keep several in
// flight, but our groups merge what waits into one entry and have few entries in
// flight, so there is nothing more to send before the answer. In return
// hashicorp/raft#611 and #612, in which a follower gets no entry until the leader
// restarts, cannot happen, and failed appends do not count as contact with
// the follower. The price: raft asks for a pipeline
// after each append that succeeds, which costs a call and is not logged.
//
// # A shard in which nothing happens
//
// It costs one heartbeat per follower and beat, of which there are three in a heartbeat
// timeout (idle.go). All groups of a node have the same beats, so their heartbeats to
// another node leave in one envelope, and timers and streams rest in between.
//
// Nothing sends a heartbeat on behalf of a raft: each is a call of the leader's raft for one
// term, and the follower's raft gets it through Consumer (but see below). So a follower is content
// exactly while its leader's raft runs and leads, and what ends that ends the heartbeats
// too: a newer term, a shutdown, a removal, a muted group (rule D1).
//
// Raft also makes an empty append to each follower every CommitTimeout, to tell it what is
// committed. It is answered here when the follower has everything and has said so, in an
// answer that is no older than two beats; while all is committed the call rests until the log
// has a new entry. That is safe, because the answer claims no more than the follower did:
// raft takes from it neither an index nor a vote, only that the follower is alive. Its view
// of that may be two beats older than without this, so a leader that is cut off notices that
// much later. It confirms no reads meanwhile: these have rounds of their own.
//
// # Slow disks
//
// Raft's main loop waits for its syncs, and so does every RPC in its queue (slowdisks.go). While a
// follower's raft stores entries, its transport answers the heartbeats of the same leader, which
// then keeps its lease and keeps waiting for the append. Such an answer is not contact in the sense
// of Progress. A vote request waits much longer than an election, so that the owner learns how long
// votes take. Nodes can also ask each other how long they wait for their disks.
//
// # Goroutines and locks
//
// Each link (a lane to a node) has one goroutine that connects and receives and,
// while a stream is up, one that sends. A stream being served has its handler, a
// receiver and a sender. A snapshot being sent has two beside raft's own that sends:
// one receives answers, one notices that it must end; one being served has its
// handler and a receiver. Each Group has one that returns raft's answers, and a link
// has one more during an echo test. All are
// waited for by Network.Close; so is every deadline of a Confirm.
//
// No lock is held while anything blocks. Order: link before outbox and health record; Network's
// and Group's locks are held alone.
package transport
