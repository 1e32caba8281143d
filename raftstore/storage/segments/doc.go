// Package segments stores the log entries and the small records of all Raft groups of a node in
// append-only segment files, so that an entry is written once and all groups share a sync (docs/design/storage.md).
//
// It does not interpret what it stores. An entry has a group and an index, and a record has a key.
// Package logstore gives them their meaning.
//
// # Files
//
// A segment is a sequence of frames, each of which holds the changes of one [Log.Write].
//
//	segment   checkpoint frame | frames of changes | seal frame
//
// The checkpoint repeats all records, and says which older segment has which entries. The seal lists
// the offsets of the segment's own entries. So a start reads only the newest segment, memory does not
// grow with the number of older entries, and segments can be freed in any order.
//
// # Invariants
//
//   - SG1: the changes of one Write survive a crash together or not at all, and only with all earlier
//     ones. Those before a successful [Log.Sync] survive.
//   - SG2: a segment gets its name only once its checkpoint and the seal of its predecessor are
//     durable. Only the newest segment can therefore end in a torn write.
//   - SG3: a frame states how much of its file was durable when it was written. An invalid frame is a
//     torn end unless a later frame states that it was durable. Then it is damaged.
//   - SG4: every frame begins with the random salt of its segment. Neither the former contents of a
//     reused file nor a user's value can pass for a frame.
//   - SG5: a segment is reused or deleted only after the changes that emptied it are durable, and after
//     its last reader has finished.
//   - SG6: a start seals the newest segment and begins another, so nothing that lay behind a torn end
//     can return. It first writes again what is not known to be durable, because the kernel may still
//     serve pages that a failed sync has dropped.
//   - SG7: after a write or a sync has failed, all later ones fail.
//   - SG8: a damaged entry keeps its place in the index, and only reading it gives a [DamageError]. A
//     start gives that error unless it can prove that a damaged frame has lost no more than one entry.
//
// Damage to the last durable frame looks like a torn end, and so does the loss of the newest file.
// The caller detects both with its high-water mark.
//
// # Goroutines and locks
//
// The package starts no goroutine. Its owner calls [Log.Clean] from one goroutine, and may call the
// other methods from any. Whoever writes a file holds the turn, which is a channel because virtual
// time stands still for a mutex. A mutex guards the index, and is never held during I/O.
package segments
