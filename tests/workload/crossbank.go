package workload

import (
	"context"
	"fmt"
	"strconv"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/tests/history"
)

// crossBank is bank with accounts in different shards.
type crossBank struct{ workers int }

// CrossBankPrefix begins the keys of CrossBank. Their values add up to 0 at any moment.
const CrossBankPrefix = crossPrefix + "bank/"

// The first two accounts share a slot, so that ordinary transactions meet locks too.
var crossAccounts = []string{
	CrossBankPrefix + "{pair}0", CrossBankPrefix + "{pair}1", CrossBankPrefix + "2", CrossBankPrefix + "3",
	CrossBankPrefix + "4", CrossBankPrefix + "5", CrossBankPrefix + "6",
}

// CrossBankAccounts returns the number of accounts. Each exists from its first transfer on.
func CrossBankAccounts() int { return len(crossAccounts) }

// updatedAccounts is how many of them Update writes. It returns no versions, and the checker is
// stricter with the other accounts.
const updatedAccounts = 5

// Work implements Workload.
func (b *crossBank) Work(w *World, stop <-chan struct{}) {
	w.work(b.workers, stop, func(k *worker) {
		switch n := k.rng.IntN(10); {
		case n < 3:
			k.do(k.transferAmong(crossAccounts), k.commitLeaves)
		case n < 5:
			k.do(k.transferAmong(crossAccounts[:updatedAccounts]), k.updateBalances)
		case n < 6: // the only write of one account that keeps the total
			key := k.someOf(crossAccounts, 1)[0]
			k.do(history.Op{Kind: history.Txn, Key: key, Leaves: []history.Leaf{{Kind: history.Add, Key: key}}}, k.addLeaf)
		case n < 8:
			k.do(readsOf(k.someOf(crossAccounts, 1)...), readValues(k.readSingly))
		case n < 9:
			k.do(readsOf(crossAccounts...), readValues(k.atomicReader()))
		default:
			k.do(readsOf(crossAccounts...), readValues(k.scanAccounts))
		}
	})
}

// scanAccounts is a reader of all accounts, in either order.
func (k *worker) scanAccounts(ctx context.Context, _ []string) (map[string]client.OpResult, error) {
	order := []client.ScanOption{client.ByKey(), client.BySlot()}[k.rng.IntN(2)]
	held := make(map[string]client.OpResult)
	for item, err := range k.client.Scan(ctx, client.Prefix(CrossBankPrefix), order) {
		if err != nil {
			return nil, err
		}
		held[item.Key] = client.OpResult{Found: true, Value: item.Value, Version: item.Version}
	}
	return held, nil
}

// transferAmong has one account pay one to three others.
func (k *worker) transferAmong(accounts []string) history.Op {
	keys := k.someOf(accounts, 2+k.rng.IntN(2)*k.rng.IntN(3))
	leaves := []history.Leaf{{Kind: history.Add, Key: keys[0]}}
	for _, key := range keys[1:] {
		amount := 1 + k.rng.Int64N(100)
		leaves[0].Delta -= amount
		leaves = append(leaves, history.Leaf{Kind: history.Add, Key: key, Delta: amount})
	}
	return history.Op{Kind: history.Txn, Key: keys[0], Leaves: leaves}
}

// updateBalances makes a transfer by reading the balances and putting new ones.
func (k *worker) updateBalances(ctx context.Context, op *history.Op) error {
	return k.client.Update(ctx, func(tx *client.Tx) error {
		for i := range op.Leaves {
			leaf := &op.Leaves[i]
			balance := int64(0)
			item, err := tx.Get(leaf.Key)
			if err == nil {
				if balance, err = strconv.ParseInt(string(item.Value), 10, 64); err != nil {
					return fmt.Errorf("%w: %w", errContract, err)
				}
			} else if !isNotFound(err) {
				return fmt.Errorf("%w: %w", errNothingWritten, err)
			}
			leaf.Sum = balance + leaf.Delta
			tx.Put(leaf.Key, strconv.AppendInt(nil, leaf.Sum, 10))
		}
		return nil
	})
}

// addLeaf makes a transaction's only leaf as a plain Add.
func (k *worker) addLeaf(ctx context.Context, op *history.Op) error {
	leaf := &op.Leaves[0]
	r, err := k.client.Add(ctx, leaf.Key, leaf.Delta)
	leaf.Sum, leaf.Version = r.Value, r.Version
	return err
}

// Settle implements Workload.
func (b *crossBank) Settle(ctx context.Context, w *World) error {
	k := w.newWorker(nil)
	return unless(k.doIn(ctx, readsOf(crossAccounts...), readValues(k.atomicReader())))
}
