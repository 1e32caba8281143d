package state

import (
	"bufio"
	"encoding/base64"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringfort/ringfort/shardmap"
)

// record writes the logs of a new format level. Those of a level that was released
// are never written again: they are what users have on their disks.
var record = flag.String("state.record", "", "record logs of this build under testdata, as `NAME`.log")

// TestReleasedLogsComeToTheSameState applies logs that released builds wrote: after
// each entry the state must hold the same bytes as it did then (RS2). Otherwise
// replicas of two builds part, and a replay after an upgrade changes what was
// acknowledged.
//
// A line is "log SHARD" where a shard begins, then one line an entry: index, term,
// what it is ("entry" or "configuration"), its bytes, and the hash of the state after it.
func TestReleasedLogsComeToTheSameState(t *testing.T) {
	if *record != "" {
		recordLogs(t, filepath.Join("testdata", *record+".log"))
	}
	files, err := filepath.Glob("testdata/*.log")
	if err != nil || len(files) == 0 {
		t.Fatalf("no recorded logs: %v", err)
	}
	for _, name := range files {
		t.Run(filepath.Base(name), func(t *testing.T) {
			file, err := os.Open(name)
			if err != nil {
				t.Fatal(err)
			}
			defer file.Close()
			replay(t, bufio.NewScanner(file))
		})
	}
}

func replay(t *testing.T, lines *bufio.Scanner) {
	var (
		rec     shardmap.Record
		m       *Machine
		s       store
		entries int
	)
	lines.Buffer(nil, 1<<20)
	for n := 1; lines.Scan(); n++ {
		var shard shardmap.ShardID
		if _, err := fmt.Sscanf(lines.Text(), "log %d", &shard); err == nil {
			rec = recordedShard(shard)
			m, s = createRecorded(t, rec)
			continue
		}
		var l logEntry
		var what, data string
		var want uint64
		if _, err := fmt.Sscanf(lines.Text(), "%d %d %s %s %x", &l.index, &l.term, &what, &data, &want); err != nil {
			t.Fatalf("line %d: %v", n, err)
		}
		raw, err := base64.StdEncoding.DecodeString(data)
		if err != nil {
			t.Fatalf("line %d: %v", n, err)
		}
		if what == "configuration" {
			l.configuration = raw
		} else {
			l.data = raw
		}
		applyRecorded(t, m, s, &l)
		if got, err := Hash(s, rec.Arc); err != nil || got != want {
			t.Fatalf("line %d: the state is %x after this entry (%v), and was %x in the build that wrote it", n, got, err, want)
		}
		entries++
	}
	if err := lines.Err(); err != nil || entries < 100 {
		t.Fatalf("%d entries, %v", entries, err)
	}
}

func applyRecorded(t *testing.T, m *Machine, s store, l *logEntry) []Result {
	t.Helper()
	b := newBatch(s)
	var results []Result
	var err error
	if l.configuration != nil {
		err = m.ApplyConfiguration(b, l.index, l.term, l.configuration, m.Record().Replicas)
	} else {
		_, results, err = m.ApplyEntry(b, l.index, l.term, l.data)
	}
	if err == nil {
		err = m.Finish(b)
	}
	if err != nil {
		t.Fatalf("entry %d: %v", l.index, err)
	}
	b.commit(s)
	return results
}

func recordedShard(id shardmap.ShardID) shardmap.Record {
	rec := testRecord()
	if id == shardmap.SystemShard {
		rec.Shard, rec.Arc = id, shardmap.SystemArc
	}
	return rec
}

func createRecorded(t *testing.T, rec shardmap.Record) (*Machine, store) {
	t.Helper()
	s, b := make(store), newBatch()
	if err := Create(b, rec, initialIndex, initialTerm, []byte("first")); err != nil {
		t.Fatal(err)
	}
	b.commit(s)
	m, found, err := Load(s, rec.Arc.From)
	if err != nil || !found {
		t.Fatalf("load: %t, %v", found, err)
	}
	return m, s
}

