// Package consumer checks that a watch which resumes from a token gets every change once, and in order
// for each key. The suites that test the history files share it.
//
// A [Consumer] is responsible for the changes between its first token and its latest one, even if its
// watch has failed since. A test that tolerates compaction therefore still finds a silent gap.
//
// The simulator's history scenarios and make fault-power tolerate no compaction. Random scenarios and
// storms need a reason for it: a full disk, an upgrade, or a history that is tiny or off. In make
// damage, a node must come to serve its whole history again. The simulator and that test shrink the
// change buffers to a few KiB, so that watches read the files.
//
// In make resume, a token must survive 2 GiB of writes, a power cut of all nodes, splits, merges and
// a move of every replica. It is used in Go, over HTTP and by the latest release of kvctl. Run make
// fault-disk ONLY=History to see full disks delete history, and make fault-power
// MUTANT=nosync-history to see a power cut lose what was not synced.
package consumer
