package mvcc

// This file lets a watch take the events of a write from its changed records, which no compaction can
// overtake.

// EventOfRecord returns the event that a record holds, which aliases it and has no Prev. It reports false for
// all other records.
func EventOfRecord(key, value []byte) (e Event, at Position, ok bool) {
	if len(key) != 1+positionBytes || key[0] != spaceEvent || !decode(value, &e.KV) {
		return Event{}, Position{}, false
	}
	return e, new(store).positionOf(key), true
}
