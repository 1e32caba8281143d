// Package watchhistory carries the change buffers of a node's replicas across a graceful restart,
// so that watches resume instead of reporting a compacted history.
//
// A store that stops writes one file after it has flushed its state. The next start reads the file
// and deletes it before any replica runs, so the file exists only while the node is down. It is an
// optimization: whatever goes wrong with it is logged, and the replicas concerned start with an empty
// history, as they do after a crash. For the same reason the file is not synced.
//
// Rule V2: a saved history is used only by the replica that saved it, in exactly the state in which it
// stopped. The index and term of the last applied entry identify that state, as they identify a
// prefix of a Raft log. Any other history could lack changes, or have some that the replica lacks.
//
// # Format
//
// The file begins with a line that names the format. One record per replica follows, each with its
// own length and CRC-32C, so a file that was cut short still serves the replicas before the cut.
package watchhistory
