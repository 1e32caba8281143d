package watchhistory

import (
	"errors"

	"github.com/ringfort/ringfort/raftstore/history/changes"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// This file encodes one History. Numbers are varints, and strings and lists begin with their length.

var errMalformed = errors.New("a record is malformed")

func appendHistory(b []byte, h History) []byte {
	at := h.At
	b = changes.AppendBytes(b, []byte(at.Cluster))
	b = changes.AppendBytes(b, []byte(at.Node))
	b = changes.AppendNumbers(b, uint64(at.Shard), uint64(at.Replica), uint64(at.Slots.From), uint64(at.Slots.To))
	b = changes.AppendNumbers(b, at.Index, at.Term, at.Version, h.Floor, uint64(len(h.Entries)))
	for _, entry := range h.Entries {
		b = changes.AppendNumbers(b, uint64(len(entry)))
		for i := range entry {
			b = changes.AppendChange(b, &entry[i])
		}
	}
	return b
}

// decodeHistory returns a history that shares no memory with data, so that a buffer frees what it trims.
func decodeHistory(data []byte) (History, error) {
	d := changes.NewDecoder(data)
	d.Copy = true
	h := History{At: decodePosition(d), Floor: d.Number()}
	for n := d.Number(); n > 0 && !d.Failed(); n-- {
		var entry []state.Change
		for n := d.Number(); n > 0 && !d.Failed(); n-- {
			entry = append(entry, d.Change())
		}
		h.Entries = append(h.Entries, entry)
	}
	if d.Failed() || d.More() || !h.ordered() {
		return History{}, errMalformed
	}
	return h, nil
}

// ordered reports whether the versions are as a buffer needs them: they rise from the floor to the
// position, and the changes of one version are in one entry.
func (h History) ordered() bool {
	last := h.Floor
	for i, entry := range h.Entries {
		// After a merge, the first entry may begin below the floor.
		if len(entry) == 0 || entry[len(entry)-1].Version <= last || i > 0 && entry[0].Version <= last {
			return false
		}
		last = entry[0].Version
		for _, c := range entry {
			if c.Version < last {
				return false
			}
			last = c.Version
		}
	}
	return last <= h.At.Version
}

func decodePosition(d *changes.Decoder) Position {
	return Position{
		Cluster: string(d.Bytes()), Node: shardmap.NodeID(d.Bytes()),
		Shard: shardmap.ShardID(d.Number()), Replica: shardmap.ReplicaID(d.Number()),
		Slots: shardmap.Arc{From: shardmap.Slot(d.UpTo(shardmap.Slots)), To: shardmap.Slot(d.UpTo(shardmap.Slots))},
		Index: d.Number(), Term: d.Number(), Version: d.Number(),
	}
}
