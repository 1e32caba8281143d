package restores

import (
	"context"
	"slices"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/shardmap"
)

// unawareMargin is how long after the last change that an older follower recorded a transaction may
// still have a part among those changes.
const unawareMargin = time.Minute

// TxnReport says what a restore did to keep cross-slot transactions whole.
type TxnReport struct {
	// Omitted counts the changes of selected keys that were left out, because they belong to an
	// incomplete transaction or follow one in their slot.
	Omitted int64
	// Earliest is the version of the oldest of them, as a time.
	Earliest time.Time
	// Unchecked says that the cluster ran such transactions, and that an older follower recorded
	// changes near the restored time. The restore may contain a part of a transaction.
	Unchecked bool
}

func (t *TxnReport) omit(version uint64) {
	if at := time.UnixMicro(int64(version)).UTC(); t.Omitted == 0 || at.Before(t.Earliest) {
		t.Earliest = at
	}
	t.Omitted++
}

func (t *TxnReport) include(other TxnReport) {
	if other.Omitted > 0 && (t.Omitted == 0 || other.Earliest.Before(t.Earliest)) {
		t.Earliest = other.Earliest
	}
	t.Omitted += other.Omitted
	t.Unchecked = t.Unchecked || other.Unchecked
}

// slotLimits has a version for each slot.
type slotLimits []uint64

// within reports whether l is at most other in every slot.
func (l slotLimits) within(other slotLimits) bool {
	for slot, version := range l {
		if version > other[slot] {
			return false
		}
	}
	return true
}

// wholeTxns returns the highest limits, up to p.At, that divide no transaction. It uses about
// tableBytes of memory, and usually reads the segments with transactions once.
func (r *restoring) wholeTxns(ctx context.Context, p *backup.Past, tableBytes int) (limits slotLimits, unchecked bool, err error) {
	limits = make(slotLimits, shardmap.Slots)
	for slot := range limits {
		limits[slot] = p.Limit(uint32(slot))
	}
	if p.PartialTxns {
		return limits, false, nil
	}
	unaware := unawareUntil(p)
	for {
		// needed covers the transactions that were whole when a table forgot them. If a limit
		// has dropped below it since, they must be read again.
		needed := make(slotLimits, shardmap.Slots)
		for from := uint32(0); from < txnBuckets; {
			table := &txnTable{
				limits: limits, needed: needed, backup: p.Position(), unaware: unaware,
				from: from, to: txnBuckets, maxBytes: tableBytes / 2, open: make(map[string]*txn),
			}
			if err := r.eachSet(ctx, p, hasTxns, table.add); err != nil {
				return nil, false, err
			}
			table.finish()
			from = table.to
		}
		if needed.within(limits) {
			break
		}
	}
	if unaware > 0 && min(slices.Min(limits), uint64(p.Until.UnixMicro())) <= unaware {
		unchecked, err = r.ranTxns(ctx, p)
	}
	return limits, unchecked, err
}

func hasTxns(s *backup.Segment) bool { return backup.BaseFormat(s.Format) == backup.TxnFormat }

// ranTxns looks for signs of cross-slot transactions. The only one that an older follower leaves is
// a change set with a put and several slots.
func (r *restoring) ranTxns(ctx context.Context, p *backup.Past) (found bool, err error) {
	isPut := func(c *kvv1.Change) bool { return c.GetKind() == kvv1.ChangeKind_CHANGE_KIND_PUT }
	found = slices.ContainsFunc(p.Steps, hasTxns)
	err = r.eachSet(ctx, p, func(s *backup.Segment) bool { return !found && !s.TxnAware }, func(set *kvv1.ChangeSet, _ backup.Position) {
		found = found || slices.ContainsFunc(set.GetChanges(), isPut) && len(slotsOf(set)) > 1
	})
	return found, err
}

// slotsOf returns the distinct slots of a change set.
func slotsOf(set *kvv1.ChangeSet) (slots []shardmap.Slot) {
	for _, c := range set.GetChanges() {
		slots = append(slots, shardmap.SlotOf(c.GetKey()))
	}
	slices.Sort(slots)
	return slices.Compact(slots)
}

// unawareUntil returns the version up to which a transaction may have parts that an older follower
// recorded as ordinary changes, or 0 if there was no such follower.
func unawareUntil(p *backup.Past) (version uint64) {
	for _, s := range p.Steps {
		if !s.TxnAware && len(s.Packs) > 0 {
			version = max(version, backup.PositionOf(s.To).Newest()+uint64(unawareMargin.Microseconds()))
		}
	}
	return version
}
