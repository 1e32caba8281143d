package state

import (
	"fmt"
	"strings"
	"testing"
)

func TestRS5_AnInlineHashIsOneRecordAndLeavesNoGarbage(t *testing.T) {
	l := newListShard(t)
	for _, step := range []struct {
		lines   string
		records int
	}{
		{"hset job a 1 b 2", 1},
		{"hset job c JOB", 5}, // with the owner
		{"del job; hset job a 1", 1},
		{"hdel job a", 0},
		{"sadd job a", 1},
	} {
		l.run(txnOfLines(step.lines))
		if got := len(l.records()); got != step.records {
			t.Errorf("%s leaves %d records, want %d", step.lines, got, step.records)
		}
	}
	l.run(leafOfLine("del job"))
	if got := len(l.records()); got != 0 {
		t.Errorf("a plain delete leaves %d records", got)
	}
}

func TestCO1_AnIntentKeepsTheRulesOfItsPrepare(t *testing.T) {
	for _, row := range []struct {
		prepare, resolve Rules
		records          int
	}{{Rules4, Rules5, 3}, {Rules5, Rules4, 1}} {
		l, op := newListShard(t), txnOfLines("hset job a 1")
		op.Kind, op.Step = OpStep, &Step{Kind: StepPrepare}
		vote := apply(t, l.m, l.s, Entry{ShardTime: 1, Rules: row.prepare, Ops: []Op{op}})[0]
		resolve := Op{Kind: OpStep, Step: &Step{Kind: StepResolve, Parts: []Part{{Slot: op.Txn.Slots()[0], Version: vote.Version}}}}
		apply(t, reload(t, l.s, defaultLimits), l.s, Entry{ShardTime: 1, Rules: row.resolve, Ops: []Op{resolve}})
		if got := len(l.records()); got != row.records {
			t.Errorf("%+v: got %d records", row, got)
		}
	}
}

func TestAD2_InlineElementsAreMeasured(t *testing.T) {
	value := strings.Repeat("v", 900)
	for lines, want := range map[string]Verdict{
		"hset job more 1":                           NoSpace,
		"hset job data shorter":                     Applied,
		"hset job data 1; hset other data VALUE":    NoSpace,
		"hset job data 1; rpush other some-bytes":   Applied,
		"hset job more JOB; hset job more 1 data 1": Applied,
	} {
		l, op := newListShard(t), txnOfLines(strings.ReplaceAll(lines, "VALUE", value))
		op.Measured = true
		if got := l.run(leafOfLine("hset job data "+value), op)[1].Verdict; got != want {
			t.Errorf("%s: got %q, want %q", lines, got, want)
		}
	}
}

func TestInlineElementsDoNotLimitTheKeysOfATransaction(t *testing.T) {
	l, value := newListShard(t), strings.Repeat("v", 1000)
	var writes []Op
	var deletes []string
	for i := range MaxTxnRead/len(value) + 1 {
		writes = append(writes, leafOfLine(fmt.Sprintf("hset %d data %s", i, value)))
		deletes = append(deletes, fmt.Sprint("del ", i))
	}
	l.run(writes...)
	if got := l.run(txnOfLines(strings.Join(deletes, ";")))[0].Verdict; got != Applied || len(l.records()) != 0 {
		t.Errorf("got %q, and %d records remain", got, len(l.records()))
	}
}

func TestAVoteDoesNotCountInlineElementsAsRead(t *testing.T) {
	l, op := newListShard(t), txnOfLines("hset job b 2")
	op.Kind, op.Step = OpStep, &Step{Kind: StepPrepare}
	if got := l.run(leafOfLine("hset job a 1"), op)[1].Step().Vote.Read; got != 0 {
		t.Errorf("the vote has read %d bytes", got)
	}
}
