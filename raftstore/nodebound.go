package raftstore

import (
	"sync/atomic"

	"github.com/ringfort/ringfort/internal/quota"
)

// nodeBound bounds what all shards of a node hold together. Each shard has bounds of
// its own (see writeQueue), and many shards within theirs would still be too much.
//
// A shard may hold at most as much as it leaves free (see package quota). One that holds
// nothing may take what is left. The bound is never passed: what is being refused at the
// moment counts until it has been given back.
type nodeBound struct {
	maxOps, maxBytes int64
	ops, bytes       atomic.Int64
	refused          atomic.Uint64
	begun            chan<- struct{} // told when the first operation comes; nil for nobody
}

// take charges a shard that holds own already, or says that it may not have more.
func (b *nodeBound) take(ops, bytes, ownOps, ownBytes int) bool {
	if b == nil {
		return true
	}
	moreOps, moreBytes := int64(ops), int64(bytes)
	usedOps, usedBytes := b.ops.Add(moreOps)-moreOps, b.bytes.Add(moreBytes)-moreBytes
	if usedOps == 0 { // even if it is refused: who comes meanwhile finds its charge
		signal(b.begun)
	}
	fits := usedOps+moreOps <= b.maxOps && usedBytes+moreBytes <= b.maxBytes
	if fits && ownOps > 0 {
		fits = quota.Fits(int64(ownOps), usedOps, moreOps, b.maxOps) && quota.Fits(int64(ownBytes), usedBytes, moreBytes, b.maxBytes)
	}
	if !fits {
		b.give(ops, bytes)
		b.refused.Add(1)
	}
	return fits
}

// give takes a charge back.
func (b *nodeBound) give(ops, bytes int) {
	if b != nil {
		b.ops.Add(-int64(ops))
		b.bytes.Add(-int64(bytes))
	}
}
