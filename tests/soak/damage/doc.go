// Package damage damages the files of a stopped node, one byte or one cut at a
// time, and checks what a cluster with that node in it answers: never a wrong value,
// never "not found" for what was acknowledged, and everything again once the other
// nodes are a majority without it.
//
// A cluster is loaded and stopped once (base_test.go): one node (the laggard) was cut off
// before the last writes, so that the node to be damaged and a third one hold them
// alone. Every trial takes copies of the three disks, damages a file of one of
// them (files_test.go), starts that node and the laggard only, reads everything, starts
// the third and reads everything again. A log whose loss went unnoticed would let the
// first two elect a leader without the last writes.
//
// What may happen to the damaged node is anything but a lie: it may refuse to start,
// end by itself, quarantine a replica, drop a log entry, or not notice. The report counts
// it by kind of file.
//
// A watch from before the first write must never pass a change silently, and must get all of them
// once the third node runs. Damage to the history files must leave the node and its replicas running,
// and the node must fetch what it has lost (history_test.go).
//
// Not covered: damage within a second of a crash. The high-water mark that tells
// the loss of a log's end is refreshed once a second (raftstore/storage/logstore, L3).
package damage
