package logstore

import (
	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/raftstore/storage/segments"
)

// batch is what the writer commits at once.
type batch struct {
	changes []segments.Change
	heads   []byte // of its entries
	bytes   int
	entries int

	sync           bool // something in it is promised to be durable
	early          bool // somebody is answered before the sync
	writeHighWater bool // the high-water mark is written before anyone is answered
	votes          bool // a vote is in it
	truncated      bool // a log's beginning is truncated, for failpoints
}

func (b *batch) empty() bool { return len(b.changes) == 0 && !b.sync }

// reset keeps the buffers, but not the entries' data.
func (b *batch) reset() {
	clear(b.changes)
	*b = batch{changes: b.changes[:0], heads: b.heads[:0]}
}

func (b *batch) add(c segments.Change) {
	b.changes = append(b.changes, c)
	b.bytes += entryKeyLen + len(c.Head) + len(c.Body)
}

// setRecord adds a record that must be durable before its caller is answered.
func (b *batch) setRecord(key, body []byte) {
	b.sync = true
	b.setRecordLazily(key, body)
}

// setRecordLazily adds one that may be lost with all that follows it.
func (b *batch) setRecordLazily(key, body []byte) {
	b.add(segments.Change{Kind: segments.SetRecord, Head: key, Body: seal(key, body)})
}

func (b *batch) deleteRecord(key []byte) {
	b.add(segments.Change{Kind: segments.DeleteRecord, Head: key})
}

func (b *batch) putEntry(group uint64, l *raft.Log) {
	start := len(b.heads)
	b.heads = appendEntryHead(b.heads, l)
	b.add(segments.Change{Kind: segments.PutEntry, Group: group, Index: l.Index, Head: b.heads[start:], Body: l.Data})
}

// deleteEntries deletes those from first up to, but not including, end.
func (b *batch) deleteEntries(group, first, end uint64) {
	b.add(segments.Change{Kind: segments.DeleteEntries, Group: group, Index: first, End: end})
}
