// Package backupjob runs a cluster's backup schedule, and the backups that nodes write on request.
//
// The schedule, its progress and the name of the node that runs it are one entry in the system shard.
// Every node polls that entry and keeps a copy, from which it reports the age of the last backup and
// from which a lost system shard is rebuilt.
//
// The runner holds a lease, which it renews by rewriting the entry. Another node takes over when the
// entry has not changed for a while by its own clock. The lease does not depend on who leads any
// shard, so a long backup outlasts elections. docs/design/backups.md has the reasons.
//
// The runner, or the node that got a request, only coordinates a backup. Every node writes the shards that
// it leads, and borrows the coordinator's lease for that (docs/design/backups.md).
//
// Invariants:
//
//   - BS1: a node starts no operation on the location for a backup or a pruning after its lease has
//     expired, and no other node takes over before that. Other nodes write for it only within the lease
//     that it has told them. If it ends that early, it deletes their marker, and waits until their last
//     look at it no longer counts.
//   - BS2: an operation that was started earlier may take effect at any later time, without damaging a
//     backup that the pruning had to keep. For that, a schedule never reuses the name of a pruned pack.
//   - BS3: a backup is removed only if a later one is restorable.
//   - BS4: only the scheduled backups of this cluster are removed. The same holds for recorded changes.
//   - BS5: a node looks for the schedule's marker before each write or delete in the location. For the
//     segments in a bucket, a look within the last 30 seconds suffices. In a directory, kvctl backup follow
//     does the same with its own marker.
//   - BS6: rebuilding the system shard keeps the schedule.
//   - BS7: a recording stores a position before its first backup, and resumes from the last stored one,
//     which pruning keeps. Only a recording that cannot start lets a scheduled backup go first.
//   - BS11: a node writes its part of a backup only where it finds the marker of that very backup, and the
//     manifest is written only if the coordinator's location has every pack. In a bucket, a look within the
//     last second suffices.
//
// Job.Run and the handlers of calls own all goroutines, except for a bounded number that a hung file
// system may block.
package backupjob
