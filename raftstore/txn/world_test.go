package txn

import (
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/txn/locks"
	"github.com/ringfort/ringfort/shardmap"
)

const term = 1

// memory is the store of all shards.
type memory map[string]string

func (memory) Walk(_, _ []byte, _ bool, _ func(key, value []byte) bool) error {
	return errors.ErrUnsupported
}

func (m memory) Get(key []byte) ([]byte, bool, error) {
	v, ok := m[string(key)]
	return []byte(v), ok, nil
}

func (m memory) Set(key, value []byte) error { m[string(key)] = string(value); return nil }
func (m memory) Delete(key []byte) error     { delete(m, string(key)); return nil }

func (m memory) Scan(from, to []byte, fn func(key, value []byte) error) error {
	for _, k := range slices.Sorted(maps.Keys(m)) {
		if k >= string(from) && k < string(to) {
			if err := fn([]byte(k), []byte(m[k])); err != nil {
				return err
			}
		}
	}
	return nil
}

// world is real state machines without Raft, and a coordinator. It is used inside a synctest bubble.
type world struct {
	t testing.TB
	*Coordinator
	monitor  *locks.Monitor
	parallel bool // first attempts are parallel, as in a node; otherwise they are ordered, as after a conflict
	released bool // see Run
	// intercept decides the fate of each step; deliver applies it, and may be called at any time.
	intercept func(op state.Op, deliver func() (state.Result, error)) (state.Result, error)

	mu      sync.Mutex
	store   memory
	shards  []*shard // by arc
	nextID  shardmap.ShardID
	now     uint64
	changes []state.Change
}

type shard struct {
	*state.Machine
	table *locks.Table
}

func newWorld(t testing.TB, shards int) *world {
	began := time.Now()
	w := &world{t: t, store: memory{}, nextID: 2, now: 1e6, monitor: locks.NewMonitor(func() time.Duration { return time.Since(began) }, nil)}
	for _, arc := range shardmap.Arcs(shards) {
		w.must(state.Create(w.store, w.newRecord(arc, 1), 1, term, []byte("voters")))
		w.shards = append(w.shards, w.load(arc.From))
	}
	var err error
	w.Coordinator, err = New(Options{Shards: w, Locks: w.monitor, Random: rand.NewChaCha8([32]byte{})})
	w.must(err)
	return w
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Error(err)
	}
}

func (w *world) newRecord(arc shardmap.Arc, epoch uint64) shardmap.Record {
	w.nextID++
	return shardmap.Record{Shard: w.nextID, Arc: arc, ArcEpoch: epoch, MemberEpoch: 1,
		Replicas: []shardmap.Replica{{ID: shardmap.ReplicaID(w.nextID), Node: "n", Role: shardmap.Voter}}}
}

func (w *world) load(from shardmap.Slot) *shard {
	m, _, err := state.Load(w.store, from)
	w.must(err)
	s := &shard{m, w.monitor.NewTable(func() bool { return true })}
	s.table.Replace(m, func() {})
	return s
}

func (s *shard) next() uint64 {
	index, _ := s.Applied()
	return index + 1
}

func (w *world) indexOf(slot shardmap.Slot) int {
	return slices.IndexFunc(w.shards, func(s *shard) bool { return s.Record().Arc.Contains(slot) })
}

// restart replaces every machine by what the store has.
func (w *world) restart() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for i, s := range w.shards {
		s.table.Close()
		w.shards[i] = w.load(s.Record().Arc.From)
	}
}

