package node

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/registry"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/replica"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// This file says how the system shard's leader writes and reads it.

const (
	// systemTimeout bounds one operation on the system shard.
	systemTimeout = 5 * time.Second
	// systemBatchBytes is where a write of many entries is cut. The cuts do not
	// show: nothing counts before the last entry is there (REG3).
	systemBatchBytes = 1 << 20
)

// systemShard is the local replica of the system shard, as its leader uses it.
type systemShard struct{ group *raftstore.Group }

func (n *Node) systemShard() (systemShard, bool) {
	g, ok := n.group(shardmap.SystemShard)
	return systemShard{g}, ok
}

// write puts entries in order. They are plain puts without identity: every caller
// would write the same again. Errors are the group's.
func (s systemShard) write(ctx context.Context, entries []registry.Entry) error {
	for len(entries) > 0 {
		var ops []state.Op
		size := 0
		for len(entries) > 0 && (len(ops) == 0 || size < systemBatchBytes) {
			e := entries[0]
			entries = entries[1:]
			ops = append(ops, state.Op{Kind: state.OpPut, Key: e.Key, Value: e.Value})
			size += len(e.Key) + len(e.Value)
		}
		if err := s.propose(ctx, ops); err != nil {
			return err
		}
	}
	return nil
}

func (s systemShard) propose(ctx context.Context, ops []state.Op) error {
	_, err := s.decide(ctx, ops)
	return err
}

// decide is propose with what the operations came to.
func (s systemShard) decide(ctx context.Context, ops []state.Op) ([]state.Result, error) {
	type answer struct {
		results []state.Result
		err     error
	}
	done := make(chan answer, 1)
	s.group.Propose(&replica.Write{
		Ops: ops, Deadline: deadline(ctx),
		Done: func(results []state.Result, _ uint64, err error) { done <- answer{results, err} },
	})
	a := <-done // the deadline bounds it
	if a.err != nil {
		return nil, a.err
	}
	for _, r := range a.results {
		switch r.Verdict {
		case state.Applied:
		case state.CondFailed:
			return nil, kverr.New(kverr.CondFailed, "system shard: somebody else has changed it meanwhile")
		default:
			return nil, kverr.New(kverr.Unavailable, "system shard: a write was not applied: %s", r.Verdict)
		}
	}
	return a.results, nil
}

// change puts what edit makes of a key's value, and nothing where that is nil. When somebody
// else changes the key meanwhile, edit is asked again.
func (s systemShard) change(ctx context.Context, key []byte, edit func(was replica.Value) (value []byte, err error)) error {
	for {
		was, err := s.get(ctx, key)
		if err != nil {
			return err
		}
		value, err := edit(was)
		if err != nil || value == nil {
			return err
		}
		op := state.Op{Kind: state.OpPut, Key: key, Value: value, Condition: state.IfVersion, IfVersion: was.Version}
		if !was.Found {
			op.Condition, op.IfVersion = state.IfAbsent, 0
		}
		if err := s.propose(ctx, []state.Op{op}); !errors.Is(err, kverr.CondFailed) {
			return err
		}
	}
}

// writeRecords puts shards' records into the map. One that the map has newer is left out, for
// who writes may have been away since it was told.
//
// The two of a split cover the ring only together, so they go into one entry. Its conditions
// hold for both or for none, since nobody writes one without the other.
//
// A shard whose first slot another has with a later arc was taken in by that one, and goes from
// the map in the same entry: a shard keeps its first slot for as long as it is there.
func (s systemShard) writeRecords(ctx context.Context, records ...shardmap.Record) error {
	for {
		m, err := registry.Build(s.group.ScanLocal)
		if err != nil {
			return err
		}
		var ops []state.Op
		for _, rec := range records {
			entry := registry.ShardEntry(rec)
			was, err := s.get(ctx, entry.Key)
			if err != nil {
				return err
			}
			op := state.Op{Kind: state.OpPut, Key: entry.Key, Value: entry.Value, Condition: state.IfAbsent}
			if was.Found {
				op.Condition, op.IfVersion = state.IfVersion, was.Version
				held, err := registry.RecordOf(was.Data)
				if err != nil {
					return err
				}
				if held.ArcEpoch > rec.ArcEpoch || held.ArcEpoch == rec.ArcEpoch && held.MemberEpoch >= rec.MemberEpoch {
					continue
				}
			}
			if takenIn, itself := overtaken(m, rec); !itself {
				ops = append(ops, op)
				for _, shard := range takenIn {
					ops = append(ops, state.Op{Kind: state.OpDelete, Key: registry.ShardKey(shard)})
				}
			}
		}
		if len(ops) == 0 {
			return nil
		}
		if err := s.propose(ctx, ops); !errors.Is(err, kverr.CondFailed) {
			return err
		}
	}
}

