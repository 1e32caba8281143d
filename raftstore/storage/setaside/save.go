package setaside

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"
	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/internal/durable"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storage/statedb"
	"github.com/ringfort/ringfort/shardmap"
)

// Log is the readable side of a Raft log.
type Log interface {
	FirstIndex() (uint64, error)
	LastIndex() (uint64, error)
	GetLog(index uint64, entry *raft.Log) error
}

// Source is the store from which a replica is saved.
type Source struct {
	Self shardmap.NodeID
	// State must have been flushed since the replica stopped.
	State *pebble.DB
	// Log returns the log of a local replica, or nil if it has none.
	Log func(shardmap.ShardID, shardmap.ReplicaID) Log
	// ApplyConfiguration applies one of Raft's configuration entries.
	ApplyConfiguration func(*state.Machine, state.Writer, *raft.Log) error
}

// Save adds a stopped replica to the archive, and returns when the copy is durable. The caller sets
// the fields of r up to Reason. Saving a replica again does nothing.
//
// Damage to the replica is no error: the copy keeps what there is, and gets a warning.
func (a *Archive) Save(ctx context.Context, from Source, r Replica) error {
	a.mu.Lock()
	inUse := a.inUse[r.ID]
	a.mu.Unlock()
	if inUse || a.has(r.Shard, r.ID) {
		return nil
	}
	if err := a.write(ctx, from, &r); err != nil {
		return errors.Join(err, a.remove(r.ID))
	}
	a.o.Logger.Warn("set aside a replica that may hold lost writes: see kvctl shard set-aside list",
		"shard", r.Shard, "replica", r.ID, "reason", r.Reason, "warnings", r.Warnings)
	a.mu.Lock()
	defer a.mu.Unlock()
	a.replicas[r.ID] = r
	return nil
}

func (a *Archive) write(ctx context.Context, from Source, r *Replica) error {
	slots, err := a.plan(from, *r)
	if err != nil {
		return err
	}
	if err := a.remove(r.ID); err != nil {
		return err
	}
	if err := durable.MakeDir(a.o.FS, a.path(r.ID, ""), 0o700); err != nil {
		return err
	}
	start, end := state.Span(slots)
	err = from.State.Checkpoint(a.path(r.ID, stateDir), pebble.WithRestrictToSpans([]pebble.CheckpointSpan{{Start: start, End: end}}))
	if err != nil {
		return err
	}
	if err := a.replay(ctx, from, r); err != nil {
		return err
	}
	text, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return durable.ReplaceFile(a.o.FS, a.path(r.ID, ""), descriptionFile, text, func() {})
}

// plan returns the slots that a replay may need, which include those of merges in the log. It fails
// early if the log does not fit on the disk.
func (a *Archive) plan(from Source, r Replica) (shardmap.Arc, error) {
	slots, bytes := r.Slots, 0
	applied, _, err := state.LoadPosition(statedb.Read(from.State), slots.From)
	if err == nil {
		err = eachEntry(from.Log(r.Shard, r.ID), applied.Index, func(entry *raft.Log) (bool, error) {
			if merge, is := mergeIn(entry); is && merge.Step == state.MergeCommit {
				slots.To = max(slots.To, merge.Right.Arc.To)
			}
			bytes += len(entry.Data)
			return true, a.needRoom(bytes)
		})
	}
	if isDamage(err) {
		return slots, nil // the replay reports it
	}
	return slots, err
}

// needRoom fails unless the disk can take so many bytes. Less than one flush is always attempted,
// because discarding the replica afterwards may be the way out of a full disk.
func (a *Archive) needRoom(bytes int) error {
	if bytes < flushBytes || a.o.Room(uint64(bytes)) {
		return nil
	}
	return kverr.New(kverr.NoSpace, "%s has no room for the writes in the replica's log: free some space, and the node will retry", a.o.StoreDir)
}

// isDamage reports whether an error comes from the stored data, so that a retry would meet it again.
func isDamage(err error) bool {
	ours, is := errors.AsType[*kverr.Error](err)
	return pebble.IsCorruptionError(err) || is && ours.Kind == kverr.Internal
}

// eachEntry visits the commands and configurations after an index, until visit returns false.
func eachEntry(log Log, after uint64, visit func(*raft.Log) (more bool, err error)) error {
	if log == nil {
		return nil
	}
	first, firstErr := log.FirstIndex()
	last, lastErr := log.LastIndex()
	if err := errors.Join(firstErr, lastErr); err != nil {
		return err
	}
	if first > after {
		return kverr.New(kverr.Internal, "the state ends at index %d, but the log begins at %d", after, first)
	}
	for index := after + 1; index <= last; index++ {
		var entry raft.Log
		if err := log.GetLog(index, &entry); err != nil {
			return fmt.Errorf("read log entry %d: %w", index, err)
		}
		if entry.Type != raft.LogCommand && entry.Type != raft.LogConfiguration {
			continue
		}
		if more, err := visit(&entry); err != nil || !more {
			return err
		}
	}
	return nil
}

func mergeIn(entry *raft.Log) (state.Merge, bool) {
	if entry.Type != raft.LogCommand || !state.IsMerge(entry.Data) {
		return state.Merge{}, false
	}
	merge, err := state.DecodeMerge(entry.Data)
	return merge, err == nil
}
