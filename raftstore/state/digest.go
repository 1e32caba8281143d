package state

import (
	"encoding/binary"
	"errors"

	"github.com/cespare/xxhash/v2"

	"github.com/ringfort/ringfort/shardmap"
)

// Digest sums up a shard's span, or a part of it.
type Digest struct {
	Hash  uint64
	Keys  uint64 // the shard's own ones included
	Bytes uint64 // of keys and values
}

// Hash is Sum's hash.
func Hash(r Reader, arc shardmap.Arc) (uint64, error) {
	d, err := Sum(r, arc)
	return d.Hash, err
}

// Sum sums up every key and value of a shard's span, its own keys included. It
// is equal on all replicas that have applied the same index (RS2); that is why
// no node may keep a fact of its own inside the span.
func Sum(r Reader, arc shardmap.Arc) (Digest, error) {
	d, _, err := SumRange(r, arc, Range{})
	return d, err
}

// Range selects the slots of a shard from From up to the one in which Bytes bytes have been read.
// It ends by content, so equal replicas choose the same slots without a size estimate. The zero
// value selects the whole shard.
type Range struct {
	From  shardmap.Slot
	Bytes uint64 // 0 means no limit
}

var errRangeFull = errors.New("the range is full")

// SumRange is Sum for a range of the shard, and also returns the first slot after that range.
//
// Every range hashes the shard's own keys, because a merge can add to them between two ranges.
// Only the first range counts them, so that the counts of all ranges add up to those of Sum.
func SumRange(r Reader, arc shardmap.Arc, of Range) (d Digest, next shardmap.Slot, err error) {
	sum := xxhash.New()
	var lengths [8]byte
	hash := func(key, value []byte) error {
		// Lengths first, so that bytes cannot move between neighbours unseen.
		binary.BigEndian.PutUint32(lengths[:4], uint32(len(key)))
		binary.BigEndian.PutUint32(lengths[4:], uint32(len(value)))
		sum.Write(lengths[:]) // a Digest's Write does not fail
		sum.Write(key)
		sum.Write(value)
		return nil
	}
	if of.From > arc.From {
		if err := r.Scan(appendSlot(nil, arc.From), appendHeader(nil, arc.From, kindOwn+1), hash); err != nil {
			return Digest{}, 0, err
		}
	}
	next = min(max(of.From, arc.From), arc.To)
	from, to := Span(shardmap.Arc{From: next, To: arc.To})
	err = r.Scan(from, to, func(key, value []byte) error {
		if slot := shardmap.Slot(binary.BigEndian.Uint16(key)); slot != next {
			if next = slot; of.Bytes > 0 && d.Bytes >= of.Bytes {
				return errRangeFull
			}
		}
		d.Keys++
		d.Bytes += uint64(len(key) + len(value))
		return hash(key, value)
	})
	switch {
	case err == nil:
		next = arc.To
	case !errors.Is(err, errRangeFull):
		return Digest{}, 0, err
	}
	d.Hash = sum.Sum64()
	return d, next, nil
}
