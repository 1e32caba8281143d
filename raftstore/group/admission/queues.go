package admission

import (
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/internal/fairshare"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/wake"
)

const (
	// QueueRetry is about the time in which a full queue drains by a few entries.
	QueueRetry = 20 * time.Millisecond
	// nodeFullRetry is longer, because other shards have to make progress first.
	nodeFullRetry = 50 * time.Millisecond
)

// Limits bound the requests of one kind that wait or are in flight.
type Limits struct {
	ShardOps, ShardBytes int
	NodeOps, NodeBytes   int64
}

// Account is what one shard holds of those limits. Calls of Take must not overlap.
type Account struct {
	node       *nodeBound
	ops, bytes atomic.Int64
}

// Take charges a request or refuses it. The limits of the shard do not apply to its only request.
func (a *Account) Take(ops, bytes int) error {
	b := a.node
	ownOps, ownBytes := a.Size()
	full := ownOps+ops > b.ShardOps || ownBytes+bytes > b.ShardBytes
	if full && ownOps > 0 {
		return &kverr.Error{Kind: kverr.Overloaded, RetryAfter: QueueRetry, Message: b.shardFull}
	}
	moreOps, moreBytes := int64(ops), int64(bytes)
	a.ops.Add(moreOps)
	a.bytes.Add(moreBytes)
	usedOps, usedBytes := b.ops.Add(moreOps)-moreOps, b.bytes.Add(moreBytes)-moreBytes
	if usedOps == 0 { // even if it is refused, because a request that comes meanwhile finds its charge
		wake.Up(b.begun)
	}
	fitsNode := usedOps+moreOps <= b.NodeOps && usedBytes+moreBytes <= b.NodeBytes
	fitsShare := ownOps == 0 ||
		fairshare.Fits(int64(ownOps), usedOps, moreOps, b.NodeOps) && fairshare.Fits(int64(ownBytes), usedBytes, moreBytes, b.NodeBytes)
	if !fitsNode || !fitsShare {
		a.Release(ops, bytes)
		b.refused.Add(1)
		return &kverr.Error{Kind: kverr.Overloaded, RetryAfter: nodeFullRetry, Message: b.nodeFull}
	}
	return nil
}

// Release returns the charge of a request.
func (a *Account) Release(ops, bytes int) {
	a.node.ops.Add(-int64(ops))
	a.node.bytes.Add(-int64(bytes))
	a.bytes.Add(-int64(bytes))
	a.ops.Add(-int64(ops))
}

// Size returns what is charged.
func (a *Account) Size() (ops, bytes int) { return int(a.ops.Load()), int(a.bytes.Load()) }

// Empty reports whether no request waits or is in flight.
func (a *Account) Empty() bool { return a.ops.Load() == 0 }

// nodeBound bounds what all shards of a node hold together. Each shard has bounds of
// its own (see Account), and many shards within theirs would still be too much.
//
// A shard may hold at most as much as it leaves free (see package fairshare). One that holds
// nothing may take what is left. The bound is never passed: what is being refused at the
// moment counts until it has been given back.
type nodeBound struct {
	Limits
	shardFull, nodeFull string // the refusals
	ops, bytes          atomic.Int64
	refused             atomic.Uint64
	begun               chan<- struct{} // told when the first operation comes; nil for nobody
}
