package client

import (
	"errors"
	"math"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/txnsize"
	"github.com/ringfort/ringfort/shardmap"
)

// Empty holds if none of the keys exists. It waits for the removal of expired keys.
//
// A transaction can have 64 of these, and must also name at least one key. Ranges are evaluated only if
// all other comparisons hold. They require [CrossSlot] unless they share the hash
// tag of the keys. The result is always that of a transaction over several slots.
func Empty(keys Keys) Compare {
	return Compare{kind: kvv1.CompareKind_COMPARE_KIND_RANGE_EMPTY, key: keys.from, of: &rangeRead{keys: keys}}
}

// Unchanged holds if none of the keys was written, deleted or removed by its TTL since the scan whose
// [ScanReport.Token] is since. If the change history cannot tell, Commit returns [ErrCompacted] and
// applies nothing. The rules of [Empty] apply.
//
// A key counts as removed as soon as it expires. The shards have to look for such a key if the token was parsed
// from text, or if the scan had other keys or did not show one moment, which makes the commit slower.
func Unchanged(keys Keys, since Token) Compare {
	c := Compare{kind: kvv1.CompareKind_COMPARE_KIND_RANGE_UNCHANGED, key: keys.from, of: &rangeRead{keys: keys, since: since}}
	if since.expirations != nil && since.expirations.keys == keys {
		c.expirations = since.expirations
	}
	return c
}

// rangeRead is keys, and the position at which they were read.
type rangeRead struct {
	keys  Keys
	since Token
}

var errRangeSlots = errors.New("a compared range is not within the slot of the keys: give them a common {hash tag}, " +
	"or commit with the CrossSlot option")

// addRanges fills in the comparisons of ranges, after all keys have been taken.
func (b *txnBuilder) addRanges(c *call, pb *kvv1.Txn) {
	v, keys := b.txn.verb, b.parts
	pb.SharedVersions = b.txn.versionsToShare()
	for i, compare := range b.txn.compares {
		r := compare.of
		if r == nil {
			continue
		}
		switch problem := r.keys.check(); {
		case problem != "":
			b.refuse(invalid(v.String(), "", "%s", problem))
		case keys == 0:
			b.refuse(invalid(v.String(), "", "a transaction with a range needs at least one key; to only read ranges, use View"))
		case !b.anySlots && r.keys.arc() != shardmap.Arc{From: b.slot, To: b.slot + 1}:
			b.refuse(&Error{Op: v.String(), Key: b.key, Kind: ErrCrossSlot, Err: errRangeSlots})
		}
		pb.Compares[i] = &kvv1.Compare{Kind: compare.kind, Range: r.keys.proto(r.since)}
		if r.keys.nothing { // it always holds
			none := Keys{from: b.key, to: b.key, one: true, slot: b.slot}
			pb.Compares[i] = &kvv1.Compare{Kind: kvv1.CompareKind_COMPARE_KIND_RANGE_EMPTY, Range: none.proto(Token{})}
		} else if compare.kind == kvv1.CompareKind_COMPARE_KIND_RANGE_UNCHANGED {
			b.refuse(r.keys.checkPosition(v, r.since))
			if c.token != nil && c.token.cluster != r.since.cluster {
				b.refuse(badToken(v.String(), "the tokens belong to different clusters"))
			}
			c.token = &r.since // the driver compares its cluster with the client's
		}
		sent := pb.Compares[i].Range
		sent.FirstExpirations = compare.expirations.proto()
		if compare.expirations != nil && len(sent.FirstExpirations) == 0 && !b.txn.optimistic {
			// The scan has seen no TTL, so the shards need not look for an expired key.
			sent.FirstExpirations = []*kvv1.ArcVersion{{Arc: &kvv1.Arc{To: shardmap.Slots}, Version: math.MaxUint64}}
		}
		if pb.SharedVersions != nil && len(sent.Versions) > 1 {
			sent.Versions = nil
			b.parts += txnsize.RangeParts
		} else {
			b.parts += 1 + len(sent.Versions)
		}
		b.data += len(sent.From) + len(sent.To)
		b.multiSlot = true
	}
}
