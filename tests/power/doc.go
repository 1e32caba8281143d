// Package power holds a black-box test that cuts the power of real kvnode processes
// under load and looks whether anything that was acknowledged is gone.
//
// Each node's data directory lies on an ext4 file system of its own, in a file behind
// a loop device. A cut is EXT4_IOC_SHUTDOWN without a flush of the journal: what
// was synced stays, and what was only written is gone. All nodes that lose power do so
// side by side, each process by SIGKILL in the moment before its file system; then the
// file systems are mounted again, which replays their journals, and the nodes started.
// The order matters: ext4 now and then reports success for a sync that the shutdown
// interrupts, which no machine without power lives to see. Each cut proves itself: a
// file that was written and not synced just before must be gone. What it cannot show is
// a drive that forgets what was in its cache, or what it said it had flushed: what the
// kernel had handed to the device stays.
//
// # What is cut
//
// All nodes, N times (-power.cuts N), in the middle of the load; after some of these
// again while they recover; and in between one node or a majority, while the load
// goes on. After a cut of all nodes one of them may come back seconds after the
// others, which must then have all that was acknowledged. Mounts differ in how often
// ext4 commits by itself, and none has ext4's own care for files that are renamed over
// others unsynced.
//
// # What is checked
//
// check compares what was read after the last cut, what the writers were told since,
// and what there is now; it is a pure function with tests of its own, which make test
// runs. A write in doubt may be there or not until the next cut of all nodes; the
// state read after that is the truth from then on. kvctl cluster verify must find the
// replicas equal each time.
//
// After each cut, a consumer resumes its watch and must get every acknowledged change. In the end,
// a watch from before the first write must get the same changes again.
//
// It needs root and minutes, so it runs only with -power.cuts, which make fault-power
// gives. The test process then runs itself again in a mount namespace of its own: no
// mount is seen by others, and none outlives it. Loop devices free themselves with
// their mount; nodes are killed by the kernel when the process dies.
//
// With -power.mutant the nodes are built with one line broken, and the test passes only
// if it notices.
//
// # A long absence
//
// TestResume, which make resume runs, adds splits, merges and moves to one power cut, while a
// consumer is stopped.
package power
