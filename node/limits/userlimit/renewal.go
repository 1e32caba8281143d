package userlimit

import (
	"bytes"
	"time"

	"google.golang.org/protobuf/proto"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/tokenbucket"
)

// Renewal classifies a request that only sets the TTL of one key. A user who is over a rate limit
// still has an allowance for each kind, so that a burst does not cost it its locks (UL3).
type Renewal uint8

// The kinds have separate allowances, because plain renewals are often part of the burst.
const (
	NoRenewal      Renewal = iota
	PlainRenewal           // as of a session or a heartbeat
	GuardedRenewal         // only if the key is unchanged, as of a lock
	renewalKinds
)

const (
	// minRenewalRate is the allowance of a user whose request rate is lower, or not limited.
	minRenewalRate = 100
	// renewalBytes is the size for which a renewal counts once more, which bounds their bandwidth.
	renewalBytes = 1 << 10
)

// RenewalOf classifies an operation of a stream.
func RenewalOf(op *kvv1.Operation) Renewal {
	switch {
	case op.Kind == kvv1.OperationKind_OPERATION_KIND_TXN:
		return renewalIn(op.Txn)
	case op.Kind == kvv1.OperationKind_OPERATION_KIND_EXPIRE && !op.WantPrevious:
		return PlainRenewal
	}
	return NoRenewal
}

// CostOfCall is the cost with which a gRPC call is admitted. Its bytes are charged later, and not to an
// allowance, so only a small request counts as a renewal.
func CostOfCall(request any) Cost {
	cost := Cost{Requests: 1}
	switch r := request.(type) {
	case *kvv1.TxnRequest:
		cost.Renewal = renewalIn(r.Txn)
	case *kvv1.ExpireRequest:
		cost.Renewal = PlainRenewal
	}
	if cost.Renewal != NoRenewal && proto.Size(request.(proto.Message)) > renewalBytes {
		cost.Renewal = NoRenewal
	}
	return cost
}

func renewalIn(txn *kvv1.Txn) Renewal {
	if len(txn.GetCompares()) != 1 || len(txn.GetThen()) != 1 || len(txn.GetOtherwise()) != 0 {
		return NoRenewal
	}
	leaf := txn.Then[0]
	onlySetsTTL := leaf.GetKind() == kvv1.OperationKind_OPERATION_KIND_EXPIRE && !leaf.GetWantPrevious()
	if onlySetsTTL && bytes.Equal(leaf.GetKey(), txn.Compares[0].GetKey()) {
		return GuardedRenewal
	}
	return NoRenewal
}

// allowances has a bucket for each kind of renewal.
type allowances [renewalKinds]*tokenbucket.Bucket

func newAllowances(maxRate uint64, now time.Duration) allowances {
	perSecond := max(maxRate, minRenewalRate)
	return allowances{PlainRenewal: newBucket(perSecond, now), GuardedRenewal: newBucket(perSecond, now)}
}

func (a *allowances) cover(c Cost, now time.Duration) bool {
	return c.Renewal != NoRenewal && a[c.Renewal].Debt(now) < 0
}

func (a *allowances) take(c Cost, now time.Duration) {
	a[c.Renewal].Take(float64(1+c.Bytes/renewalBytes), now, maxDebt)
}
