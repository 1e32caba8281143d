// Package backup defines what a backup location holds: its formats, what is restorable from it, what
// retention may remove, and which site is the primary. The work on it is in the subfolders:
//
//   - locations stores the objects in a directory or an S3 bucket.
//   - writing creates backups.
//   - recording records the changes between backups.
//   - restores writes both into a cluster, also for a standby.
//
// The tests in this folder take data through all of them.
//
// # Backups
//
// A backup is a manifest, which names packs. A pack is some records in the order of their slots and keys: messages of
// type admin.v1.CutRecord, each behind its length, compressed by zstd. Its name is the SHA-256 of its bytes, so it never changes,
// and whoever has the manifest knows whether it is right. The manifest's own name has its sum. It is
// written last: what was cut short leaves packs that nobody names.
//
// Where a pack ends is decided by the keys in it. So what has not changed since the last backup comes to
// the same packs, which are there already: each backup is whole by itself, and costs the storage only what
// is new. The same goes for a backup that is repeated after it was cut short. A backup compares a pack with
// its checksum before it reuses it, and a schedule relies on that check for a day.
//
// # Large backups
//
// A cluster of more than a tebibyte has too many packs for one manifest, and for one listing. Its
// packs lie in one directory per slot, and the manifest names one index per slot, which lists them.
// Every command handles a few such directories at a time. Indexes are stored like packs, so
// retention and the history of changes do not tell the two formats apart (docs/design/backups.md).
//
// # Clocks
//
// Times come from a Clock, which follows a majority of the nodes' clocks. Those that a single clock has
// written are corrected by positions whenever they are read (redate, docs/design/backups.md).
//
// # Schedules
//
// Nodes run Create, Follow and Expire for a schedule (package node/backup/backupjob). Their packs are salted,
// and are recognized by their keys and versions as encrypted ones are (docs/design/backups.md).
//
// # Ephemeral keys
//
// Nothing restores an ephemeral key, because it would have no owner. The nodes leave such keys out of a
// backup, and Follow records each write of one as a delete, which also hides the value that it replaced.
// Neither needs a new format.
//
// # Collections and databases
//
// Records and changes have stored keys, so they cover all databases. A collection is a run of records with
// its pages, and a change to it is a patch. A restore applies them in order, starting at the last one that
// replaced the key (assembler). Only the manifests and segments that have either get a newer format.
//
// # What is restorable
//
// A pack is usable if it is listed with the right size, is not archived, and has not failed a
// checksum comparison (inventory). A backup is restorable if its manifest is intact and its packs are
// usable. A time is restorable if segments with usable packs lead to it from a restorable backup
// (history). Listing, verifying, pruning, following and restoring all use this definition.
//
// A survey applies it to all backups in one pass. A restore applies it to an excerpt of the segments, and an
// audit to the newest backup, unless the others could change the result (docs/design/backups.md).
//
// # Goroutines
//
// Checking and pruning have one for each slot directory and each object in hand, and wait for them.
//
// # Invariants
//
//   - BK2: pruning removes a pack from a slot directory only if no running backup can use it (--free-now
//     leaves that to the operator), and it has read every remaining index of that slot. A backup whose
//     indexes list a missing pack displaces no other.
//   - BK4: backups and segments with collections or other databases have a format that readers without them
//     refuse. Nodes refuse such a reader of a cut.
//   - BS9: no single clock decides what a restore returns or which backup is removed. Times come from a
//     majority of clocks, and positions correct all others.
package backup
