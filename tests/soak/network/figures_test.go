//go:build linux

package network

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/tests/history"
	"github.com/ringfort/ringfort/tests/workload"
)

// cell is what one column saw during a fault.
type cell struct {
	calls, failed int
	stall         time.Duration
	lastFailure   time.Duration // since the start of the fault
	lateFailures  []string      // after the grace period
	lateWrites    int           // acknowledged after the grace period
}

// add counts the calls of one workload that overlap a fault.
func (c *cell) add(ops []history.Op, column workload.Port, from, to time.Duration) {
	waitingSince := map[int]time.Duration{} // by client
	for _, op := range ops {
		if cmp.Or(workload.Port(op.Port), workload.GRPC) != column || op.Return < from || op.Call > to {
			continue
		}
		c.calls++
		if _, waiting := waitingSince[op.Client]; !waiting {
			waitingSince[op.Client] = op.Call
		}
		c.stall = max(c.stall, op.Return-waitingSince[op.Client])
		ended := op.Return - from
		if !workload.Answered(&op) {
			c.addFailure(&op, ended)
			continue
		}
		delete(waitingSince, op.Client)
		if ended > gracePeriod && op.Return < to && op.Writes() && op.Outcome == history.Done {
			c.lateWrites++
		}
	}
}

func (c *cell) addFailure(op *history.Op, ended time.Duration) {
	c.failed++
	c.lastFailure = max(c.lastFailure, ended)
	if ended > gracePeriod {
		c.lateFailures = append(c.lateFailures, fmt.Sprintf("at %s: %s %s in shard %d: %s", seconds(ended), op.Kind, op.Key, op.Shard, op.Error))
	}
}

func (c *cell) figures() []string {
	last := "none"
	if c.failed > 0 {
		last = seconds(c.lastFailure)
	}
	return []string{seconds(c.stall), fmt.Sprintf("%d of %d", c.failed, c.calls), last}
}

func TestAStallLastsAcrossTheFailedCallsOfAClient(t *testing.T) {
	call := func(client int, from, to time.Duration, outcome history.Outcome) history.Op {
		return history.Op{Client: client, Call: from * time.Second, Return: to * time.Second, Outcome: outcome}
	}
	var c cell
	c.add([]history.Op{
		call(1, 1, 3, history.Unknown), // before the fault
		call(1, 11, 13, history.Unknown),
		call(2, 12, 14, history.Done),
		call(1, 14, 16, history.Refused),
		call(1, 39, 41, history.NotApplied),
	}, workload.GRPC, 10*time.Second, time.Minute)
	if !slices.Equal(c.figures(), []string{"5.0 s", "2 of 4", "31.0 s"}) || len(c.lateFailures) != 1 {
		t.Errorf("the figures are %q, with the late failures %q", c.figures(), c.lateFailures)
	}
}

func seconds(d time.Duration) string { return fmt.Sprintf("%.1f s", d.Seconds()) }

func tableRow(cells ...string) string { return "| " + strings.Join(cells, " | ") + " |\n" }

func printTable(rows []string, header ...string) {
	fmt.Printf("\n%s%s|\n%s\n", tableRow(header...), strings.Repeat("|---", len(header)), strings.Join(rows, ""))
}
