// Package watchhub dispatches the changes of a node's replicas to the watches that they concern.
// docs/design/watches.md has the reasons for its design, and api/kv/v1/watches.proto has the protocol.
//
// A [Stream] is one client's connection. Each of its watches is entered once in the hub's index of
// key ranges, and has one piece for each shard that it follows here. A feed reads one replica's
// change buffer, looks each version up in the index, and queues it on the streams that want it.
//
// A piece belongs to a cursor, which is in one of three states:
//
//	waiting ──▶ behind ◀──▶ live
//
// A waiting cursor needs a ReadIndex round before it can start. A cursor that is behind has its own
// reader of the change buffer, which it reads at the pace of its stream. When it reaches the feed,
// its pieces move to the stream's live cursor on that feed, which has no position of its own. When
// a change does not fit a stream's queue, the pieces that wanted it fall behind again. An idle piece
// is therefore eight bytes that nothing visits.
//
// A cursor whose position is not in the buffer gets pages of the [History] instead, with only its own
// slots and keys. A stream has one page at a time, and all streams take turns in one paced pool.
// The cursors that a watch has in one shard share their pages.
//
// # Invariants
//
//   - WH1 A piece changes its cursor only while the feed is locked and both cursors are at the same
//     version, so it neither misses nor repeats a change (P6).
//   - WH2 Progress never passes a change that has not been queued, and is reported only for a
//     replica that is applying changes or has confirmed that it is current, or after a page (P6).
//   - WH3 A change wakes only the streams that have a matching watch.
//   - WH4 A feed never waits for a client, and the apply loop never waits for a feed.
//   - WH5 All changes of a set have its transaction ID. Two shards may have used the same version before
//     they merged, so a piece is divided there. One that could not be divided ends at such a version.
//   - WH6 Neither a feed nor the live watches of a stream wait for the history files.
//   - WH7 No expired change is replayed, and no purged change is sent (HF9, HF10).
//   - WH10 A piece that wants deletes ends as Compacted at a flush of its database that does not name its
//     keys, unless the watch understands such changes.
//
// # Goroutines and locks
//
// A feed has one goroutine while it has watches, and a second one while cursors wait for a round.
// A stream has one while it waits for a page. [Hub.Close] waits for them all. Cursors that are behind
// run in [Stream.Next]. Locks are taken in this order: a feed, a stream, the index. Matching reads an
// immutable version of the index.
package watchhub