// split makes at the first slot of a shard.
func (w *world) split(at shardmap.Slot) {
	w.mu.Lock()
	defer w.mu.Unlock()
	i := w.indexOf(at)
	s := w.shards[i]
	rec := s.Record()
	if rec.Arc.From == at {
		return
	}
	split := state.Split{Term: term, ArcEpoch: rec.ArcEpoch, MemberEpoch: 1, Configuration: []byte("voters"),
		Child: w.newRecord(shardmap.Arc{From: at, To: rec.Arc.To}, rec.ArcEpoch+1)}
	_, err := s.ApplySplit(w.store, s.next(), term, split.AppendTo(nil))
	w.must(err)
	w.must(s.Finish(w.store))
	s.table.Replace(s.Machine, func() {})
	w.shards = slices.Insert(w.shards, i+1, w.load(at))
}

// merge joins the shard of a slot to the one before it, if there is one.
func (w *world) merge(slot shardmap.Slot) {
	w.mu.Lock()
	defer w.mu.Unlock()
	i := w.indexOf(slot)
	if i == 0 {
		return
	}
	left, right := w.shards[i-1], w.shards[i]
	step := state.Merge{Step: state.MergeFreeze, Term: term, Left: left.Record(), Right: right.Record()}
	for _, s := range []*shard{right, left} {
		_, err := s.ApplyMerge(w.store, w.store, s.next(), term, step.AppendTo(nil))
		w.must(err)
		w.must(s.Finish(w.store))
		step.Step = state.MergeCommit
	}
	left.table.Replace(left.Machine, func() {})
	right.table.Close()
	w.shards = slices.Delete(w.shards, i, i+1)
}

// entry applies operations as one log entry of the shard that has the slot.
func (w *world) entry(slot shardmap.Slot, ops ...state.Op) []state.Result {
	w.mu.Lock()
	defer w.mu.Unlock()
	s := w.shards[w.indexOf(slot)]
	e := state.Entry{ShardTime: w.now, Term: term, Ops: ops}
	_, results, err := s.ApplyEntry(w.store, s.next(), term, e.AppendTo(nil))
	if err != nil {
		panic(err)
	}
	w.must(s.Finish(w.store))
	s.table.Update(s.LockChanges(), func() {})
	var version uint64
	for _, c := range s.Changes() {
		if c.Version < version || c.Version > s.LastVersion() {
			w.t.Errorf("a change of version %d follows %d in a shard at version %d", c.Version, version, s.LastVersion())
		}
		version = c.Version
	}
	w.changes = append(w.changes, s.Changes()...)
	return results
}

func (w *world) apply(op state.Op) state.Result { return w.entry(shardmap.SlotOf(op.Key), op)[0] }

// step applies a step as a node would: through both encodings, and with some verdicts as errors.
func (w *world) step(op state.Op) (state.Result, error) {
	deliver := func() (state.Result, error) {
		decoded, err := state.DecodeStep(state.EncodeStep(&op))
		w.must(err)
		res := w.entry(op.StepSlot(), decoded)[0]
		res, err = state.DecodeResult(res.AppendTo(nil))
		w.must(err)
		switch res.Verdict {
		case state.WrongShard:
			return state.Result{}, kverr.New(kverr.WrongShard, "wrong shard")
		case state.Locked, state.LocksFull:
			return state.Result{}, kverr.New(kverr.Overloaded, "%v", res.Verdict)
		}
		return res, nil
	}
	w.mu.Lock()
	intercept := w.intercept
	w.mu.Unlock()
	if intercept == nil {
		return deliver()
	}
	return intercept(op, deliver)
}

func (w *world) setIntercept(f func(state.Op, func() (state.Result, error)) (state.Result, error)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.intercept = f
}

func (w *world) ArcOf(slot shardmap.Slot) shardmap.Arc {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.shards[w.indexOf(slot)].Record().Arc
}

func (w *world) Apply(ctx context.Context, slot shardmap.Slot, build func(shardmap.Arc) state.Op) (state.Result, error) {
	for ctx.Err() == nil {
		if res, err := w.step(build(w.ArcOf(slot))); kverr.KindOf(err) != kverr.WrongShard {
			return res, err
		}
	}
	return state.Result{}, errDown
}

