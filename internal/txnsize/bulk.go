package txnsize

import (
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
)

// A transaction with commands on collections has higher limits. Job queues work
// off a backlog in one script, which their users cannot divide (docs/design/collections.md). Replicas enforce both limits when
// they decode an entry.
const (
	// MaxBulkParts bounds its memory.
	MaxBulkParts = 200_000
	// MaxBulkBytes bounds its encoding, so that it fits one log entry and one message between nodes.
	MaxBulkBytes = 15 << 20
	// EncodedPartBytes is the most that a part takes in either of them, beside its key and value.
	EncodedPartBytes = 32
)

// CheckBulk is Check for a transaction with commands on collections.
func CheckBulk(parts, data int) error {
	if size := parts*EncodedPartBytes + data; parts > MaxBulkParts || size > MaxBulkBytes {
		return kverr.New(kverr.TooLarge, "the transaction has %d comparisons and operations with %d bytes, and the limits are %d and %d; "+
			"change fewer keys or elements at a time", parts, size, MaxBulkParts, MaxBulkBytes)
	}
	return nil
}

const (
	timePerPart       = 200 * time.Microsecond // each key may take a read from disk
	timePerByte       = time.Microsecond       // a few bytes of a command can be an element
	smallCommandBytes = 256 << 10
)

// ExtraTime returns how much longer than a small write one may take that has so many parts, and so many bytes
// of commands on collections. Under a fixed timeout, every attempt at a large write could fail.
func ExtraTime(parts, commandBytes int) time.Duration {
	return time.Duration(max(0, parts-SmallParts))*timePerPart + time.Duration(max(0, commandBytes-smallCommandBytes))*timePerByte
}
