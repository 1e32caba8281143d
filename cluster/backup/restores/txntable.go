package restores

import (
	"slices"

	"github.com/cespare/xxhash/v2"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// txnBuckets divide the transactions by id, so that a table can take a share of them.
	txnBuckets = 1 << 16
	// Estimates of what a transaction and each of its parts take in a table.
	TxnBytes  = 128
	partBytes = 32
)

// txnPart is what a transaction wrote in one slot.
type txnPart struct {
	slot    shardmap.Slot
	version uint64
}

// txn has the parts of a transaction that have been read and that the backup lacks.
type txn struct {
	parts    []txnPart
	inBackup bool // the backup has another part
}

func (t *txn) bytes() int { return TxnBytes + len(t.parts)*partBytes }

// txnTable lowers slot limits during one pass over the change sets. It remembers the transactions
// with unread parts, and the latest whole ones, which a lower limit may still divide.
type txnTable struct {
	limits  slotLimits
	needed  slotLimits // raised to the parts of the whole transactions that are forgotten
	backup  backup.Position
	unaware uint64 // see Past.unawareUntil

	from, to uint32 // the buckets; to drops when open outgrows maxBytes
	maxBytes int    // for each of open and whole

	open       map[string]*txn
	openBytes  int
	whole      []*txn // oldest first
	wholeBytes int
}

func (t *txnTable) has(id string) bool {
	bucket := uint32(xxhash.Sum64String(id) % txnBuckets)
	return t.from <= bucket && bucket < t.to
}

// add records the parts in a change set, except for those at or before seen.
func (t *txnTable) add(set *kvv1.ChangeSet, seen backup.Position) {
	id, version := string(set.GetTxnId()), set.GetVersion()
	if id == "" || !t.has(id) {
		return
	}
	x := t.take(id)
	for _, slot := range slotsOf(set) {
		if version > seen.At(uint32(slot)) {
			x.parts = append(x.parts, txnPart{slot, version})
		} else if version <= t.backup.At(uint32(slot)) {
			x.inBackup = true
		}
	}
	if len(x.parts) >= int(set.GetTxnSlots()) {
		t.complete(x)
	} else if len(x.parts) > 0 || x.inBackup {
		t.open[id] = x
		t.openBytes += x.bytes()
	}
	for t.openBytes > t.maxBytes && len(t.open) > 1 && t.to-t.from > 1 {
		t.halve()
	}
}

// take removes a transaction from the open ones, or returns a new one.
func (t *txnTable) take(id string) *txn {
	x := t.open[id]
	if x == nil {
		return &txn{}
	}
	delete(t.open, id)
	t.openBytes -= x.bytes()
	return x
}

// halve leaves the upper half of the buckets to another pass.
func (t *txnTable) halve() {
	t.to -= (t.to - t.from) / 2
	for id := range t.open {
		if !t.has(id) {
			t.take(id)
		}
	}
}

// complete handles a transaction that has no more parts to be read.
func (t *txnTable) complete(x *txn) {
	if t.excludeIfDivided(x) {
		return
	}
	t.whole = append(t.whole, x)
	for t.wholeBytes += x.bytes(); t.wholeBytes > t.maxBytes; t.whole = t.whole[1:] {
		t.wholeBytes -= t.whole[0].bytes()
		t.forget(t.whole[0])
		t.whole[0] = nil
	}
}

// excludeIfDivided excludes a transaction if one of its parts is beyond the limits.
func (t *txnTable) excludeIfDivided(x *txn) bool {
	divided := slices.ContainsFunc(x.parts, func(p txnPart) bool { return p.version > t.limits[p.slot] })
	if divided {
		t.exclude(x)
	}
	return divided
}

func (t *txnTable) exclude(x *txn) {
	for _, p := range x.parts {
		t.limits[p.slot] = min(t.limits[p.slot], p.version-1)
	}
}

func (t *txnTable) forget(x *txn) {
	for _, p := range x.parts {
		t.needed[p.slot] = max(t.needed[p.slot], p.version)
	}
}

// finish excludes the transactions that lack parts, and then all that the lower limits divide.
func (t *txnTable) finish() {
	for _, x := range t.open {
		// If the missing parts are restored anyway, excluding the others would divide the
		// transaction, and lose every later change of their slots as well.
		if x.inBackup || slices.ContainsFunc(x.parts, func(p txnPart) bool { return p.version <= t.unaware }) {
			t.whole = append(t.whole, x)
		} else {
			t.exclude(x)
		}
	}
	for before := 0; before != len(t.whole); {
		before = len(t.whole)
		t.whole = slices.DeleteFunc(t.whole, t.excludeIfDivided)
		slices.Reverse(t.whole) // a chain of exclusions can run in either direction
	}
	for _, x := range t.whole {
		t.forget(x)
	}
}
