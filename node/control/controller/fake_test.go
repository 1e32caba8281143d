package controller

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"testing"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/collection/collectiontest"
	"github.com/ringfort/ringfort/internal/kverr"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/node/control/catalog"
	"github.com/ringfort/ringfort/node/control/registry"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/shardmap"
)

// The data shards of a fakeCluster.
const leftShard, rightShard = registry.FirstDataShard, registry.FirstDataShard + 1

// fakeCluster is a system shard and two data shards on three nodes. Each shard is one real state
// machine in memory, without Raft or a network.
type fakeCluster struct {
	t *testing.T

	mu     sync.Mutex
	store  memoryStore
	shards map[shardmap.ShardID]*state.Machine
}

func newFakeCluster(t *testing.T) *fakeCluster {
	c := &fakeCluster{t: t, store: memoryStore{}, shards: make(map[shardmap.ShardID]*state.Machine)}
	system := shardmap.Record{Shard: shardmap.SystemShard, Arc: shardmap.SystemArc, ArcEpoch: 1, MemberEpoch: 1}
	plan := &peerv1.Plan{Format: shardmap.NewestLevel, ClusterId: "test", ReplicationFactor: 3, Shards: 2, NextReplica: 4}
	for i := range shardmap.ReplicaID(3) {
		id := fmt.Sprintf("%040x", i+1)
		system.Replicas = append(system.Replicas, shardmap.Replica{ID: i + 1, Node: shardmap.NodeID(id), Role: shardmap.Voter})
		plan.Nodes = append(plan.Nodes, &kvv1.NodeInfo{Id: id, Name: fmt.Sprint("n", i+1), Address: fmt.Sprintf("n%d.test:7401", i+1)})
	}
	plan.System = wire.RecordToProto(system)
	entries, err := registry.FirstEntries(plan)
	c.must(err)
	c.create(system)
	healthy := &fakeLeader{cluster: c}
	c.must(catalog.New(healthy).Write(t.Context(), entries))
	for _, shard := range []shardmap.ShardID{leftShard, rightShard} {
		rec, _ := healthy.Map().Shard(shard)
		c.create(rec)
	}
	return c
}

func (c *fakeCluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *fakeCluster) create(rec shardmap.Record) {
	c.must(state.Create(c.store, rec, 1, 1, []byte("members")))
	m, _, err := state.Load(c.store, rec.Arc.From)
	c.must(err)
	c.shards[rec.Shard] = m
}

// newController returns the controller of a new leader of the system shard.
func (c *fakeCluster) newController(leader *fakeLeader) *Controller {
	leader.cluster = c
	return New(Config{Settings: func() Settings { return Settings{} }, Clock: clock.NewVirtual(), Logger: slog.New(slog.DiscardHandler)}, leader, leader)
}

// fakeLeader connects one controller to a fakeCluster. It can crash at any call that reads or changes
// a shard, and all later calls then fail. It omits the methods that merges do not need.
type fakeLeader struct {
	Shards
	Observer
	cluster *fakeCluster

	crashAt     int  // the number of the call; 0 for never
	takesEffect bool // that call is applied, and only its answer is lost
	notFrozen   bool // the nodes do not confirm the freeze
	calls       int
}

var errCrashed = kverr.New(kverr.Invalid, "the controller has crashed")

func (l *fakeLeader) crashed() bool { return l.crashAt > 0 && l.calls >= l.crashAt }

// call runs an operation on a shard's state machine.
func (l *fakeLeader) call(shard shardmap.ShardID, operation func(*state.Machine) error) (shardmap.Record, error) {
	l.cluster.mu.Lock()
	defer l.cluster.mu.Unlock()
	l.calls++
	m, exists := l.cluster.shards[shard]
	switch {
	case l.crashed() && (l.calls > l.crashAt || !l.takesEffect):
		return shardmap.Record{}, errCrashed
	case !exists:
		return shardmap.Record{}, kverr.New(kverr.NotLeader, "shard %d has no replicas", shard)
	}
	if err := operation(m); err != nil {
		return shardmap.Record{}, err
	}
	if l.crashed() {
		return shardmap.Record{}, errCrashed
	}
	return m.Record(), nil
}

func (l *fakeLeader) record(shard shardmap.ShardID) (shardmap.Record, error) {
	return l.call(shard, func(*state.Machine) error { return nil })
}

func (l *fakeLeader) ChangeMembers(_ context.Context, rec shardmap.Record, _ *peerv1.ChangeMembersRequest) (shardmap.Record, *peerv1.ChangeMembersResponse, error) {
	now, err := l.record(rec.Shard)
	return now, nil, err
}

func (l *fakeLeader) Split(_ context.Context, rec shardmap.Record, _ *shardmap.Record) (parent, none shardmap.Record, err error) {
	parent, err = l.record(rec.Shard)
	return parent, none, err
}

func (l *fakeLeader) PrepareSplit(_ context.Context, _ shardmap.NodeID, shard shardmap.ShardID, _ bool) (*peerv1.PrepareSplitResponse, error) {
	rec, err := l.record(shard)
	return &peerv1.PrepareSplitResponse{Record: wire.RecordToProto(rec)}, err
}

