package state

import (
	"strings"
	"testing"

	"github.com/ringfort/ringfort/shardmap"
)

// scriptedLogs6 returns the logs under Rules6. The large members that these rules allow would not fit
// a recording; see TestCO1_OnlyRules6AllowALargeMember.
func scriptedLogs6(t *testing.T) string {
	var out strings.Builder
	for _, play := range []func(*scriptedShard){playCommands, playUnindex, playIdempotencyKeys, playDemotion, playStandby} {
		s := newScriptedShard(t, lowerShard)
		s.rules = Rules6
		play(s)
		out.WriteString(s.lines.String())
	}
	return out.String()
}

// wantMode records a site switch, after which the shard must have the mode.
func (s *scriptedShard) wantMode(mode SiteMode, to SiteSwitch) {
	s.t.Helper()
	index, term := s.m.Applied()
	s.record(&logEntry{index: index + 1, term: term, data: to.AppendTo(nil)})
	if got, _ := s.m.Site(); got != mode {
		s.t.Fatalf("entry %d: the mode is %d, want %d", index+1, got, mode)
	}
}

// wantChanges records an operation that must be applied with a number of changes.
func (s *scriptedShard) wantChanges(n int, op Op) {
	s.t.Helper()
	s.want(Applied, op)
	if got := s.m.Changes(); len(got) != n {
		s.t.Fatalf("the changes are %v, want %d", got, n)
	}
}

func putExpiringAt(key string, deadline uint64) Op {
	return Op{Kind: OpPut, Key: []byte(key), Value: []byte("v"), Expiry: ExpireAt, TTL: deadline}
}

// playUnindex asks to remove a stale and a current expiration time, and then that of a deleted key.
func playUnindex(s *scriptedShard) {
	key, stale, current := []byte("bar"), s.now+1e6, s.now+2e6
	s.want(Applied, putExpiringAt("bar", stale), putExpiringAt("bar", current))
	s.wantChanges(0, Unindex(key, []uint64{stale, current}))
	s.want(Applied, Op{Kind: OpDelete, Key: key})
	s.wantChanges(0, Unindex(key, []uint64{current}))
}

// playIdempotencyKeys uses one idempotency key for several keys, and retries a write from before the upgrade.
func playIdempotencyKeys(s *scriptedShard) {
	const idempotencyKey Fingerprint = 7
	write := func(key string) Op {
		op := s.numbered(put(key, "v", RequestID{}))
		op.Request.Client, op.Request.Fingerprint = IdempotencyClient(0), idempotencyKey.ForKeysOf(&op)
		return op
	}
	retry := write("bar")
	first := retry
	first.Request.Fingerprint = idempotencyKey
	s.wantChanges(1, first)
	s.wantChanges(0, retry)
	s.wantChanges(1, write("{bar}a"))
	s.wantChanges(1, write("{bar}b"))
	s.want(Reused, write("{bar}b"))
}

// playDemotion seals a shard while a transaction of that shard alone holds its locks. The transaction
// still commits, and keys still expire. Then the demotion is canceled.
func playDemotion(s *scriptedShard) {
	deadline, write := s.now+200, put("bar", "w", RequestID{})
	s.want(Applied, putExpiringAt("{bar}expiring", deadline))
	begin := s.numbered(votingStep("bar", Step{Kind: StepBeginLocked, Home: homeSlot}))
	parts := []Part{{Slot: homeSlot, Version: s.want(Applied, begin).Version}}
	s.want(Locked, write)

	s.wantMode(Sealed, SiteSwitch{Mode: Sealed, Epoch: 1})
	commit := plainStep(Step{Kind: StepCommit, Home: homeSlot, Parts: parts, Branch: Branch{Written: 1}, Answer: Result{Verdict: Applied}})
	commit.Request = begin.Request
	s.wantWrite(commit)
	s.want(NotPrimary, write)
	s.want(LocksFull, votingStep("bar", Step{Kind: StepBeginLocked, Attempt: AttemptID{1}, Home: homeSlot}))
	s.wantChanges(1, Op{Kind: OpSweep, Key: []byte("{bar}expiring"), Deadline: deadline})

	s.wantMode(Serving, SiteSwitch{Mode: Serving, Epoch: 2})
	s.wantChanges(1, write)
}

// playStandby replays two rounds in parts that overlap or come too early, and then promotes the shard.
func playStandby(s *scriptedShard) {
	key, past := []byte("bar"), s.now
	ops := []Op{
		putExpiringAt("bar", past-1), putExpiringAt("{bar}deleted", past), txnOn(commandOn("{bar}list", "rpush a")),
		{Kind: OpExpire, Key: key, Expiry: ExpireAt, TTL: past + 1e6}, {Kind: OpDelete, Key: []byte("{bar}deleted")},
	}
	part := func(round Round, from, to int) Op {
		r := Replay{Round: round, To: ReplayPoint{Slot: shardmap.Slots}, Ops: ops[from:to]}
		if from > 0 {
			r.From = ReplayPoint{homeSlot, uint64(from)}
		}
		if to < len(ops) {
			r.To = ReplayPoint{homeSlot, uint64(to)}
		}
		return ReplayOp(r.Encode())
	}
	first, second := Round{Number: 1, Floor: 5e6}, Round{Number: 9, Previous: 1, Floor: 6e6}
	s.want(CondFailed, part(first, 0, 5))

	s.wantMode(Standby, SiteSwitch{Mode: Standby, Epoch: 1})
	s.wantChanges(2, part(first, 0, 2))
	s.want(NotPrimary, put("bar", "w", RequestID{}))
	s.want(NotPrimary, Op{Kind: OpSweep, Key: key, Deadline: past - 1})
	s.want(CondFailed, part(first, 3, 5))
	s.wantChanges(3, part(first, 1, 5))
	s.wantChanges(0, part(first, 0, 5))
	check := part(Round{Number: second.Number, Previous: second.Number}, 0, 0)
	s.want(CondFailed, check)
	s.wantChanges(5, part(second, 0, 5))
	s.wantChanges(0, check)
	s.want(Faulted, ReplayOp([]byte{0xff}))

	s.wantMode(Serving, SiteSwitch{Mode: Serving, Epoch: 2, Floor: 7e6})
	s.wantMode(Serving, SiteSwitch{Mode: Standby, Epoch: 1}) // a delayed switch
	s.want(CondFailed, check)
	s.wantChanges(1, put("bar", "w", RequestID{}))
}
