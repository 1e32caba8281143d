// Package group runs one replica of a shard. A [Group] joins four parts, each of which imports only
// the earlier ones: applied (what is applied), role (who leads), reads and writes. This package has
// the work that involves several of them, and reaches other replicas only through its [Host].
//
// # Applying
//
// The apply loop writes committed entries together with the applied index in one Pebble batch (RS1),
// and then tells watches, caches, writers and readers, in that order. It waits for none of them. A
// [Watch] gets every change after its version once and in order, or Compacted (P6).
//
// A follower that needs entries which its leader no longer has receives a snapshot in its staging
// directory. Raft gets only a descriptor, which comes back in Restore. A snapshot that would not
// advance the replica never reaches Raft (L4).
//
// # Leaders and members
//
// One goroutine follows Raft's state, and begins and ends leaderships. Another prepares each new
// leadership and then runs its proposer. Leadership is transferred only to a voter that responds and
// has the whole log.
//
// [Group.ChangeMembers] adds a learner, promotes it once it has caught up, or removes a replica. The
// shard's descriptor follows the configuration that Raft commits. A removed replica keeps running
// until it is retired.
//
// # Splits and merges
//
// [Group.Split] divides a shard by an entry of its log. Each replica that applies it writes the new
// shard's state in the same batch, and asks its host to start that replica.
//
// [Group.Merge] joins a shard with its right neighbour, whose replicas are on the same nodes. The
// neighbour is frozen in its own log, and serves nobody from then on. Once all nodes have stored the
// freeze, the left shard's log commits or aborts the merge. The neighbour thaws only after an abort.
//
// # Defects of hashicorp/raft
//
// These defects of version 1.7.3 are handled without a fork:
//
//   - S1 (see package transport): its heartbeat fast path changes the term and the state on another
//     goroutine (upstream #695). The transport never calls it, so heartbeats queue behind Raft's syncs,
//     except those that the transport answers during an append. LeaderLeaseTimeout therefore equals
//     HeartbeatTimeout.
//   - S2 (see package transport): followers may commit past what was verified, so the transport clamps the
//     index.
//   - S3 (see package logstore): a vote is two writes (upstream #661), which logstore makes one.
//   - S4: VerifyLeader counts answers to requests that were sent before the call. Neither it nor
//     Barrier nor Raft's lease is used.
//   - S8: it sends a promotion before it counts the learner as a voter, and ignores an acknowledgment that
//     arrives in between. An empty entry follows each promotion, so that the new voter acknowledges again.
//
// Raft also has states that it cannot leave. The transport therefore offers no pipeline and holds
// appends back while a follower does not respond, and no future is waited for. Package watchdog covers
// the states that are not known.
//
// # Invariants
//
//   - AD9: a leader refuses a write for a quota or a low disk only if no attempt of its request is applied
//     or in flight there.
//   - F2: a membership change or split names the epochs that it was planned for and is rejected at any
//     others. A late command from a paused controller could otherwise apply to different members.
//   - V1: a repair that gives up writes raises the shard's version above theirs and empties its watch
//     buffers. Otherwise watches, backups and caches would take the lost writes for part of the shard's
//     history.
package group
