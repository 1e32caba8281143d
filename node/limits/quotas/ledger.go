package quotas

import (
	"time"

	"github.com/ringfort/ringfort/internal/prefixquota"
)

// holdFor is how long a complete total outweighs lower, incomplete ones. It bridges a split or a change of
// the collector. After it, slots that nobody measures count as empty, so that deletes always help (QU7).
const holdFor = 30 * time.Second

// moveMargin is how far moves may take the usage above twice its lowest value since the quota was exceeded.
// Each may add a little, so they need a limit too. It does not count from the quota itself, because workers
// must be able to drain a backlog that is much larger than its new quota.
const moveMargin = 1 << 30

// Usage is a quota with what it uses.
type Usage struct {
	prefixquota.Quota
	Bytes      uint64
	Incomplete bool // some slots are not measured
	Refusing   bool
	// NothingToEvict says that the quota should evict, but no node has enough keys that may go.
	NothingToEvict bool
	EvictedHere    uint64 // keys, by this node

	total total // of the last exchange
}

// ledger is what one node knows about the quotas.
type ledger struct {
	table  prefixquota.Table
	totals totals
	held   map[uint64]heldTotal
	lowest map[uint64]uint64 // of the complete totals since each quota was exceeded
}

// heldTotal is the last complete total of a quota.
type heldTotal struct {
	bytes uint64
	at    time.Time
}

// accept takes the totals of an exchange.
func (l *ledger) accept(received totals, now time.Time) {
	current := make(totals)
	held := make(map[uint64]heldTotal)
	lowest := make(map[uint64]uint64)
	for _, q := range l.table.Quotas() {
		id := q.ID()
		t := received[id]
		if last, has := l.held[id]; t.complete {
			held[id] = heldTotal{t.bytes, now}
		} else if has && now.Sub(last.at) < holdFor {
			held[id] = last
		}
		current[id] = t
		least, known := l.lowest[id]
		if t.complete && (!known || t.bytes < least) {
			least = t.bytes
		}
		if q.Exceeded(least) {
			lowest[id] = least
		}
	}
	l.totals = current
	l.held = held
	l.lowest = lowest
}

func (l *ledger) usage() []Usage {
	all := make([]Usage, len(l.table.Quotas()))
	for i, q := range l.table.Quotas() {
		id := q.ID()
		t := l.totals[id]
		u := Usage{Quota: q, Bytes: max(t.bytes, l.held[id].bytes), Incomplete: !t.complete, total: t}
		u.NothingToEvict = q.Evict && q.Surplus(t.bytes) > 0 && t.exhausted == t.bytes
		u.Refusing = q.Exceeded(u.Bytes) && (!q.Evict || u.NothingToEvict)
		all[i] = u
	}
	return all
}

// full returns nil if no quota refuses writes.
func (l *ledger) full() *prefixquota.Full {
	var exceeded, far []prefixquota.Quota
	for _, u := range l.usage() {
		if u.Refusing {
			exceeded = append(exceeded, u.Quota)
		}
		if least, known := l.lowest[u.ID()]; known && u.Refusing && u.Bytes > 2*least+moveMargin {
			far = append(far, u.Quota)
		}
	}
	if len(exceeded) == 0 {
		return nil
	}
	return &prefixquota.Full{Exceeded: prefixquota.NewTable(exceeded), FarExceeded: prefixquota.NewTable(far)}
}
