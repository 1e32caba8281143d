package rangecheck

import (
	"bytes"
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringfort/ringfort/internal/keyrange"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/node/data/leadersearch"
	"github.com/ringfort/ringfort/node/data/watchhub"
	"github.com/ringfort/ringfort/raftstore/history/changes"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/state/scan"
	"github.com/ringfort/ringfort/raftstore/txn/locks"
	"github.com/ringfort/ringfort/shardmap"
)

var (
	allSlots = shardmap.Arc{To: shardmap.Slots}
	dir      = keyrange.Range{From: "{d}/", To: "{d}0", Slots: allSlots}
)

const readAt = 10 // the version at which dir was read

// fake is a node with one replica, which has a real lock table and change buffer.
type fake struct {
	watchhub.History
	checker *Checker
	record  shardmap.Record
	locks   *locks.Table
	buffer  *changes.Buffer
	version uint64
	key     string // the only stored one, if any
	expires uint64 // of that key; the views are at time 2

	files     []state.Change
	floor     uint64
	readErr   error
	pageBytes int

	catchUp   func() // runs when the replica is made current
	afterTail func()
	afterView func()
}

func newFake(t *testing.T) *fake {
	share := new(atomic.Int64)
	share.Store(1 << 20)
	f := &fake{version: readAt, buffer: changes.New(share, readAt), locks: locks.NewMonitor(func() time.Duration { return 0 }, nil).NewTable(nil)}
	f.record = shardmap.Record{Shard: 2, Arc: allSlots, ArcEpoch: 1, MemberEpoch: 1, Replicas: []shardmap.Replica{{ID: 1, Node: "n", Role: shardmap.Voter}}}
	f.buffer.Slots = allSlots
	m, err := shardmap.NewMap(shardmap.MapSpec{
		ClusterID: "c", Epoch: 1, Records: []shardmap.Record{f.record}, Nodes: []shardmap.Node{{ID: "n", Name: "n", Address: "n:1"}},
	})
	if err != nil {
		t.Fatal(err)
	}
	f.checker = New(Options{
		Self: "n", Map: func() *shardmap.Map { return m }, History: f, CurrentReplicas: f.current, NodeView: f.view,
		Leaders: leadersearch.NewTracker(leadersearch.Options{}),
	})
	return f
}

func runOnce(hook *func()) {
	if run := *hook; run != nil {
		*hook = nil
		run()
	}
}

func (f *fake) current(_ context.Context, spec *replica.NodeReadSpec) ([]Current, error) {
	if spec.Level == replica.Linearizable || len(spec.MinVersions) > 0 && spec.MinVersions[0].Version > f.version {
		runOnce(&f.catchUp)
	}
	return []Current{{Replica: f, Slots: allSlots, Epoch: 1}}, nil
}

func (f *fake) change(kind state.ChangeKind, key string) {
	f.version++
	c := state.Change{Kind: kind, Key: []byte(key), Version: f.version}
	f.files = append(f.files, c)
	f.buffer.Append([]changes.Entry{changes.NewEntry([]state.Change{c}, nil)}, f.version)
}

func (f *fake) put(key string) { f.change(state.ChangePut, key) }

// lock locks a key in dir for a transaction.
func (f *fake) lock(attempt byte) (commit, abort func()) {
	key := []byte("{d}/locked")
	intent := []*state.Intent{{Attempt: state.AttemptID{attempt}, Slot: shardmap.SlotOf(key), Txn: state.Txn{Then: []state.Op{{Kind: state.OpPut, Key: key}}}}}
	f.locks.Update(state.LockChanges{Locked: intent}, func() {})
	abort = func() { f.locks.Update(state.LockChanges{Unlocked: intent}, func() {}) }
	return func() { f.put(string(key)); abort() }, abort
}

func (f *fake) Record() shardmap.Record { return f.record }
func (f *fake) Locks() *locks.Table     { return f.locks }

func (f *fake) Tail() (watchhub.Reader, error) {
	defer runOnce(&f.afterTail)
	r, err := f.buffer.Reader(0, true)
	return reader{r: r}, err
}

func (f *fake) Recording() bool                   { return true }
func (f *fake) Floor(shardmap.Arc, uint64) uint64 { return f.floor }

func (f *fake) Read(_ context.Context, q watchhub.Query) (watchhub.Page, error) {
	return watchhub.Page{Changes: f.files[q.After-readAt:][:1], UpTo: q.After + 1, Read: f.pageBytes}, f.readErr
}

type reader struct {
	watchhub.Reader
	r *changes.Reader
}

func (r reader) Take(most int) ([][]state.Change, error) { return r.r.Take(int64(most)) }
func (r reader) UpTo() uint64                            { return r.r.UpTo() }
func (r reader) Record() shardmap.Record                 { return shardmap.Record{Arc: r.r.Slots()} }

func (r reader) Fork(after uint64) (watchhub.Reader, error) {
	fork, err := r.r.Fork(after)
	return reader{r: fork}, err
}

// view has at most one key, and is its own cursor.
type view struct {
	scan.DataCursor
	key     []byte
	expires uint64
}

func (f *fake) view(context.Context, *replica.NodeReadSpec) (replica.NodeView, error) {
	defer runOnce(&f.afterView)
	if f.key == "" {
		return view{}, nil
	}
	return view{key: state.DataKey(nil, shardmap.SlotOf([]byte(f.key)), []byte(f.key)), expires: f.expires}, nil
}

func (v view) Info() *replica.NodeViewInfo {
	slot := shardmap.SlotOf([]byte(dir.From))
	return &replica.NodeViewInfo{Parts: []scan.Part{{Slots: shardmap.Arc{From: slot, To: slot + 1}, Now: 2}}}
}

func (v view) Use(fn func(scan.NodeCursors) error) error { return fn(scan.NodeCursors{Data: v}) }
func (v view) Close()                                    {}
func (v view) SeekGE(key []byte) bool                    { return bytes.Compare(v.key, key) >= 0 }
func (v view) Next() bool                                { return false }
func (v view) Key() []byte                               { return slices.Clone(v.key) }
func (v view) Error() error                              { return nil }
func (v view) ValueAndErr() ([]byte, error) {
	return (&state.Value{Version: 1, Expires: v.expires}).AppendTo(nil), nil
}
