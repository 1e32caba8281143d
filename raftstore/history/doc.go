// Package history keeps the changes of a node's replicas in append-only files, from which watches
// resume. docs/design/watches.md has the design and the rules HF1 to HF3.
//
// A file holds every change of one [Span]. The package knows nothing of shards: a split, a merge or
// a snapshot shows only as a span that does not continue the previous one, and starts another file.
// No failure here fails a write. It leaves a gap, which [Store.Floor] and [Store.Read] report.
//
// # Format
//
// NUMBER.log is a sequence of frames, each of which continues the span of the one before. A frame has
// a CRC-32C of the rest, the format, the length of its payload, its span and the payload, which is
// changes in the order of their versions. The changes of one version are in one frame. The format says
// whether the payload is compressed with MinLZ, and a file may have frames of both formats.
//
// Consecutive frames form blocks, which are the unit of reading. NUMBER.idx is a single frame that
// lists the blocks and their key prefixes. It is written when the file is complete, and rebuilt if it
// is missing or damaged. An empty VERSION.lost is the mark of [Store.MarkLost].
//
// # Goroutines and locks
//
// One goroutine writes, syncs, repairs and deletes files, and [Store.Close] waits for it. Reads and
// imports run on their callers' goroutines. No lock is held during I/O.
//
// # Invariants
//
//   - HF1: a position is served from the history files only if they cover every version from it to the
//     present. Each frame names the version that it follows, so damage or a failed write is a gap that no
//     reader passes.
//   - HF2: changes are queued for the files before their batch is committed, and the files are synced
//     before each flush of the state. A restart replays the rest from the Raft log.
//   - HF3: no file covers the versions that a discard skips. By HF1, no earlier position is served.
//   - HF7: the history files count as free space. They are deleted before a write, a snapshot or a start
//     lacks space, and before the ballast is spent.
package history