// overtaken compares a record with those of others in the map that have slots of it: whoever has a
// slot later has the higher arc epoch. takenIn are the shards that are gone by the record, and
// itself says that the record is the one that is.
func overtaken(m *shardmap.Map, rec shardmap.Record) (takenIn []shardmap.ShardID, itself bool) {
	for _, other := range m.Records() {
		switch {
		case other.Shard == rec.Shard || !other.Arc.Overlaps(rec.Arc):
		case other.ArcEpoch > rec.ArcEpoch:
			return nil, true
		case other.ArcEpoch < rec.ArcEpoch && rec.Arc.Contains(other.Arc.From):
			takenIn = append(takenIn, other.Shard)
		}
	}
	return takenIn, false
}

// nextNumber counts a number up, and returns it. One that nobody got to know is left out.
func (s systemShard) nextNumber(ctx context.Context, key []byte) (uint64, error) {
	results, err := s.decide(ctx, []state.Op{{Kind: state.OpAdd, Key: key, Delta: 1}})
	if err != nil {
		return 0, err
	}
	return uint64(results[0].Detail.Number), nil
}

// number reads what nextNumber, or another sum, has come to; 0 before there was any.
func (s systemShard) number(ctx context.Context, key []byte) (int64, error) {
	v, err := s.get(ctx, key)
	if err != nil || !v.Found {
		return 0, err
	}
	return strconv.ParseInt(string(v.Data), 10, 64)
}

// has reads linearizably whether a key exists.
func (s systemShard) has(ctx context.Context, key []byte) (bool, error) {
	v, err := s.get(ctx, key)
	return v.Found, err
}

// get reads a key linearizably.
func (s systemShard) get(ctx context.Context, key []byte) (replica.Value, error) {
	type answer struct {
		values []replica.Value
		err    error
	}
	done := make(chan answer, 1)
	s.group.Get(&replica.Read{
		Keys: [][]byte{key}, Deadline: deadline(ctx),
		Done: func(values []replica.Value, _ uint64, err error) { done <- answer{values, err} },
	})
	a := <-done // the deadline bounds it
	if a.err != nil {
		return replica.Value{}, a.err
	}
	return a.values[0], nil
}

func deadline(ctx context.Context) time.Time {
	bound := time.Now().Add(systemTimeout)
	if at, ok := ctx.Deadline(); ok && at.Before(bound) {
		return at
	}
	return bound
}

// firstEntriesRetry is how soon a leader of the system shard tries again to write the
// first entries. It matters only until there is a map.
const firstEntriesRetry = 20 * time.Millisecond

// writeFirstEntries writes the first entries of the system shard if this node leads it
// and the cluster is not formed yet. It returns when there is a map: then some node has
// written them. Every node runs it, so a leader that dies half way does no harm.
func (n *Node) writeFirstEntries(ctx context.Context) {
	for n.maps.Map() == nil {
		changed, mapChanged := n.changed.next(), n.maps.changed.next()
		var again <-chan time.Time
		if n.clusterID() != "" && n.dir.Plan() != nil {
			if err := n.writeFirstEntriesOnce(ctx); err != nil {
				n.log.Warn("could not write the first entries of the cluster; trying again", "error", err)
			}
			again = time.After(firstEntriesRetry)
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-mapChanged:
		case <-again:
		}
	}
}

func (n *Node) writeFirstEntriesOnce(ctx context.Context) error {
	system, ok := n.systemShard()
	if !ok || !system.group.Status().Ready {
		return nil
	}
	// Linearizable: a former leader's entries may be committed and not yet seen.
	formed, err := system.has(ctx, registry.ClusterKey())
	if err != nil || formed {
		return err
	}
	entries, err := registry.FirstEntries(n.dir.Plan())
	if err != nil {
		return err
	}
	if err := system.write(ctx, entries); err != nil {
		return err
	}
	n.log.Info("cluster formed", "cluster", n.clusterID(), "shards", n.dir.Plan().GetShards())
	return nil
}

// formedShards is how many shards for keys the cluster was formed with.
func (s systemShard) formedShards(ctx context.Context) (int, error) {
	cluster, err := s.get(ctx, registry.ClusterKey())
	if err != nil {
		return 0, err
	}
	return registry.FormedShards(cluster.Data)
}
