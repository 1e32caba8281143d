package admission

import (
	"bytes"
	"cmp"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/group/admission/flow"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/storage/diskspace"
	"github.com/ringfort/ringfort/shardmap"
)

// testNode has a disk that is low below 64 MiB.
type testNode struct {
	freeMiB                       uint64
	stalling, nearStall, logsFull bool
	now                           time.Time
	pace                          float64 // bytes per second, or 0
	queued, queuedElsewhere       int     // operations of 100 bytes
	leader                        *flow.Leader
}

func (n *testNode) InReserve() bool    { return n.freeMiB < 16 }
func (n *testNode) TakesFlush() bool   { return n.freeMiB >= 8 }
func (n *testNode) TakesRenewal() bool { return n.freeMiB > 1 }
func (n *testNode) ReserveSpent() bool { return n.freeMiB == 0 }

func (n *testNode) TakesEssential(bytes int) bool { return uint64(bytes) < n.freeMiB<<20 }

func (n *testNode) Status() diskspace.Status {
	return diskspace.Status{Free: n.freeMiB << 20, LowAt: 64 << 20, CriticalAt: 32 << 20}
}

func (n *testNode) Level() diskspace.Level {
	switch {
	case n.freeMiB < 32:
		return diskspace.Critical
	case n.freeMiB < 64:
		return diskspace.Low
	}
	return diskspace.OK
}

func (n *testNode) controller() *Controller {
	began := time.Unix(1e9, 0)
	n.now = began
	c := New(Options{
		Disk: n, Stalling: func() bool { return n.stalling },
		Now: func() time.Time { return n.now }, Logger: slog.New(slog.DiscardHandler),
		Mono: func() time.Duration { return n.now.Sub(began) }, Writes: Limits{ShardOps: 100, ShardBytes: 1 << 20, NodeOps: 1000, NodeBytes: 1 << 30},
	})
	c.stateNearStall.Store(n.nearStall)
	c.logsFull.Store(n.logsFull)
	return c
}

type testShard struct {
	ID     shardmap.ShardID
	Quorum Quorum
}

func (n *testNode) lead(t *testing.T, s testShard) *Replica {
	c := n.controller()
	r := c.NewReplica(s.ID, nil)
	r.quorum.Store(uint32(s.Quorum))
	n.leader = new(flow.Leader)
	n.leader.Set(0, flow.Limit{Rate: cmp.Or(n.pace, flow.Unlimited)})
	if err := errors.Join(r.Writes.Take(n.queued, 100*n.queued), c.NewReplica(3, nil).Writes.Take(n.queuedElsewhere, 0)); err != nil {
		t.Fatal(err)
	}
	return r
}

// propose asks what a leader asks before it queues a write.
func (n *testNode) propose(r *Replica, ops []state.Op) error {
	if _, err := r.Admit(&replica.Write{Ops: ops, Deadline: n.now.Add(time.Minute)}, n.leader); err != nil {
		return err
	}
	return r.Writes.Take(len(ops), 100)
}

func TestAdmittingAPutAllocatesNothing(t *testing.T) {
	n := testNode{freeMiB: 100}
	r, put := n.lead(t, testShard{ID: 2}), []state.Op{{Kind: state.OpPut}}
	allocs := testing.AllocsPerRun(50, func() {
		if err := n.propose(r, put); err != nil {
			t.Fatal(err)
		}
	})
	if allocs != 0 {
		t.Errorf("%v allocations", allocs)
	}
}

func command(line string) state.Op {
	words := bytes.Fields([]byte(line))
	return state.Op{Kind: state.OpCollection, Value: collection.NewCommand(string(words[0]), words[1:]...).Encode()}
}

func txn(leaves ...state.Op) state.Op {
	return state.Op{Kind: state.OpTxn, Txn: &state.Txn{Then: leaves}}
}

