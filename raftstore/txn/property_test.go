package txn

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// keys are those of spread, and a second one in the slot of each.
func randomKey(rng *rand.Rand) []byte {
	key := spread[rng.IntN(len(spread))]
	if rng.IntN(3) == 0 {
		return fmt.Appendf(nil, "{%s}b", key)
	}
	return key
}

func randomTxn(rng *rand.Rand) *state.Txn {
	value := func() []byte { return []byte([]string{"1", "2", "text"}[rng.IntN(3)]) }
	leaves := func(n int) (ops []state.Op) {
		for range n {
			op := []state.Op{
				{Kind: state.OpGet}, {Kind: state.OpAdd, Delta: 1}, {Kind: state.OpDelete, Previous: true},
				{Kind: state.OpPut, Value: value(), Previous: rng.IntN(2) == 0}, {Kind: state.OpPut, Value: value(), Expiry: state.KeepExpiry},
				{Kind: state.OpExpire, Expiry: state.ExpireAfter, TTL: 2500}, {Kind: state.OpDelete, Condition: state.IfPresent},
			}[rng.IntN(7)]
			op.Key = randomKey(rng)
			ops = append(ops, op)
		}
		return ops
	}
	t := &state.Txn{Then: leaves(1 + rng.IntN(5)), Else: leaves(rng.IntN(3))}
	for range rng.IntN(3) {
		c := []state.Compare{{Kind: state.ComparePresent}, {Kind: state.CompareValueNotEqual, Value: value()}}[rng.IntN(2)]
		c.Key = randomKey(rng)
		t.Compares = append(t.Compares, c)
	}
	return t
}

// describe is an answer without its versions, which differ between layouts.
func describe(r state.Result) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%v else=%t part=%d", r.Verdict, r.Detail.Else, r.Detail.Part)
	for _, l := range r.Detail.Leaves {
		fmt.Fprintf(&b, " [%t %d %q %d", l.Found, l.Number, l.Value.Data, l.Value.Expires)
		if l.Previous != nil {
			fmt.Fprintf(&b, " was %q", l.Previous.Data)
		}
	}
	return b.String()
}

// disturb loses, delays and repeats steps, and splits, merges and restarts shards between them.
func disturb(w *world, rng *rand.Rand) {
	var mu sync.Mutex
	var delayed []func() (state.Result, error)
	w.setIntercept(func(op state.Op, deliver func() (state.Result, error)) (state.Result, error) {
		mu.Lock()
		defer mu.Unlock()
		switch slot := slotOf(rng.IntN(len(spread))); rng.IntN(24) {
		case 0:
			w.split(slot)
		case 1:
			w.merge(slot)
		case 2:
			w.restart()
		case 3:
			return state.Result{}, errDown
		case 4:
			_, _ = deliver()
			return state.Result{}, errLost
		case 5:
			if k := op.Step.Kind; k == state.StepPrepare || k == state.StepTryPrepare || k == state.StepResolve || k == state.StepComplete {
				delayed = append(delayed, deliver)
				defer func() { delayed = append(delayed, deliver) }()
			}
		case 8:
			if k := op.Step.Kind; k == state.StepDecide || k == state.StepTryBegin || k == state.StepDelegate {
				delayed = append(delayed, deliver)
				return state.Result{}, errLost
			}
		case 6, 7:
			if n := len(delayed); n > 0 {
				_, _ = delayed[n-1]()
				delayed = delayed[:n-1]
			}
		}
		return deliver()
	})
}

// Whatever happens to the steps and the shards, retrying under one request id gives the answer and the
// state that one shard gives at once.
func TestManyShardsBehaveLikeOne(t *testing.T) {
	for seed := range uint64(120) {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				rng := rand.New(rand.NewPCG(seed, 0))
				many, one := newWorld(t, 4), newWorld(t, 1)
				disturb(many, rand.New(rand.NewPCG(seed, 1)))
				for number := uint64(1); number <= 25 && !t.Failed(); number++ {
					many.now += 1000
					one.now += 1000
					txn := randomTxn(rng)
					if number > seed%3*12 { // ordered attempts end at once, half way or at the end
						many.parallel, many.released = true, number%2 == 0
						txn.Locking.Shared = !many.released
					}
					want, err := one.run(txn, number)
					one.must(err)
					got := runUntilAnswered(many, txn, number)
					if describe(got.Result) != describe(want.Result) {
						t.Errorf("%+v\n got %s\nwant %s", txn, describe(got.Result), describe(want.Result))
					}
					compareKeys(many, one, txn, got)
				}
				many.setIntercept(nil)
				many.recoverFor(2 * inquireAfter)
				many.wantNoLocks()
				checkMarks(many)
			})
		})
	}
}

func runUntilAnswered(w *world, txn *state.Txn, number uint64) Outcome {
	for range 100 {
		out, err := w.run(txn, number)
		if err == nil {
			return out
		}
		if kverr.KindOf(err) == kverr.Internal {
			w.t.Fatal(err)
		}
		w.recoverFor(inquireAfter + 200*time.Millisecond)
	}
	w.t.Fatal("the transaction was never answered")
	return Outcome{}
}

// compareKeys checks that the writes are visible by the time of the answer, under the versions that it names.
func compareKeys(many, one *world, txn *state.Txn, out Outcome) {
	many.t.Helper()
	live := func(w *world, key []byte) state.Value {
		if v := w.value(key); !v.Due(w.now) {
			return v
		}
		return state.Value{}
	}
	for key := range txn.Keys() {
		if got, want := live(many, key), live(one, key); string(got.Data) != string(want.Data) || got.Expires != want.Expires {
			many.t.Errorf("%+v: key %s is %+v, want %+v", txn, key, got, want)
		}
	}
	if out.Verdict != state.Applied {
		return
	}
	branch := newPlan(txn).branch(out.Detail.Else)
	for i, op := range branch.ops {
		stored, leaf := many.value(op.Key).Version, out.Detail.Leaves[i]
		if !op.Writes(&leaf) || stored == 0 {
			continue
		}
		if leaf.Value.Version != stored && (!out.VersionsLost || leaf.Value.Version != 0) {
			many.t.Errorf("the write of %s has version %d, but the answer says %d", op.Key, stored, leaf.Value.Version)
		}
		covered := false
		for _, v := range out.Versions {
			covered = covered || v.Arc.Contains(branch.slots[i]) && v.Version >= stored
		}
		if !covered {
			many.t.Errorf("a session with %+v could miss version %d of %s", out.Versions, stored, op.Key)
		}
	}
}

// checkMarks checks what a point-in-time restore relies on.
func checkMarks(w *world) {
	slots := make(map[state.TxnMark]map[shardmap.Slot]bool)
	for _, c := range w.changes {
		if c.Txn == nil {
			continue
		}
		if slots[*c.Txn] == nil {
			slots[*c.Txn] = make(map[shardmap.Slot]bool)
		}
		slots[*c.Txn][shardmap.SlotOf(c.Key)] = true
	}
	for mark, written := range slots {
		if len(written) != mark.Slots {
			w.t.Errorf("transaction %x says that it wrote %d slots, but it wrote %d", mark.Attempt, mark.Slots, len(written))
		}
	}
	if len(slots) == 0 {
		w.t.Error("no change is marked")
	}
}
