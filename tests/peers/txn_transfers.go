package main

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"

	"go.etcd.io/etcd/client/v3/concurrency"
)

const (
	hotAccounts = 10
	hotCallers  = 16
	// attemptsPerCommit names the count of the times that a transfer read its accounts.
	attemptsPerCommit = "attempts"
)

func (b *txnBench) contentionTable(ctx context.Context) error {
	rows, err := b.compareTransfers(ctx, "contention", hotAccounts, shape{hotCallers, hotCallers})
	if err != nil {
		return err
	}
	fmt.Printf("\nTransfers among %d accounts by %d callers:\n\n", hotAccounts, hotCallers)
	printHeader("system", "commits/s", "p50", "p99", "attempts/commit", "fewest commits of a caller in a round", "most", "lowest share of the mean", "times etcd")
	for _, r := range rows {
		fewest, most := commitsPerCaller(r)
		r.printAs([]string{r.System}, fmt.Sprintf("%.0f", r.median(perSecond)), b.latency(r, p50), b.latency(r, p99),
			fmt.Sprintf("%.2f", r.median(attempts)), fmt.Sprint(fewest), fmt.Sprint(most), fmt.Sprintf("%.2f", lowestShare(r)),
			spread(perRound(r, rows[1], perSecond, quotient)))
	}
	if fewest, _ := commitsPerCaller(rows[0]); fewest == 0 && rows[0].Error == "" {
		rows[0].Error = "a caller committed nothing in a whole round"
	}
	b.rows = append(b.rows, rows...)
	return nil
}

func attempts(r result) float64 { return r.Counts[attemptsPerCommit] }

// commitsPerCaller returns the extremes over all rounds. A caller's last commit does not count:
// it ends after the round, when even a starved caller has no rivals left.
func commitsPerCaller(r row) (fewest, most int) {
	var all []int
	for _, round := range r.Rounds {
		all = append(all, round.ByCaller...)
	}
	if len(all) == 0 {
		return 0, 0
	}
	return max(0, slices.Min(all)-1), max(0, slices.Max(all)-1)
}

// lowestShare divides the commits of each round's slowest caller by that round's mean, and returns the
// lowest result. It counts like commitsPerCaller.
func lowestShare(r row) float64 {
	lowest := 1.0
	for _, round := range r.Rounds {
		total := 0
		for _, commits := range round.ByCaller {
			total += max(0, commits-1)
		}
		if total == 0 {
			return 0
		}
		lowest = min(lowest, float64(max(0, slices.Min(round.ByCaller)-1)*len(round.ByCaller))/float64(total))
	}
	return lowest
}

// compareTransfers returns the rows of Ringfort, of etcd with equally fresh reads, and of etcd with
// reads that any member answers from its own copy. The commit validates the reads in all three.
func (b *txnBench) compareTransfers(ctx context.Context, name string, accounts int, s shape) ([]row, error) {
	fleet := []*contender{b.subject().as(b.subject().name), b.etcd.as("etcd"), b.etcd.as("etcd, local reads")}
	updates := []updater{updateInRingfort, updateInEtcd(concurrency.Serializable), updateInEtcd(concurrency.RepeatableReads)}
	for _, c := range fleet {
		c.keys = accounts
	}
	return b.transferInTurns(ctx, fleet, updates, name, s)
}

// transferInTurns fails the row of a contender whose accounts have another total afterwards.
func (o *options) transferInTurns(ctx context.Context, fleet []*contender, updates []updater, name string, s shape) ([]row, error) {
	before, err := totals(ctx, fleet)
	if err != nil {
		return nil, err
	}
	rows, err := o.inTurns(ctx, fleet, ownKeys(name), func(i int) job { return transferJob(s, updates[i]) })
	if err != nil {
		return nil, err
	}
	after, err := totals(ctx, fleet)
	if err != nil {
		return nil, err
	}
	for i := range rows {
		if before[i] != after[i] && rows[i].Error == "" {
			rows[i].Error = fmt.Sprintf("the total changed from %d to %d", before[i], after[i])
		}
	}
	return rows, nil
}

func transferJob(s shape, update updater) job {
	var attempts atomic.Int64
	return job{
		shape: s,
		count: func(context.Context) (map[string]float64, error) {
			return map[string]float64{attemptsPerCommit: float64(attempts.Load())}, nil
		},
		operation: func(ctx context.Context, c caller) error {
			return c.transfer(ctx, update, func() { attempts.Add(1) })
		},
	}
}

// transfer moves a random amount between two random accounts.
func (c caller) transfer(ctx context.Context, update updater, attempted func()) error {
	from, to := c.twoKeys(func(x, y string) bool { return x != y })
	amount := balance(c.values.Fill(c.value[:balanceBytes]))
	return update(ctx, c.store, from, to, func(x, y []byte) ([]byte, []byte) {
		attempted()
		return credited(x, -amount), credited(y, amount)
	})
}
