package state

import "time"

// This file measures how full the request table is, so that its shard can be split in time (docs/design/sharding.md).

// overdueMicros is far longer than an expired result stays in a shard that is being written to.
const overdueMicros = uint64(30 * time.Second / time.Microsecond)

// RequestFill is how full a request table was after an entry.
type RequestFill struct {
	Percent int
	oldest  uint64 // the shard time at which the first results expire
}

// RequestFill measures the request table against the nearest of the bounds that clients share, without
// scaling them by the Room.
func (m *Machine) RequestFill() RequestFill { return m.requests.fill() }

func (t *table) fill() RequestFill {
	if t.pages.oldest == nil {
		return RequestFill{}
	}
	l := &t.limits
	percent := max(100*t.records/l.records, 100*t.detail/l.detail, 100*t.clients.count/l.clients)
	for hash := range byte(2) {
		records, detail := t.heldBy(IdempotencyClient(hash))
		percent = max(percent, 100*records/l.recordsPerClient, 100*detail/l.detailPerClient)
	}
	return RequestFill{percent, t.pages.oldest.horizon}
}

// Overdue reports whether the table holds results that expired long before a shard time. Only writes
// drop them. Such a table is not filling, because each write frees more room than it takes.
func (f RequestFill) Overdue(now uint64) bool { return now > f.oldest+overdueMicros }
