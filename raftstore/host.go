package raftstore

import (
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/group/applied"
	"github.com/ringfort/ringfort/raftstore/history/changes"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// host is the store as its replicas see it. It keeps the methods that only they may call out of the
// store's API. Those for splits and merges are in split.go and merge.go.
type host struct{ *Store }

// Go implements group.Host.
func (s host) Go(f func()) { s.restarts.Go(f) }

// Verify implements group.Host.
func (s host) Verify(g *group.Group, index uint64, ids []state.VerifyID) {
	s.verifier.Take(g.Applied(), index, ids)
}

// RetainedLogBytes implements group.Host.
func (s host) RetainedLogBytes() int64 { return s.flusher.Retained(len(s.Groups())) }

// open starts a replica that has passed the boot checks. The caller has the turn of lifecycle.
func (s *Store) open(rec shardmap.Record, replica shardmap.ReplicaID) (*group.Group, error) {
	return s.openWith(rec, replica, nil, nil)
}

// openWith is open for a replica whose recent changes or shard time are known.
func (s *Store) openWith(rec shardmap.Record, replica shardmap.ReplicaID, known *changes.Buffer, reached *applied.TimeFloor) (*group.Group, error) {
	o := group.Options{Record: rec, Replica: replica, Snapshots: s.snapshotStore, Changes: known, Reached: reached}
	o.Restarts, o.LastRestart = s.restarted.of(rec.Shard)
	for _, b := range s.splitOffs {
		if b.of == rec.Shard {
			o.LastSplit = max(o.LastSplit, b.index)
		}
	}
	return group.Open(s.env, o)
}
