package scan

import (
	"bytes"

	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// FindExpired returns a wanted stored key that has expired by a shard time and still exists, or nil. It reads
// the expiration index, with a seek for each slot that is in use and a step for each entry that awaits its sweep.
func FindExpired(at Cursor, slots shardmap.Arc, now uint64, wanted func(stored []byte) bool) ([]byte, error) {
	from, _ := state.DeadlineSpan(slots.From)
	for found := at.SeekGE(from); found; {
		slot, err := state.SlotOfKey(at.Key())
		if err != nil || slot >= slots.To {
			return nil, err
		}
		_, deadline, key, isEntry := state.ParseDeadlineKey(at.Key())
		switch {
		case !isEntry || deadline > now:
			if from, _ = state.DeadlineSpan(slot); bytes.Compare(from, at.Key()) <= 0 {
				from, _ = state.DeadlineSpan(slot + 1)
			}
			found = at.SeekGE(from)
		case !wanted(key):
			found = at.Next()
		default:
			key = bytes.Clone(key)
			if expired, err := isExpired(at, slot, key, now); expired || err != nil {
				return key, err
			}
			found = at.SeekGE(append(state.DeadlineKey(nil, slot, deadline, key), 0))
		}
	}
	return nil, at.Error()
}

// isExpired reads a key, because a plain put or delete leaves its entry in the index.
func isExpired(at Cursor, slot shardmap.Slot, key []byte, now uint64) (bool, error) {
	stored := state.DataKey(nil, slot, key)
	if !at.SeekGE(stored) || !bytes.Equal(at.Key(), stored) {
		return false, at.Error()
	}
	encoded, err := at.ValueAndErr()
	if err != nil {
		return false, err
	}
	v, err := state.DecodeValue(encoded)
	return v.Due(now), err
}
