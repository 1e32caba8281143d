package plan

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/ringfort/ringfort/shardmap"
)

const (
	// Prefix is the range that the program reads.
	Prefix = "d/"
	// Session is a key that expires during a transaction.
	Session = "e/{session}"

	// maxShards is a multiple of each plan's number of shards.
	maxShards = 4
)

// Key returns a key of the range. Every fifth is in a directory of its own.
func Key(index int) string {
	if index%5 == 4 {
		return fmt.Sprintf("%s%06d/x", Prefix, index)
	}
	return fmt.Sprintf("%s%06d", Prefix, index)
}

// HasTTL reports whether a key expires, long after the call, unless it is busy.
func HasTTL(index int) bool { return index%7 == 3 }

// Value returns the value of a key that is not busy.
func (p *Plan) Value(index int) []byte { return bytes.Repeat([]byte{byte(index)}, p.ValueBytes) }

// Index returns the index of the key that a loop gets after so many others.
func (p *Plan) Index(position int) int {
	if p.Reverse {
		return p.Keys - 1 - position
	}
	return position
}

// BusyKeys returns the keys whose value is the writer's generation. Those at the end of a loop include
// one of each shard, so it does not matter which node a client has chosen for which shard.
func (p *Plan) BusyKeys() (keys []string) {
	if p.Writes == Hundreds {
		for index := range p.Busy {
			keys = append(keys, Key(index))
		}
		return keys
	}
	if p.Writes != Ahead && p.Writes != BothEnds {
		return []string{"other/1", "other/2", "other/3"}
	}
	var covered [maxShards]bool
	for position := p.Items() - 1; position > 0 && slices.Contains(covered[:], false); position-- {
		key := Key(p.Index(position))
		part := int(shardmap.SlotOf([]byte(key))) * maxShards / shardmap.Slots
		if !covered[part] {
			covered[part] = true
			keys = append(keys, key)
		}
	}
	if p.Writes == BothEnds {
		keys = append(keys, Key(p.Index(0)))
	}
	return keys
}
