package removals

import (
	"context"
	"slices"
	"sync"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/txnsize"
	"github.com/ringfort/ringfort/raftstore/state/kvop"
)

// maxSought bounds the digests of one question to the other nodes.
const maxSought = 16 << 10

// Claim reports for each of a user's refused writes whether removals through any node have paid for it. A write
// that also removes elements is a move, which its shard has measured. Nodes that do not answer pay for nothing.
func (l *Ledger) Claim(ctx context.Context, user string, ops []*kvv1.Operation) (paid []bool) {
	paid = make([]bool, len(ops))
	bills := make([]*peerv1.SpendRemovalsRequest, len(ops))
	sought := new(peerv1.FindRemovalsRequest)
	for i, op := range ops {
		digests, removes := addedBy(user, op)
		if removes || len(digests) == 0 {
			continue
		}
		size := len(op.Key) + len(op.Value) + txnsize.Of(kvop.MeasureTxn(op.Txn))
		bill := &peerv1.SpendRemovalsRequest{Digests: digests, Bytes: int64(size)}
		paid[i] = l.spend(bill)
		if !paid[i] && len(sought.Digests) < maxSought {
			bills[i] = bill
			sought.Digests = append(sought.Digests, digests...)
		}
	}
	if len(sought.Digests) == 0 {
		return paid
	}

	// Nodes are charged one after another, or equal elements would be spent on several of them.
	peers := l.peers()
	for n, found := range findOn(ctx, peers, sought) {
		for i, bill := range bills {
			if paid[i] || !slices.ContainsFunc(bill.GetDigests(), func(digest uint64) bool { return found[digest] }) {
				continue
			}
			response, err := peers[n].SpendRemovals(ctx, bill)
			if err != nil {
				break
			}
			paid[i] = response.GetPaid()
		}
	}
	return paid
}

// findOn returns the digests that each node knows.
func findOn(ctx context.Context, peers []peerv1.RemovalsClient, sought *peerv1.FindRemovalsRequest) []map[uint64]bool {
	found := make([]map[uint64]bool, len(peers))
	var asking sync.WaitGroup
	for n, peer := range peers {
		asking.Go(func() {
			response, _ := peer.FindRemovals(ctx, sought) // the write then keeps its refusal
			found[n] = make(map[uint64]bool)
			for _, digest := range response.GetDigests() {
				found[n][digest] = true
			}
		})
	}
	asking.Wait()
	return found
}