func guarded(kind state.CompareKind, key string, leaf state.Op) state.Op {
	op := txn(leaf)
	op.Txn.Compares = []state.Compare{{Kind: kind, Key: []byte(key)}}
	return op
}

func TestEveryOperationUnderEveryPressure(t *testing.T) {
	put, del := state.Op{Kind: state.OpPut, Key: []byte("k")}, state.Op{Kind: state.OpDelete}
	move, prepare := txn(command("rpush job"), command("lpop")), &state.Step{Kind: state.StepPrepare}
	operations := [...][]state.Op{
		Controls: {{Kind: state.OpVerify}, {Kind: state.OpLeasePrefixes}},
		Finishes: {{Kind: state.OpSweep}, {Kind: state.OpEvict}, {Kind: state.OpStep, Step: &state.Step{Kind: state.StepResolve}}},
		Removes: {
			del, {Kind: state.OpReclaim}, command("ltrim 0 9"), txn(command("zrem a"), command("hdel a")),
			guarded(state.ComparePresent, "k", del), txn(state.Op{Kind: state.OpGet}),
		},
		Copies: {command("lpop"), command("lrem 1 " + strings.Repeat("j", 1000)), {Kind: state.OpExpire}, txn(command("lrange 0 -1"), del)},
		Moves:  {move, txn(del, put), {Kind: state.OpPut, Condition: state.IfVersion}, guarded(state.ComparePresent, "k", put)},
		Adds: {
			put, {Kind: state.OpAdd}, command("rpush job"), txn(put), guarded(state.CompareAbsent, "k", put),
			guarded(state.ComparePresent, "other", put), {Kind: state.OpStep, Step: prepare, Txn: move.Txn},
		},
	}
	data, system := testShard{ID: 2}, testShard{ID: shardmap.SystemShard}
	for _, test := range []struct {
		name  string
		node  testNode
		shard testShard
		want  string // for each effect: + taken, m measured, N no space, O overloaded, Q overloaded although Check passes
	}{
		{"no pressure", testNode{freeMiB: 100}, data, "++++++"},
		{"low", testNode{freeMiB: 50}, data, "++++mN"},
		{"critical", testNode{freeMiB: 20}, data, "N+++NN"},
		{"in the reserve", testNode{freeMiB: 4}, data, "N++NNN"},
		{"memtables full without flushes", testNode{freeMiB: 4, nearStall: true}, data, "NNNNNN"},
		{"reserve spent", testNode{}, data, "NNNNNN"},
		{"near a stall", testNode{freeMiB: 100, nearStall: true}, data, "+++OOO"},
		{"in a stall", testNode{freeMiB: 100, stalling: true}, data, "OOOOOO"},
		{"logs full", testNode{freeMiB: 100, logsFull: true}, data, "OOOOOO"},
		{"quorum low", testNode{freeMiB: 100}, testShard{2, QuorumLow}, "++++mN"},
		{"quorum full", testNode{freeMiB: 100}, testShard{2, QuorumFull}, "NNNNNN"},
		{"quorum stalled", testNode{freeMiB: 100}, testShard{2, QuorumStalled}, "OOOOOO"},
		{"paced, short wait", testNode{freeMiB: 100, pace: 10_000, queued: 50}, data, "++++++"},
		{"paced, long wait", testNode{freeMiB: 100, pace: 1000, queued: 50}, data, "++QQQQ"},
		{"paced, queue nearly full", testNode{freeMiB: 100, pace: 10_000, queued: 76}, data, "++QQQQ"},
		{"paced and low", testNode{freeMiB: 50, pace: 1000, queued: 50}, data, "++++QN"},
		{"shard's queue full", testNode{freeMiB: 100, queued: 100}, data, "QQQQQQ"},
		{"node's queues full", testNode{freeMiB: 100, queuedElsewhere: 1000}, data, "QQQQQQ"},
		{"system shard, low and stalled", testNode{freeMiB: 50, stalling: true}, system, "++++++"},
		{"system shard, critical", testNode{freeMiB: 20}, system, "++++++"},
		{"system shard, in the reserve", testNode{freeMiB: 4}, system, "++++++"},
		{"system shard, memtables full without flushes", testNode{freeMiB: 4, nearStall: true}, system, "NNNNNN"},
		{"system shard, nothing left", testNode{}, system, "NNNNNN"},
	} {
		for effect, ops := range operations {
			for i, op := range ops {
				r, write := test.node.lead(t, test.shard), []state.Op{op}
				checked, err := r.Check(&op), test.node.propose(r, write)
				got := map[kverr.Kind]byte{kverr.None: '+', kverr.NoSpace: 'N', kverr.Overloaded: 'O'}[kverr.KindOf(err)]
				if got == 'O' && checked == nil {
					got = 'Q'
				} else if write[0].Measured {
					got = 'm'
				}
				if got != test.want[effect] || got != 'Q' && kverr.KindOf(checked) != kverr.KindOf(err) {
					t.Errorf("%s: operation %d of effect %d: got %c (%v; Check: %v), want %c", test.name, i, effect, got, err, checked, test.want[effect])
				}
			}
		}
	}
}

