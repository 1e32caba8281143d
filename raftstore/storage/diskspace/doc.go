// Package diskspace keeps a node alive on a disk that runs full: it watches the free
// space, keeps a reserve for the databases' essential files, and says which writes the
// node may still accept.
//
// It refuses no client and no peer itself; its owner asks Level. It does not free
// space, except for its own ballast and the [Expendable] files, which go first and count as free.
//
// # Levels
//
// OK, Low and Critical, by the free space, with hysteresis: a level is left only
// when a quarter more is free than where it began. Low begins at LowBytes, Critical
// at half of that. Below a quarter of it is the reserve: received snapshots may not be
// written into it, and flushes and compactions not into the last of it. A flush that
// fails is repeated, while a write-ahead log, a manifest or a vote that meets a
// full disk ends the process; so they get the last bytes.
//
// The free space is read once a second and after each MiB that is written through FS,
// so that the level keeps up with what the node itself writes.
//
// The free [Inodes] have levels too, and the worse level counts. Empty files are their ballast.
//
// # Ballast
//
// A file that takes up real space. The first write that meets a full disk waits
// while it is removed and is then repeated (vfs.OnDiskFull). It is made again when
// there is room for it, at once where the file system gives space that is not
// written, otherwise when there has been room for a while. A write that meets a full
// disk without a ballast, or whose ballast others took, waits FullTimeout for space
// before it fails: whoever filled the disk often meets the same error and cleans up.
//
// A quota that is used up (EDQUOT) is a full disk. A log or manifest that meets one only at
// a sync is written once more from where the last sync ended, and then synced.
//
// # What the caller does
//
// All that is written to the directory goes through FS. Start comes after the
// databases are open (until then tables may use the reserve: opening replays, and
// waits while the disk is full), and
// Close before they are closed. A file system that does not report its free space
// (vfs.MemFS) always has enough.
//
// # Goroutines and locks
//
// One goroutine reads the free space and makes the ballast; Close waits for it. A
// table that waits for room waits without a lock, for at most a second; a write to a
// full disk may wait with Pebble's locks held, for FullTimeout. One lock is
// held while the free space is asked for; those who write wait for it only when the disk
// is full.
//
// # Invariants
//
//   - AD6: inodes count as disk space, and the last ones are kept for logs and manifests.
//   - AD7: a low or critical disk keeps the newest history, and allows a backup that retains little.
package diskspace
