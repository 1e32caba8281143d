package contract

import (
	"context"
	"fmt"
	"strconv"
	"testing"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/tests/checker"
	"github.com/ringfort/ringfort/tests/harness"
	"github.com/ringfort/ringfort/tests/workload"
)

const tellers = 8

// openBank makes transfers across shards, and returns when all accounts exist. When the test ends,
// the history must show that no transfer was lost.
func openBank(t *testing.T, cl *client.Client, seed uint64) *workload.Load {
	bank, err := workload.New(workload.CrossBank, tellers)
	harness.Check(t, err)
	load := workload.Start(bank, cl, seed, workload.Span{}, client.DefaultTimeout)
	t.Cleanup(func() {
		load.Stop()
		for _, c := range workload.Checkers(workload.CrossBank, workload.Run{}) {
			if err := checker.Join(c.Check(load.Ops())); err != nil {
				t.Error(err)
			}
		}
	})
	harness.Eventually(t, "all accounts exist", stepTimeout, func() bool {
		found, _ := cl.Count(t.Context(), client.All())
		return int(found) == workload.CrossBankAccounts()
	})
	return load
}

// checkTotal checks the accounts of a cluster without writers.
func checkTotal(ctx context.Context, cl *client.Client) error {
	found, total := 0, 0
	for item, err := range cl.Scan(ctx, client.All()) {
		if err != nil {
			return err
		}
		balance, err := strconv.Atoi(string(item.Value))
		if err != nil {
			return err
		}
		found, total = found+1, total+balance
	}
	if want := workload.CrossBankAccounts(); found != want || total != 0 {
		return fmt.Errorf("%d accounts hold %d, want %d with 0", found, total, want)
	}
	return nil
}