// recordLogs writes a few logs in which every kind of operation meets every verdict
// that random logs bring about.
func recordLogs(t *testing.T, name string) {
	logs := rapid.Custom(drawLog)
	seen := map[string]bool{}
	var out strings.Builder
	for seed := range 3000 {
		log := logs.Example(seed)
		rec := recordedShard(testRecord().Shard)
		if seed%10 == 0 {
			rec = recordedShard(shardmap.SystemShard)
		}
		m, s := createRecorded(t, rec)
		r := rand.New(rand.NewPCG(uint64(seed), 0))
		news := 0 // bytes up to the last entry with a new case
		var lines strings.Builder
		fmt.Fprintf(&lines, "log %d\n", rec.Shard)
		for i := range log {
			l := &log[i]
			if seed%2 == 1 && l.configuration == nil {
				useVersion3(r, m, l)
			}
			what, data := "entry", l.data
			if l.configuration != nil {
				what, data = "configuration", l.configuration
			}
			known := len(seen)
			for j, r := range applyRecorded(t, m, s, l) {
				op := &l.entry.Ops[j]
				name := fmt.Sprint(op.Kind, op.Condition, op.Expiry, r.Verdict, r.Repeated)
				if op.Step != nil {
					name += fmt.Sprint(op.Step.Kind, op.Step.Else, r.Detail != nil && r.Detail.Step != nil && r.Detail.Step.Applied > 0)
				}
				seen[name] = true
			}
			hash, err := Hash(s, rec.Arc)
			if err != nil {
				t.Fatal(err)
			}
			fmt.Fprintf(&lines, "%d %d %s %s %x\n", l.index, l.term, what, base64.StdEncoding.EncodeToString(data), hash)
			if len(seen) > known {
				news = lines.Len()
			}
		}
		out.WriteString(lines.String()[:news])
	}
	if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(name, []byte(out.String()), 0o644); err != nil {
		t.Fatal(err)
	}
	t.Logf("%s: %d cases, %d bytes", name, len(seen), out.Len())
}

// useVersion3 rewrites an entry to contain what cluster version 3 added: steps of two-phase commit,
// absolute expiration times, chained operations and leased prefixes.
func useVersion3(r *rand.Rand, m *Machine, l *logEntry) {
	for i := range l.entry.Ops {
		switch op := &l.entry.Ops[i]; {
		case op.Kind == OpTxn:
			*op = stepFor(r, m, op)
		case op.Kind == OpVerify:
			*op = LeasePrefixesOp([]string{"a/", "b/"}[:r.IntN(3)])
		case op.Expiry == ExpireAfter:
			op.Expiry, op.TTL, op.Chained = ExpireAt, l.entry.ShardTime+1+r.Uint64N(100), i > 0
		}
	}
	l.data = l.entry.AppendTo(nil)
}

// stepFor turns a transaction into a random step of one of two attempts, which also have a slot in
// another shard.
func stepFor(r *rand.Rand, m *Machine, txn *Op) Op {
	own, other := Part{Slot: shardmap.SlotOf(txn.Key)}, Part{Slot: shardmap.Slots - 1, Version: 1}
	s := &Step{Kind: StepKind(1 + r.IntN(int(StepInquire))), Attempt: AttemptID{byte(r.IntN(2))}, Home: own.Slot}
	if intent := m.open.intents[intentID{s.Attempt, own.Slot}]; intent != nil {
		own.Version = intent.Version
	}
	for _, leaves := range [][]Op{txn.Txn.Then, txn.Txn.Else} {
		for i := range leaves {
			if leaves[i].Kind == OpAdd { // A coordinator never commits an addition that fails.
				leaves[i].Key, leaves[i].Delta = []byte("{bar}counter"), 1
			}
		}
	}
	op, branch := Op{Kind: OpStep, Step: s}, Branch{Else: r.IntN(2) == 0, Written: 2}
	switch s.Kind {
	case StepBegin:
		op.Key, op.Txn, op.Request, s.Parts = txn.Key, txn.Txn, txn.Request, []Part{{Slot: other.Slot}}
	case StepPrepare:
		op.Key, op.Txn, s.Home = txn.Key, txn.Txn, 0
	case StepCommit:
		op.Request, s.Parts, s.Branch, s.Answer = txn.Request, []Part{own, other}, branch, Result{Verdict: Applied}
	case StepResolve:
		s.Parts, s.Branch = []Part{own}, branch
	}
	return op
}