type home struct {
	world *world
	slot  shardmap.Slot
}

func (h home) Arc() shardmap.Arc { return h.world.ArcOf(h.slot) }

func (h home) Apply(_ context.Context, op state.Op) (state.Result, error) { return h.world.step(op) }

var (
	errDown = kverr.New(kverr.Unavailable, "the shard is down")
	errLost = kverr.New(kverr.OutcomeUnknown, "the answer was lost")
)

// run makes one attempt under a request number, or without one if it is 0.
func (w *world) run(t *state.Txn, number uint64) (out Outcome, err error) {
	op := state.Op{Kind: state.OpTxn, Txn: t, Request: w.request(number)}
	w.Run(w.t.Context(), home{w, t.Slots()[0]}, op, time.Now().Add(5*time.Second), func(o Outcome, e error) { out, err = o, e })
	return out, err
}

func (w *world) request(number uint64) state.RequestID {
	if number == 0 {
		return state.RequestID{}
	}
	return state.RequestID{Client: state.ClientID{1}, Number: number, NotAfter: 1e8}
}

// recoverFor runs recovery for some time of the bubble's clock.
func (w *world) recoverFor(d time.Duration) {
	ctx, cancel := context.WithTimeout(w.t.Context(), d)
	defer cancel()
	w.Recover(ctx)
}

func (w *world) value(key []byte) state.Value {
	w.mu.Lock()
	defer w.mu.Unlock()
	raw, found := w.store[string(state.DataKey(nil, shardmap.SlotOf(key), key))]
	if !found {
		return state.Value{}
	}
	v, err := state.DecodeValue([]byte(raw))
	w.must(err)
	return v
}

// want checks the values of the first keys of spread; "" stands for an absent key.
func (w *world) want(values ...string) {
	w.t.Helper()
	for i, want := range values {
		if got := string(w.value(spread[i]).Data); got != want {
			w.t.Errorf("key %d has %q, want %q", i, got, want)
		}
	}
}

// wantNoLocks checks that neither memory nor the store has an intent or a record.
func (w *world) wantNoLocks() {
	w.t.Helper()
	for range 2 {
		for _, table := range w.monitor.Busy() {
			w.t.Errorf("a shard is left with %+v", table.Stats())
		}
		w.restart()
	}
}

// spread has a key in each quarter of the slots, in their order.
var spread = func() (keys [4][]byte) {
	for i := 0; slices.ContainsFunc(keys[:], func(k []byte) bool { return k == nil }); i++ {
		key := []byte("key" + strconv.Itoa(i))
		keys[4*int(shardmap.SlotOf(key))/int(shardmap.Slots)] = key
	}
	return keys
}()

func slotOf(i int) shardmap.Slot { return shardmap.SlotOf(spread[i]) }

// addOne adds 1 to the first n keys of spread.
func addOne(n int) *state.Txn {
	t := new(state.Txn)
	for _, key := range spread[:n] {
		t.Then = append(t.Then, state.Op{Kind: state.OpAdd, Key: key, Delta: 1})
	}
	return t
}

func put(key []byte, value string) state.Op {
	return state.Op{Kind: state.OpPut, Key: key, Value: []byte(value)}
}

// at calls f before the first step of a kind is delivered, and lets all steps through.
func (w *world) at(kind state.StepKind, f func()) {
	var once sync.Once
	w.setIntercept(func(op state.Op, deliver func() (state.Result, error)) (state.Result, error) {
		if op.Step.Kind == kind {
			once.Do(func() { w.setIntercept(nil); f() })
		}
		return deliver()
	})
}

// failAll refuses every step of some kinds.
func (w *world) failAll(kinds ...state.StepKind) {
	w.setIntercept(func(op state.Op, deliver func() (state.Result, error)) (state.Result, error) {
		if slices.Contains(kinds, op.Step.Kind) {
			return state.Result{}, errDown
		}
		return deliver()
	})
}
