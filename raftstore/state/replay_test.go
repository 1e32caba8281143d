package state

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ringfort/ringfort/shardmap"
)

func switchSite(t testing.TB, m *Machine, s store, to SiteSwitch) {
	t.Helper()
	index, term := m.Applied()
	b := newBatch(s)
	if _, err := m.ApplySiteSwitch(b, index+1, term, to.AppendTo(nil)); err != nil || m.Finish(b) != nil {
		t.Fatal(err)
	}
	b.commit(s)
}

func newStandby(t testing.TB) (*Machine, store) {
	m, s := newMachine(t, fullRecord(), defaultLimits), createdStore(t, fullRecord())
	switchSite(t, m, s, SiteSwitch{Mode: Standby, Epoch: 2})
	return m, s
}

func applyEncodedReplay(t testing.TB, m *Machine, s store, encoded []byte) Result {
	return apply(t, m, s, Entry{Rules: Rules6, ShardTime: 1000, Ops: []Op{ReplayOp(encoded)}})[0]
}

// numberedRound returns ten puts to each of two slots, and the points before, between and after them.
func numberedRound() (ops []Op, points []ReplayPoint) {
	for i := range 20 {
		key := keyIn(i < 10)
		ops = append(ops, Op{Kind: OpPut, Key: key, Value: []byte{byte(i)}, Expiry: ExpireAt, TTL: uint64(1 + i)})
		points = append(points, ReplayPoint{shardmap.SlotOf(key), uint64(i % 10)})
	}
	points[0] = ReplayPoint{}
	return ops, append(points, ReplayPoint{Slot: shardmap.Slots})
}

func TestSB1_OverlappingBatchesApplyEachOperationOnce(t *testing.T) {
	ops, points := numberedRound()
	for seed := range uint64(20) {
		m, s := newStandby(t)
		rng := rand.New(rand.NewPCG(seed, 0))
		for applied := 0; applied < len(ops); {
			from := rng.IntN(applied + 1)
			to := min(len(ops), from+rng.IntN(8))
			res := applyEncodedReplay(t, m, s, (&Replay{Round{Number: 1}, points[from], points[to], ops[from:to]}).Encode())
			for _, c := range m.Changes() {
				if !slices.Equal(c.Value, ops[applied].Value) {
					t.Fatalf("seed %d: change %d is %+v", seed, applied, c)
				}
				applied++
			}
			var err error
			if m, _, err = Load(s, 0); err != nil || applied < to || res.Reached() != points[applied] {
				t.Fatalf("seed %d: reached %v after %d operations: %v", seed, res.Reached(), applied, err)
			}
		}
		if first, err := seekDeadline(newBatch(s), points[1].Slot, 0); err != nil || first.notBefore != 10 {
			t.Errorf("the expiration index begins with %+v: %v", first, err)
		}
	}
}

func TestSB1_AReplayMustFollowWhatTheShardHas(t *testing.T) {
	ops, points := numberedRound()
	for name, r := range map[string]Replay{
		"a skipped operation": {Round{Number: 1}, points[1], points[2], ops[1:2]},
		"a skipped round":     {Round{Number: 2, Previous: 1}, points[0], points[20], ops},
		"a false check":       {Round{Number: 1, Previous: 1}, points[0], points[20], nil},
	} {
		m, s := newStandby(t)
		if res := applyEncodedReplay(t, m, s, r.Encode()); res.Verdict != CondFailed || len(m.Changes()) > 0 {
			t.Errorf("%s: %v", name, res.Verdict)
		}
	}
	m, s := newStandby(t)
	switchSite(t, m, s, SiteSwitch{Mode: Serving, Epoch: 3, Floor: 5000})
	switchSite(t, m, s, SiteSwitch{Mode: Standby, Epoch: 2})
	if res := applyEncodedReplay(t, m, s, (&Replay{Round{Number: 1}, points[0], points[20], ops}).Encode()); res.Verdict != CondFailed {
		t.Errorf("a stale leader has written to a promoted shard: %v", res.Verdict)
	}
}

func FuzzReplay(f *testing.F) {
	ops, points := numberedRound()
	f.Add((&Replay{Round{Number: 1}, points[0], points[15], ops[:15]}).Encode())
	f.Fuzz(func(t *testing.T, encoded []byte) {
		m, s := newStandby(t)
		if len(encoded) > 0 {
			applyEncodedReplay(t, m, s, encoded)
		}
		if loaded, _, err := Load(s, 0); err != nil || !slices.Equal(loaded.site.cursors, m.site.cursors) {
			t.Fatalf("the stored cursors differ: %v", err)
		}
	})
}

// BenchmarkReplay applies rounds of 1,000 puts.
func BenchmarkReplay(b *testing.B) {
	m, s := newStandby(b)
	r := Replay{To: ReplayPoint{Slot: shardmap.Slots}}
	for i := range 1000 {
		r.Ops = append(r.Ops, Op{Kind: OpPut, Key: fmt.Append(nil, i), Value: make([]byte, 256)})
	}
	slices.SortFunc(r.Ops, func(x, y Op) int { return int(shardmap.SlotOf(x.Key)) - int(shardmap.SlotOf(y.Key)) })
	for b.Loop() {
		r.Previous, r.Number = r.Number, r.Number+1
		if applyEncodedReplay(b, m, s, r.Encode()); len(m.Changes()) != len(r.Ops) {
			b.Fatal("the round was not applied")
		}
	}
}
