// Package standby runs a cluster's part in disaster recovery (docs/design/standby.md).
//
// The leader of the system shard does the work. On a standby, it loads a backup and applies the recorded
// changes (follow.go) until a promotion (promote.go). On a primary, it carries out a demotion (demote.go)
// or its cancellation (cancel.go), and changes the lease (lease.go). The location decides between the
// sites (contest.go, docs/design/standby.md), and all nodes watch it (package lookout). A promotion needs to know that the
// old primary has stopped (fencing.go). Every decision is stored before any shard acts on it, so the next
// leader completes it.
//
// Invariants:
//
//   - SB1: each recorded change is applied exactly once, in the order of its slot. If a shard has lost
//     changes, the standby stops.
//   - SB2: between two advances, the data has whole transactions.
//   - SB3: only a primary serves clients, and a standby expires no key.
//   - SB4: after a promotion, versions exceed those of the old primary.
//   - SB5: a promotion reports that nothing is lost only if it has every acknowledged write.
//   - SB6: a standby writes nothing to the location but one probe and its promotion, and a rehearsal
//     changes nothing there.
//   - SB7: of the promotions and cancellations that compete, one wins. A primary that reaches its location
//     is replaced only by force or after a demotion, and then stops.
//   - SB8: between two advances, all shards have the data of one moment, within the clock allowance.
//   - SB9: the recording says whether its cluster was restoring, has ended it, or was replaced.
//   - SB11: a promotion outlasts the lease that any node of the primary obeys, unless an operator overrides it.
//   - SB12: a standby warns, and promises nothing, until the primary has shown that they share the location.
//   - SB13: a promotion is stored only after the primary's acknowledgment of its stop, with a wait for its
//     lease, or on the word of an operator.
//   - SB14: a standby that is promoted with every write also has their results, so no retry is applied twice.
//
// Job.Run and the calls of operators take turns. Each waits for the goroutines that it starts.
package standby