func TestAD1_PopsSlowDownAsSpaceRunsOut(t *testing.T) {
	const job, seconds = 50_000, 20
	for freeMiB, wantRate := range map[uint64]int{60: 7 << 20, 36: 1 << 20, 32: reserveRate} {
		n := testNode{freeMiB: freeMiB}
		r, popped := n.lead(t, testShard{ID: 2}), 0
		for range seconds * 1000 {
			n.now = n.now.Add(time.Millisecond)
			if r.admitEffects([]state.Op{command("lpop")}) == nil {
				r.Applied(0, job)
				popped += job
			}
		}
		if rate := popped / seconds; rate < wantRate*9/10 || rate > wantRate*11/10 {
			t.Errorf("with %d MiB free, %d bytes were popped per second, want %d", freeMiB, rate, wantRate)
		}
	}
}

func TestAD8_SavesOutlastPopsButCannotFillACriticalDisk(t *testing.T) {
	const job, seconds = 20_000, 100
	save := func(r *Replica) error {
		op := txn(command("hset f " + strings.Repeat("j", job)))
		op.Prepaid = true
		return r.admitEffects([]state.Op{op})
	}
	pop := func(r *Replica) error { return r.admitEffects([]state.Op{command("lpop")}) }

	n := testNode{freeMiB: 20}
	r, saved := n.lead(t, testShard{ID: 2}), 0
	for r.admitEffects([]state.Op{{Kind: state.OpDelete}}) == nil { // deletes do not use up the budget of saves
	}
	for range 15 {
		if err := save(r); err != nil {
			t.Fatal(err)
		}
	}
	n.now = n.now.Add(maxDebt)
	if pop(r) == nil || save(r) != nil {
		t.Error("pops do not stop before saves")
	}
	for range seconds * 100 { // as with the credit of earlier pops
		n.now = n.now.Add(10 * time.Millisecond)
		if save(r) == nil {
			saved += job
		}
	}
	if saved < seconds*saveRate/2 || saved > seconds*saveRate+reserveBurst {
		t.Errorf("%d bytes were saved in %d seconds", saved, seconds)
	}

	for freeMiB, want := range map[uint64]kverr.Kind{12: kverr.None, 4: kverr.NoSpace} {
		r := (&testNode{freeMiB: freeMiB}).lead(t, testShard{ID: 2})
		if popped, saved := pop(r), save(r); popped == nil || kverr.KindOf(saved) != want {
			t.Errorf("with %d MiB free, the pop got %v, and the save %v", freeMiB, popped, saved)
		}
	}
}

