package txnsize

import "github.com/ringfort/ringfort/internal/kverr"

const (
	// PartBytes is about what a part takes in a node's memory beside its key and value.
	PartBytes = 320
	// MaxBytes bounds the size of a transaction. It admits SmallParts parts in the largest frame.
	MaxBytes = 10 << 20
	// MaxParts follows from MaxBytes, since no key is empty.
	MaxParts = MaxBytes / (PartBytes + 1)
	// SmallParts is the size up to which a transaction needs no extra time or memory.
	SmallParts = 1024
	// RangeParts is what an unchanged range counts as if it has one shard version, or uses shared ones.
	RangeParts = 2
)

// Of returns the size of a transaction whose parts have data bytes of keys and values in all.
func Of(parts, data int) int { return parts*PartBytes + data }

// Check returns an error of kind TooLarge if such a transaction exceeds MaxBytes.
func Check(parts, data int) error {
	if size := Of(parts, data); size > MaxBytes {
		return kverr.New(kverr.TooLarge, "the transaction counts as %d bytes (keys, values, and %d for each of its %d comparisons and operations), "+
			"and the limit is %d; send fewer keys at a time", size, PartBytes, parts, MaxBytes)
	}
	return nil
}
