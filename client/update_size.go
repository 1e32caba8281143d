package client

import (
	"context"
	"slices"
	"sort"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/keyrange"
	"github.com/ringfort/ringfort/internal/txnsize"
	"github.com/ringfort/ringfort/shardmap"
)

// This file bounds the ranges of a transaction, whatever the number of shards (docs/design/snapshots.md).

const (
	maxCheckedRanges = 8192
	// framedPartBytes is more than a part takes in a request beside its keys and value.
	framedPartBytes = 48
)

// measure counts each distinct range of a run.
func (tx *Tx) measure(keys Keys) error {
	if tx.measured[keys] {
		return nil
	}
	if tx.measured == nil {
		tx.measured = make(map[Keys]bool)
	}
	tx.measured[keys] = true
	tx.scanParts += txnsize.RangeParts
	tx.scanBytes += len(keys.from) + len(keys.to)
	return tx.checkSize(len(tx.reads))
}

// checkSize always allows a few scans.
func (tx *Tx) checkSize(keys int) error {
	if len(tx.measured) <= keyrange.FewRanges || txnsize.Of(tx.scanParts+keys, tx.scanBytes) <= txnsize.MaxBytes {
		return nil
	}
	return tooLarge(tx.rounds.verb, "", "%d scans and %d keys exceed the size of a transaction, in which a scan counts as %d keys; "+
		"read less at a time, or read adjacent ranges in one scan", len(tx.measured), keys, txnsize.RangeParts)
}

// fitsCheck reports whether a node accepts the request. Its limit of parts includes the versions.
func (c *Client) fitsCheck(req *kvv1.CheckRequest) bool {
	parts := len(req.Window) + len(req.WindowSlots)
	for _, r := range req.Ranges {
		parts += 1 + len(r.Versions)
	}
	return len(req.Ranges) <= maxCheckedRanges && parts <= txnsize.MaxParts && c.fitsFrame(req)
}

// wideRanges are the ranges of a transaction that have more than one shard version.
type wideRanges struct {
	reads          []*rangeRead
	oldest, newest []versionRange // of the versions that they have for each slot
}

// alignRanges lets the ranges of a run share their versions if its commit would otherwise be too large.
// Those that are unchanged now were also unchanged at the newest of their versions. If one has changed,
// the oldest versions make the commit fail as it would have anyway, with its guards first (RG1).
func (t *Txn) alignRanges(ctx context.Context, v verb) error {
	wide := t.wideRangesIfLarge(t.size())
	if wide == nil {
		return nil
	}
	t.sharedVersions = wide.oldest
	if slices.Equal(wide.oldest, wide.newest) {
		return nil
	}
	// The messages of all ranges at once could take gigabytes.
	for reads := range slices.Chunk(wide.reads, max(1, txnsize.MaxParts/(1+len(wide.newest)))) {
		req := new(kvv1.CheckRequest)
		for _, r := range reads {
			req.Ranges = append(req.Ranges, r.keys.proto(r.since))
		}
		result, err := t.client.check(ctx, v, req)
		if result.GetVerdict() != verdictUnchanged {
			return err
		}
	}
	t.sharedVersions = wide.newest
	return nil
}

// versionsToShare returns the versions for all wide ranges, or nil if each has its own. Without
// alignRanges, they can share only those that they all have.
func (t *Txn) versionsToShare() *kvv1.SlotVersions {
	if t.sharedVersions != nil {
		return slotVersionsOf(t.sharedVersions)
	}
	wide := t.wideRangesIfLarge(t.size())
	if wide == nil || !slices.Equal(wide.oldest, wide.newest) {
		return nil
	}
	return slotVersionsOf(wide.newest)
}

// size returns the parts and bytes of a transaction whose ranges each have their own versions. It returns
// zeros if there is no range.
func (t *Txn) size() (parts, data int) {
	if !slices.ContainsFunc(t.compares, func(c Compare) bool { return c.of != nil }) {
		return 0, 0
	}
	parts = len(t.compares) + len(t.then) + len(t.otherwise)
	for i := range t.compares {
		c := &t.compares[i]
		if c.of == nil {
			data += len(c.key) + len(c.value)
			continue
		}
		parts += len(c.of.versions())
		data += len(c.of.keys.from) + len(c.of.keys.to)
	}
	for _, ops := range [][]Op{t.then, t.otherwise} {
		for i := range ops {
			data += len(ops[i].key) + len(ops[i].value)
		}
	}
	return parts, data
}

// wideRangesIfLarge returns nil if there are none, or if a transaction of this size certainly fits.
func (t *Txn) wideRangesIfLarge(parts, data int) *wideRanges {
	fitsFrame := operationOverhead+parts*framedPartBytes+data <= int(t.client.limits.frame.Load())
	if parts == 0 || fitsFrame && txnsize.Of(parts, data) <= txnsize.MaxBytes {
		return nil
	}
	type extremes struct{ oldest, newest uint64 }
	wide, byArc := new(wideRanges), make(map[shardmap.Arc]extremes)
	for i := range t.compares {
		r := t.compares[i].of
		if r == nil || len(r.versions()) < 2 {
			continue
		}
		wide.reads = append(wide.reads, r)
		slots := r.keys.arc()
		for _, v := range r.versions() {
			arc := shardmap.Arc{From: max(v.from, slots.From), To: min(v.to, slots.To)}
			e, seen := byArc[arc]
			if !seen {
				e.oldest = v.version
			}
			byArc[arc] = extremes{min(e.oldest, v.version), max(e.newest, v.version)}
		}
	}
	if len(wide.reads) == 0 {
		return nil
	}
	for arc, e := range byArc {
		wide.newest = raised(wide.newest, arc, e.newest)
		wide.oldest = raised(wide.oldest, arc, ^e.oldest) // the highest complement is that of the lowest version
	}
	for i := range wide.oldest {
		wide.oldest[i].version = ^wide.oldest[i].version
	}
	return wide
}

// versions returns those of the position that overlap the slots of the keys.
func (r *rangeRead) versions() []versionRange {
	if r.keys.nothing {
		return nil
	}
	all, slots := r.since.flat().ranges, r.keys.arc()
	from := sort.Search(len(all), func(i int) bool { return all[i].to > slots.From })
	to := sort.Search(len(all), func(i int) bool { return all[i].from >= slots.To })
	return all[from:max(from, to)]
}

// slotVersionsOf gives version 0 to the slots in between, which no range uses.
func slotVersionsOf(versions []versionRange) *kvv1.SlotVersions {
	pb := new(kvv1.SlotVersions)
	var covered shardmap.Slot
	extend := func(end shardmap.Slot, version uint64) {
		if end > covered {
			pb.Ends = append(pb.Ends, uint32(end))
			pb.Versions = append(pb.Versions, version)
			covered = end
		}
	}
	for _, v := range versions {
		extend(v.from, 0)
		extend(v.to, v.version)
	}
	extend(shardmap.Slots, 0)
	return pb
}
