package state

import (
	"encoding/base64"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringfort/ringfort/shardmap"
)

// A recorder applies entries to a new shard, and keeps them in the form that replay reads.
type recorder struct {
	t     *testing.T
	m     *Machine
	s     store
	lines strings.Builder
}

func newRecorder(t *testing.T, shard shardmap.ShardID) *recorder {
	r := &recorder{t: t}
	r.m, r.s = createRecorded(t, recordedShard(shard))
	fmt.Fprintf(&r.lines, "log %d\n", shard)
	return r
}

func (r *recorder) record(l *logEntry) []Result {
	what, data := "entry", l.data
	if l.configuration != nil {
		what, data = "configuration", l.configuration
	}
	results := applyRecorded(r.t, r.m, r.s, l)
	hash, err := Hash(r.s, r.m.Record().Arc)
	if err != nil {
		r.t.Fatal(err)
	}
	fmt.Fprintf(&r.lines, "%d %d %s %s %x %s\n",
		l.index, l.term, what, base64.StdEncoding.EncodeToString(data), hash, hashResults(r.m, results))
	return results
}

func writeLogs(t *testing.T, name, logs string) {
	if err := os.WriteFile(filepath.Join("testdata", name), []byte(logs), 0o644); err != nil {
		t.Fatal(err)
	}
}

// randomLogs returns a few logs in which every kind of operation meets every verdict
// that random logs bring about.
func randomLogs(t *testing.T) string {
	logs := rapid.Custom(drawLog)
	seen := map[string]bool{}
	var out strings.Builder
	for seed := range 3000 {
		shard := lowerShard
		if seed%10 == 0 {
			shard = shardmap.SystemShard
		}
		rec, random := newRecorder(t, shard), rand.New(rand.NewPCG(uint64(seed), 0))
		news := 0 // bytes up to the last entry with a new case
		for _, l := range logs.Example(seed) {
			if seed%2 == 1 && l.configuration == nil {
				useVersion3(random, rec.m, &l)
			}
			if seed%4 >= 2 && l.configuration == nil {
				useVersion4(random, rec.m, &l)
			}
			if seed%8 < 6 && l.configuration == nil {
				useVersion5(random, &l)
			}
			if seed%8 < 5 && l.configuration == nil {
				useVersion6(random, &l)
			}
			if seed%8 < 4 && l.configuration == nil {
				useVersion7(random, rec.m, &l)
			}
			if seed%16 < 4 && l.configuration == nil {
				useVersion9(&l)
			}
			known := len(seen)
			for j, r := range rec.record(&l) {
				op := &l.entry.Ops[j]
				name := fmt.Sprint(op.Kind, op.Condition, op.Expiry, r.Verdict, r.Repeated)
				if op.Step != nil {
					name += fmt.Sprint(op.Step.Kind, op.Step.Else, r.Detail != nil && r.Detail.Step != nil && r.Detail.Step.Applied > 0)
				}
				seen[name] = true
			}
			if len(seen) > known {
				news = rec.lines.Len()
			}
		}
		out.WriteString(rec.lines.String()[:news])
	}
	return out.String()
}

// useVersion9 gives an entry the rules of cluster version 9. Only scripts have namespaces, flushes and
// fenced restores.
func useVersion9(l *logEntry) {
	l.entry.Rules = Rules9
	l.data = l.entry.AppendTo(nil)
}

// useVersion7 rewrites an entry to contain what cluster version 7 added: its rules, under which a new TTL
// keeps the version of the data, and deletes that compare that version. Only a script clears a standby.
func useVersion7(r *rand.Rand, m *Machine, l *logEntry) {
	l.entry.Rules = Rules7
	for i := range l.entry.Ops {
		op := &l.entry.Ops[i]
		if op.Kind == OpDelete && op.KeyOwner == nil && r.IntN(2) == 0 {
			op.Condition = IfWrittenBy
			op.IfVersion = 1 + r.Uint64N(m.position.LastVersion+1)
		}
	}
	l.data = l.entry.AppendTo(nil)
}

// useVersion6 rewrites an entry to contain what cluster version 6 added: its rules, removals from the
// expiration index, and transactions that always take locks. Only scripts have site switches and
// replays, because a standby refuses nearly everything else.
func useVersion6(r *rand.Rand, l *logEntry) {
	l.entry.Rules = Rules6
	for i := range l.entry.Ops {
		switch op := &l.entry.Ops[i]; {
		case r.IntN(2) == 0: // It stays, so that old and new operations meet.
		case op.Kind == OpSweep:
			*op = Unindex(op.Key, []uint64{op.Deadline})
		case op.Step != nil && op.Step.Kind == StepBegin:
			op.Step.Kind = StepBeginLocked
		}
	}
	l.data = l.entry.AppendTo(nil)
}

// useVersion5 rewrites an entry to contain what cluster version 5 added: its rules, previous values,
// fingerprints of requests, measured writes and shared locks.
func useVersion5(r *rand.Rand, l *logEntry) {
	l.entry.Rules, l.entry.Previous = Rules5, PreviousPrefixes{"bar", "{bar}"}[:r.IntN(3)]
	for i := range l.entry.Ops {
		op := &l.entry.Ops[i]
		if op.Request.Client != (ClientID{}) {
			op.Request.Fingerprint = Fingerprint(r.IntN(3))
		}
		if op.Txn != nil {
			op.Measured, op.Txn.Locking.Shared = r.IntN(2) == 0, r.IntN(2) == 0
		}
	}
	l.data = l.entry.AppendTo(nil)
}

// useVersion4 rewrites an entry to contain what cluster version 4 added: owners of requests,
// ephemeral keys, collections, several versions in a transaction, and the shorter commit protocols.
func useVersion4(r *rand.Rand, m *Machine, l *logEntry) {
	shorter := map[StepKind]StepKind{StepBegin: StepTryBegin, StepPrepare: StepTryPrepare, StepInquire: StepFence}
	for i := range l.entry.Ops {
		op := &l.entry.Ops[i]
		request := op.Request
		request.Owner = Owner(r.IntN(3))
		switch registration := m.ephemeral.byKey[string(op.Key)]; {
		case r.IntN(2) == 0: // It stays, so that old and new operations meet.
		case op.Step != nil && shorter[op.Step.Kind] != 0:
			op.Step.Kind, op.Step.Fence, op.Step.Room = shorter[op.Step.Kind], m.open.fence, r.IntN(2)*MaxTxnRead
		case op.Kind == OpTxn:
			op.Txn.Then[r.IntN(len(op.Txn.Then))].NewVersion = true
		case op.Kind == OpPut:
			*op = ephemeralPut(string(op.Key), &KeyOwner{User: request.Owner})
			op.Condition = []Condition{Always, IfOwned, IfAbsentOrOwned}[r.IntN(3)]
		case op.Kind == OpAdd: // No transaction uses this key, since stepFor ignores their votes.
			*op = commandOn("hello", []string{"rpush a b", "lpop", "hset f v"}[r.IntN(3)])
		case op.Kind == OpDelete && registration != nil:
			*op, request = registration.Eviction(), RequestID{}
		}
		op.Request = request
	}
	l.data = l.entry.AppendTo(nil)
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
