package state

import (
	"bytes"
	"maps"
	"strings"
	"testing"

	"github.com/ringfort/ringfort/internal/collection"
)

// run applies an entry under the newest rules.
func (l listShard) run(ops ...Op) []Result {
	return apply(l.t, l.m, l.s, Entry{ShardTime: 1, Rules: Rules5, Ops: ops})
}

var largeJob = strings.Repeat("j", 50_000)

// leafOfLine parses a command on a key in the slot of listKey. JOB stands for largeJob.
func leafOfLine(line string) Op {
	words := bytes.Fields([]byte(strings.ReplaceAll(line, "JOB", largeJob)))
	op := Op{Key: append([]byte("{list}"), words[1]...)}
	switch name := string(words[0]); name {
	case "get":
		op.Kind = OpGet
	case "del":
		op.Kind = OpDelete
	case "set":
		op.Kind, op.Value = OpPut, words[2]
	default:
		op.Kind, op.Value = OpCollection, collection.NewCommand(name, words[2:]...).Encode()
	}
	return op
}

func txnOfLines(lines string) Op {
	op := Op{Kind: OpTxn, Txn: new(Txn)}
	for line := range strings.SplitSeq(lines, ";") {
		op.Txn.Then = append(op.Txn.Then, leafOfLine(line))
	}
	op.Key = op.Txn.Then[0].Key
	return op
}

func TestAD2_AMeasuredOperationIsAppliedByItsEffect(t *testing.T) {
	for lines, want := range map[string]Verdict{
		"rpush active JOB; lpop many":                       Applied,
		"rpush active JOB; lpop one":                        Applied,
		"lpop many; zadd reserved 1 JOB":                    Applied,
		"lpop ids; rpush active 1; set lock token":          Applied,
		"get string; del string; set other JOB":             Applied,
		"get string; set string JOB":                        Applied,
		"rpush many JOB; ltrim many 1 -1":                   Applied,
		"rpush many JOB; ltrim many 0 99":                   NoSpace,
		"rpush many small; zrem absent member; del missing": NoSpace,
		"hset job data payload; ltrim ids 1 -1":             NoSpace,
		"del ids; rpush ids 1 2; rpush many small":          NoSpace,
		"del string; set other small-but-longer":            Applied,
		"lpop ids; rpush active JOB":                        NoSpace,
		"lpop many; rpush active JOB JOB":                   NoSpace,
		"del string; set other JOB":                         NoSpace, // it would reveal the size of a value that it does not read
	} {
		l := newListShard(t)
		l.run(txnOfLines("rpush many JOB JOB JOB; rpush one JOB; rpush ids 1 2; set string JOB"))
		before, op := l.records(), txnOfLines(lines)
		op.Measured, op.Request = true, RequestID{Number: 1, NotAfter: 100}
		if got := l.run(op)[0].Verdict; got != want || maps.Equal(l.records(), before) != (want == NoSpace) {
			t.Errorf("%s: got %q, want %q", lines, got, want)
		}
		op.Measured = false
		if retry := l.run(op)[0]; retry.Verdict != Applied || retry.Repeated != (want == Applied) {
			t.Errorf("%s: with space, the retry is %q, and repeated is %t", lines, retry.Verdict, retry.Repeated)
		}
	}
}

func TestRS7_AStoredReplyGoesWhenItsRequestIsClosed(t *testing.T) {
	l := newListShard(t)
	l.run(leafOfLine("rpush q JOB JOB"))
	pop := func(number, lowestOpen uint64) []byte {
		t.Helper()
		var err error
		if l.m, _, err = Load(l.s, 0); err != nil { // nothing may depend on memory
			t.Fatal(err)
		}
		op := leafOfLine("lpop q")
		op.Request = RequestID{Number: number, LowestOpen: lowestOpen, NotAfter: 100}
		return l.run(op)[0].Detail.Reply
	}
	pop(1, 1)
	pop(2, 1)
	pop(3, 2)
	if !bytes.HasSuffix(pop(2, 2), []byte(largeJob)) || len(l.records()) != 2 {
		t.Errorf("%d records remain, want only the reply and marker of the open request", len(l.records()))
	}
	pop(4, 4)
	if len(l.records()) != 0 {
		t.Errorf("%d records remain after all requests were closed", len(l.records()))
	}
}

func TestRS7_AReadStoresNoReply(t *testing.T) {
	l := newListShard(t)
	l.run(leafOfLine("rpush q JOB"))
	before, read := l.records(), txnOfLines("lrange q 0 -1; llen q")
	read.Request = RequestID{Number: 1, NotAfter: 100}
	for attempt := range 2 {
		leaves := l.run(read)[0].Detail.Leaves
		if len(leaves) != 2 || !bytes.HasSuffix(leaves[0].Reply, []byte(largeJob)) || !maps.Equal(l.records(), before) {
			t.Errorf("attempt %d has %d replies, and %d records became %d", attempt, len(leaves), len(before), len(l.records()))
		}
	}
}

func TestCO5_AnInconsistentCollectionFailsOnlyItsCommands(t *testing.T) {
	l := newListShard(t)
	l.run(leafOfLine("hset broken field JOB"))
	for key := range l.records() {
		if key[keyHeader-1] == kindElement {
			l.s[key] = "\x7f" // a name that is longer than its record
		}
	}
	before, txn := l.records(), txnOfLines("set other value; hincrby broken field 1")
	prepare := Op{Kind: OpStep, Key: txn.Key, Txn: txn.Txn, Step: &Step{Kind: StepPrepare}}
	results := l.run(txn, prepare)
	if results[0].Verdict != Faulted || results[1].Verdict != Faulted || len(l.m.Faults()) != 2 || !maps.Equal(l.records(), before) {
		t.Fatalf("got %+v and the faults %v; %d records became %d", results, l.m.Faults(), len(before), len(l.records()))
	}
	l.run(txnOfLines("del broken"))
	l.run(l.m.Garbage()[0].Op())
	if len(l.records()) != 0 {
		t.Errorf("%d records remain after the collection was deleted", len(l.records()))
	}
}
