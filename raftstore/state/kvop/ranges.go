package kvop

import (
	"bytes"
	"slices"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/keyrange"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// IsRange reports whether a comparison is of a range.
func IsRange(c *kvv1.Compare) bool {
	return c.GetRange() != nil || c.GetKind() == kindEmpty || c.GetKind() == kindUnchanged
}

const (
	kindEmpty     = kvv1.CompareKind_COMPARE_KIND_RANGE_EMPTY
	kindUnchanged = kvv1.CompareKind_COMPARE_KIND_RANGE_UNCHANGED
)

// HasRanges reports whether a transaction, which may be nil, compares any range.
func HasRanges(t *kvv1.Txn) bool { return slices.ContainsFunc(t.GetCompares(), IsRange) }

// CountRanges returns how many ranges it compares.
func CountRanges(t *kvv1.Txn) (n int) {
	for _, c := range t.GetCompares() {
		if IsRange(c) {
			n++
		}
	}
	return n
}

// CheckRanges validates the ranges of a transaction that has some.
func CheckRanges(t *kvv1.Txn) error {
	empties := 0 // each opens a view of every shard
	for _, c := range t.Compares {
		if c.GetKind() == kindEmpty {
			empties++
		}
	}
	if empties > keyrange.FewRanges {
		return kverr.New(kverr.TooLarge, "the transaction requires %d ranges to be empty; at most %d are allowed", empties, keyrange.FewRanges)
	}
	home := homeKey(t)
	if len(home) == 0 {
		return kverr.New(kverr.Invalid, "a transaction with a range needs at least one key; to only read a range, use a scan")
	}
	if t.SharedVersions != nil && !coversAllSlots(t.SharedVersions) {
		return kverr.New(kverr.Invalid, "the shared versions need one version for each end, and ends in ascending order up to %d", shardmap.Slots)
	}
	slot, oneSlot := shardmap.SlotOf(home), true
	for key := range partsOf(t) {
		oneSlot = oneSlot && shardmap.SlotOf(key) == slot
	}
	for i, c := range t.Compares {
		if !IsRange(c) {
			continue
		}
		if c.Kind != kindEmpty && c.Kind != kindUnchanged || c.Range == nil || len(c.Key)+len(c.Value) > 0 || c.Version != 0 {
			return kverr.New(kverr.Invalid, "comparison %d must have either a range and a type for ranges, or neither", i+1)
		}
		if err := CheckRange(c.Range, c.Kind == kindUnchanged && !usesSharedVersions(t, c)); err != nil {
			return kverr.New(kverr.Invalid, "comparison %d: %w", i+1, err)
		}
		oneSlot = oneSlot && RangeOf(c.Range).Slots == shardmap.Arc{From: slot, To: slot + 1}
	}
	if !oneSlot && !t.CrossSlot {
		return kverr.New(kverr.CrossSlot, "the keys and ranges of the transaction are not in one slot; give them a common {hash tag}, or set cross_slot")
	}
	return nil
}

// CheckRange validates a range, which must have versions for all its slots, or else none.
func CheckRange(r *kvv1.KeyRange, withVersions bool) error {
	switch {
	case max(len(database.Key(r.From)), len(database.Key(r.To))) > state.MaxKeyBytes+1:
		return kverr.New(kverr.Invalid, "a bound of the range is longer than the longest key of %d bytes", state.MaxKeyBytes)
	case len(r.To) > 0 && bytes.Compare(r.From, r.To) > 0:
		return kverr.New(kverr.Invalid, "the range start %.64q is greater than its end %.64q", r.From, r.To)
	case r.Slots != nil && !validSlots(r.Slots):
		return kverr.New(kverr.Invalid, "the slots of the range are empty or outside [0,%d)", shardmap.Slots)
	case r.Database >= uint32(database.Count) && r.Database != uint32(database.All):
		return kverr.New(kverr.Invalid, "there is no database %d", r.Database)
	case !withVersions && len(r.Versions) > 0:
		return kverr.New(kverr.Invalid, "this range must not have versions")
	case withVersions && !covers(r.Versions, RangeOf(r).Slots):
		return kverr.New(kverr.Invalid, "the position does not cover all slots of the range; use that of a scan of the same keys")
	}
	return nil
}

func validSlots(slots *kvv1.Arc) bool {
	return slots.GetFrom() < slots.GetTo() && slots.GetTo() <= shardmap.Slots
}

func covers(versions []*kvv1.ArcVersion, slots shardmap.Arc) bool {
	for i, v := range versions {
		if !validSlots(v.Arc) || i > 0 && v.Arc.From != versions[i-1].Arc.To {
			return false
		}
	}
	return len(versions) > 0 && versions[0].Arc.From <= uint32(slots.From) && versions[len(versions)-1].Arc.To >= uint32(slots.To)
}

func coversAllSlots(shared *kvv1.SlotVersions) bool {
	var from uint32
	for _, end := range shared.Ends {
		if end <= from {
			return false
		}
		from = end
	}
	return from == shardmap.Slots && len(shared.Versions) == len(shared.Ends)
}

func usesSharedVersions(t *kvv1.Txn, c *kvv1.Compare) bool {
	return t.SharedVersions != nil && c.GetKind() == kindUnchanged && len(c.GetRange().GetVersions()) == 0
}

// RangeOf converts a valid message.
func RangeOf(pb *kvv1.KeyRange) keyrange.Range {
	r := keyrange.Range{Database: database.Number(pb.GetDatabase()), From: string(pb.GetFrom()), To: string(pb.GetTo()), Slots: shardmap.Arc{To: shardmap.Slots}}
	if pb.GetSlots() != nil {
		r.Slots = shardmap.Arc{From: shardmap.Slot(pb.Slots.From), To: shardmap.Slot(pb.Slots.To)}
	} else if slot, ok := r.TagSlot(); ok {
		r.Slots = shardmap.Arc{From: slot, To: slot + 1}
	}
	return r
}

// RangeToProto returns a range as a message without versions.
func RangeToProto(r keyrange.Range) *kvv1.KeyRange {
	slots := &kvv1.Arc{From: uint32(r.Slots.From), To: uint32(r.Slots.To)}
	return &kvv1.KeyRange{Database: uint32(r.Database), From: []byte(r.From), To: []byte(r.To), Slots: slots}
}

// MeasureRange returns what a range adds to the parts and bytes of a transaction. Each version is a part.
func MeasureRange(pb *kvv1.KeyRange) (parts, bytes int) {
	return 1 + len(pb.GetVersions()), len(pb.GetFrom()) + len(pb.GetTo())
}