func (l *fakeLeader) AwaitFrozen(_ context.Context, _ shardmap.NodeID, _, right shardmap.Record) error {
	_, err := l.call(right.Shard, func(m *state.Machine) error {
		if l.notFrozen || !m.Lineage().Frozen() {
			return kverr.New(kverr.Unavailable, "shard %d is not frozen", right.Shard)
		}
		return nil
	})
	return err
}

var mergeSteps = map[peerv1.MergeStep]state.MergeStep{
	peerv1.MergeStep_MERGE_STEP_FREEZE: state.MergeFreeze, peerv1.MergeStep_MERGE_STEP_COMMIT: state.MergeCommit,
	peerv1.MergeStep_MERGE_STEP_ABORT: state.MergeAbort, peerv1.MergeStep_MERGE_STEP_THAW: state.MergeThaw,
}

func (l *fakeLeader) Merge(_ context.Context, rec shardmap.Record, req *peerv1.MergeShardRequest) (shardmap.Record, error) {
	return l.call(rec.Shard, func(m *state.Machine) (err error) {
		if req.GetStep() == peerv1.MergeStep_MERGE_STEP_CHECK {
			return nil
		}
		index, term := m.Applied()
		step := state.Merge{Step: mergeSteps[req.GetStep()], Term: term}
		if step.Left, err = wire.RecordFromProto(req.GetLeft()); err != nil {
			return err
		}
		if step.Right, err = wire.RecordFromProto(req.GetRight()); err != nil {
			return err
		}
		store := l.cluster.store
		if _, err = m.ApplyMerge(store, store, index+1, term, step.AppendTo(nil)); err != nil {
			return err
		}
		if m.Lineage().Merge.Step == state.MergeCommit {
			delete(l.cluster.shards, step.Right.Shard)
		}
		return m.Finish(store)
	})
}

func (l *fakeLeader) Catalog() (catalog.Catalog, bool)       { return catalog.New(l), true }
func (l *fakeLeader) Leads() bool                            { return true }
func (l *fakeLeader) Publish(context.Context, *shardmap.Map) {}
func (l *fakeLeader) Changed() (_, _ <-chan struct{})        { return nil, nil }

func (l *fakeLeader) Status(context.Context) *adminv1.ClusterStatusResponse { return nil }

func (l *fakeLeader) Map() *shardmap.Map {
	m, err := catalog.New(l).AppliedMap()
	if err != nil {
		l.cluster.t.Errorf("the catalog has no valid map: %v", err)
	}
	return m
}

func (l *fakeLeader) Propose(w *replica.Write) {
	var results []state.Result
	_, err := l.call(shardmap.SystemShard, func(m *state.Machine) (err error) {
		index, term := m.Applied()
		entry := state.Entry{Term: term, ShardTime: index, Ops: w.Ops}
		_, results, err = m.ApplyEntry(l.cluster.store, index+1, term, entry.AppendTo(nil))
		return err
	})
	w.Done(results, 0, err)
}

func (l *fakeLeader) Get(r *replica.Read) {
	var value replica.Value
	_, err := l.call(shardmap.SystemShard, func(*state.Machine) error {
		raw, found := l.cluster.store[string(state.DataKey(nil, shardmap.SystemArc.From, r.Keys[0]))]
		if !found {
			return nil
		}
		v, err := state.DecodeValue(raw)
		value = replica.Value{Found: true, Version: v.Version, Data: v.Data}
		return err
	})
	r.Done([]replica.Value{value}, 0, err)
}

func (l *fakeLeader) ScanLocal(fn func(key, value []byte, version uint64) error) error {
	l.cluster.mu.Lock()
	defer l.cluster.mu.Unlock()
	from, to := state.SlotDataSpan(shardmap.SystemArc.From)
	return l.cluster.store.Scan(from, to, func(k, raw []byte) error {
		_, key, _ := state.ParseDataKey(k)
		v, err := state.DecodeValue(raw)
		if err != nil {
			return err
		}
		return fn(key, v.Data, v.Version)
	})
}

// memoryStore implements state.Batch and state.Reader.
type memoryStore map[string][]byte

func (s memoryStore) Walk(from, to []byte, reverse bool, visit func(key, value []byte) bool) error {
	return collectiontest.Store(s).Walk(from, to, reverse, visit)
}

func (s memoryStore) Get(key []byte) ([]byte, bool, error) {
	value, found := s[string(key)]
	return value, found, nil
}

func (s memoryStore) Set(key, value []byte) error {
	s[string(key)] = bytes.Clone(value)
	return nil
}

func (s memoryStore) Delete(key []byte) error {
	delete(s, string(key))
	return nil
}

func (s memoryStore) Scan(from, to []byte, fn func(key, value []byte) error) error {
	for _, key := range slices.Sorted(maps.Keys(s)) {
		if key >= string(from) && key < string(to) {
			if err := fn([]byte(key), s[key]); err != nil {
				return err
			}
		}
	}
	return nil
}
