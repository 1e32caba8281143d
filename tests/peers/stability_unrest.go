package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/tests/harness"
)

const slowMetric = "ringfort_node_slow"

// unrest counts the changes of leaders since a cluster started.
type unrest struct {
	won       int // elections, including those that a transfer or a split caused
	transfers int // by the controller
	terms     int // the sum over all shards
}

func (r *ringfort) unrest() (u unrest, err error) {
	for _, n := range r.nodes {
		metrics, err := harness.Scrape(n.AdminAddress)
		if err != nil {
			return u, err
		}
		won, errWon := metrics.Sum("ringfort_raft_elections_won_total")
		terms, errTerms := metrics.Sum("ringfort_shard_term")
		log, errLog := os.ReadFile(n.Log)
		if err := errors.Join(errWon, errTerms, errLog); err != nil {
			return u, err
		}
		u.won += int(won)
		u.terms = max(u.terms, int(terms)) // Every node has every shard.
		// Released builds have no metric for transfers.
		u.transfers += bytes.Count(log, []byte("transferring leadership ")) - bytes.Count(log, []byte("could not transfer a leadership"))
	}
	return u, nil
}

func (u unrest) cellsSince(before unrest) []string {
	transfers := u.transfers - before.transfers
	return []string{fmt.Sprint(max(0, u.won-before.won-transfers)), fmt.Sprint(transfers), fmt.Sprint(u.terms - before.terms)}
}

// watchSlowMarks polls the nodes until end is called, which says whether one was ever marked as slow.
func (r *ringfort) watchSlowMarks(ctx context.Context) (end func() string) {
	ctx, cancel := context.WithCancel(ctx)
	result := make(chan string, 1)
	go func() { result <- r.firstSlowMark(ctx) }()
	return func() string {
		cancel()
		return <-result
	}
}

func (r *ringfort) firstSlowMark(ctx context.Context) string {
	verdict := "no metric"
	for clock.Sleep(ctx, 2*time.Second) == nil {
		for _, n := range r.nodes {
			metrics, err := harness.Scrape(n.AdminAddress)
			if err != nil {
				note("peers: %v", err)
				continue
			}
			marked, err := metrics.Sum(slowMetric)
			if marked > 0 {
				return n.Name + " at " + timestamp(time.Now())
			}
			if err == nil {
				verdict = "no"
			}
		}
	}
	return verdict
}
