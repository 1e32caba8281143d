package watchhistory

import (
	"fmt"

	"github.com/ringfort/ringfort/raftstore/history/changes"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// Position identifies a replica and the state that it has applied.
type Position struct {
	Cluster     string
	Node        shardmap.NodeID
	Shard       shardmap.ShardID
	Replica     shardmap.ReplicaID
	Slots       shardmap.Arc
	Index, Term uint64 // of the last applied entry
	Version     uint64 // the shard's last version
}

// History is the changes that led a replica to a position.
type History struct {
	At      Position
	Floor   uint64 // every change after this version is in Entries
	Entries [][]state.Change
}

// Of returns the history in the buffer of a stopped replica. It returns false if the buffer is empty
// or does not end at the replica's position, as after a split that was applied during the stop.
func Of(b *changes.Buffer, at Position) (History, bool) {
	c, ok := b.Contents()
	if !ok || c.Slots != at.Slots || c.Last != at.Version || c.Floor == c.Last {
		return History{}, false
	}
	return History{At: at, Floor: c.Floor, Entries: c.Entries}, true
}

// For returns the contents of the buffer for a replica that starts at a position, or the reason why
// the history does not lead there (V2).
func (h History) For(at Position) (changes.Contents, error) {
	if h.At != at {
		return changes.Contents{}, fmt.Errorf("it was saved at %+v, but the replica is at %+v", h.At, at)
	}
	return changes.Contents{Slots: at.Slots, Floor: h.Floor, Last: at.Version, Entries: h.Entries}, nil
}