func TestAMoveIsNotRefusedForItsOwnFirstStep(t *testing.T) {
	r := (&testNode{freeMiB: 33}).lead(t, testShard{ID: 2})
	step := func(kind state.StepKind) error {
		push := txn(command("rpush " + strings.Repeat("j", 1<<20)))
		return r.admitEffects([]state.Op{{Kind: state.OpStep, Step: &state.Step{Kind: kind}, Txn: push.Txn, Measured: true}})
	}
	if begin, prepare, next := step(state.StepBegin), step(state.StepPrepare), step(state.StepBegin); begin != nil || prepare != nil || next == nil {
		t.Errorf("the begin got %v, its prepare %v, and the next begin %v", begin, prepare, next)
	}
}

func TestALargeEntryDoesNotBlockACriticalFollower(t *testing.T) {
	c := (&testNode{freeMiB: 30}).controller()
	if first, second := c.TakesEntries(1<<20), c.TakesEntries(1<<20); !first || second {
		t.Errorf("the first entry was taken: %t, and the second: %t", first, second)
	}
}

func TestAD3_TheQuorumIsAsPressedAsTheFollowersThatItNeeds(t *testing.T) {
	fit, down := Follower{Reachable: true}, Follower{}
	low, full, stalled := fit, fit, fit
	low.LowSpace, full.NoSpace, stalled.WriteStall = true, true, true
	for _, test := range []struct {
		followers []Follower
		want      Quorum
	}{
		{nil, 0},
		{[]Follower{fit, full}, 0},
		{[]Follower{down, down}, 0},
		{[]Follower{fit, fit, low, full}, 0},
		{[]Follower{low, full}, QuorumLow},
		{[]Follower{low, down}, QuorumLow},
		{[]Follower{full, down}, QuorumLow | QuorumFull},
		{[]Follower{full, stalled}, QuorumStalled},
	} {
		if got := quorumOf(test.followers); got != test.want {
			t.Errorf("%+v: got %03b, want %03b", test.followers, got, test.want)
		}
	}
}

func TestNearAStallHasHysteresis(t *testing.T) {
	const mem = 1 << 20
	near := false
	for _, c := range []struct {
		memory uint64
		layers int32
		want   bool
	}{
		{0, 0, false}, {3 * mem, 31, false}, {4 * mem, 0, true}, {3 * mem, 0, true}, {2 * mem, 0, false},
		{0, 32, true}, {0, 24, true}, {0, 23, false}, {2*mem + 1, 23, false}, {4 * mem, 40, true},
	} {
		var m pebble.Metrics
		m.MemTable.Size, m.Levels[0].Sublevels = c.memory, c.layers
		if near = nearStall(&m, mem, near); near != c.want {
			t.Errorf("%d bytes, %d layers: near %t", c.memory, c.layers, near)
		}
	}
}

func TestAD5_TheSystemShardHasItsOwnBoundedBudget(t *testing.T) {
	const size, seconds = 10_000, 100
	n := testNode{freeMiB: 10}
	c := n.controller()
	data, system := c.NewReplica(2, nil), c.NewReplica(shardmap.SystemShard, nil)
	var led, followed int
	for range seconds * 100 {
		n.now = n.now.Add(10 * time.Millisecond)
		for busy := true; busy; { // clients use up the other budgets
			busy = data.admitEffects([]state.Op{{Kind: state.OpDelete}}) == nil || c.TakesEntries(1)
		}
		if system.admitEffects([]state.Op{{Kind: state.OpPut, Value: make([]byte, size)}}) == nil {
			led += size
		}
		if c.TakesSystemEntries(size) {
			followed += size
		}
	}
	const budget = systemBurst + seconds*systemRate
	if led < budget*9/10 || led > budget || followed < budget || followed > 2*budget {
		t.Errorf("a leader took %d bytes and a follower %d, with a budget of %d", led, followed, budget)
	}
	n.now, n.freeMiB = n.now.Add(time.Hour), 1
	if c.TakesSystemEntries(1 << 20) {
		t.Error("a follower took more than its disk has left")
	}
}
