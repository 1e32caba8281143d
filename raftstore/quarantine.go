package raftstore

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/group/applied"
	"github.com/ringfort/ringfort/raftstore/storage/logstore"
	"github.com/ringfort/ringfort/raftstore/storage/setaside"
	"github.com/ringfort/ringfort/shardmap"
)

// Quarantined is a replica whose data or log cannot be trusted. It runs never
// again under its id: it serves nobody and does not vote. What it has on disk is
// left as it is, for a human to look at, until the replica is retired.
type Quarantined struct {
	Shard   shardmap.ShardID
	Replica shardmap.ReplicaID
	Reason  string
}

// quarantine is the set of such replicas on this node.
type quarantine struct {
	archive *setaside.Archive // of those that were set aside

	mu struct {
		sync.Mutex
		members map[shardmap.ShardID]Quarantined
	}
}

func (q *quarantine) add(m Quarantined) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.mu.members == nil {
		q.mu.members = make(map[shardmap.ShardID]Quarantined)
	}
	q.mu.members[m.Shard] = m
}

func (q *quarantine) remove(shard shardmap.ShardID, replica shardmap.ReplicaID) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.mu.members[shard].Replica == replica {
		delete(q.mu.members, shard)
	}
}

func (q *quarantine) get(shard shardmap.ShardID) (Quarantined, bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	m, ok := q.mu.members[shard]
	return m, ok
}

// Quarantined lists the node's quarantined replicas by shard.
func (s *Store) Quarantined() []Quarantined {
	s.quarantined.mu.Lock()
	defer s.quarantined.mu.Unlock()
	return slices.SortedFunc(maps.Values(s.quarantined.mu.members), func(a, b Quarantined) int { return int(a.Shard) - int(b.Shard) })
}

// quarantineReplica writes down, durably and first of all, that a replica must not run.
func (s *Store) quarantineReplica(m Quarantined) error {
	s.opts.Logger.Error("a replica is quarantined and will not serve or vote; its shard stays available "+
		"while the healthy replicas form a quorum", "shard", m.Shard, "replica", m.Replica, "reason", m.Reason)
	if err := s.engine.Log().Quarantine(uint64(m.Shard), uint64(m.Replica), m.Reason); err != nil {
		return fmt.Errorf("raftstore: shard %d: record the quarantine: %w", m.Shard, err)
	}
	s.quarantined.add(m)
	s.sources.DropUntrustedViews()
	s.opts.Hooks.Failpoints.Hit(failpoint.QuarantineNoted)
	return nil
}

// Quarantine takes a running replica out of service for good. Until the
// mark is synced it goes on; after that it is stopped, and no restart brings it
// back.
func (s *Store) Quarantine(g *group.Group, reason error) {
	release, err := s.lifecycleTurn(context.Background())
	if err != nil { // the store is stopping
		return
	}
	defer release()
	if !s.unregister(g) {
		return // stopped, restarted or quarantined meanwhile
	}
	ctx, cancel := context.WithTimeout(context.Background(), applied.FlushTimeout)
	defer cancel()
	if err := s.keepSplitOffs(ctx, g.Shard()); err != nil { // others have them too
		s.opts.Logger.Warn("could not persist the shards split from a quarantined replica; this node may lose its replicas of them in a crash", "shard", g.Shard(), "err", err)
	}
	if err := s.quarantineReplica(Quarantined{Shard: g.Shard(), Replica: g.Replica(), Reason: reason.Error()}); err != nil {
		s.engine.Fatal(err)
	}
	if err := s.stopUnregistered(g); err != nil {
		s.opts.Logger.Warn("could not stop a quarantined replica", "shard", g.Shard(), "err", err)
	}
	s.views.EndDamaged(g.Applied())
	s.keeper.WarnUnpruned(s.pruneHistory())
}

// RetiredOrQuarantined reports whether a replica must not run here, now or ever: it is
// retired or quarantined, and Create refuses it.
func (s *Store) RetiredOrQuarantined(shard shardmap.ShardID, replica shardmap.ReplicaID) bool {
	return s.refuseRetiredOrQuarantined(shard, replica) != nil
}

// refuseRetiredOrQuarantined is the answer to a Create of a replica that must not run
// again.
func (s *Store) refuseRetiredOrQuarantined(shard shardmap.ShardID, replica shardmap.ReplicaID) error {
	if s.engine.Log().IsRetired(logstore.Member{Group: uint64(shard), Replica: uint64(replica)}) {
		return kverr.New(kverr.Conflict, "raftstore: shard %d: replica %d is permanently retired", shard, replica)
	}
	if m, ok := s.quarantined.get(shard); ok && m.Replica == replica {
		return kverr.New(kverr.Conflict, "raftstore: shard %d: replica %d is quarantined (%s): replace it with a new replica",
			shard, replica, m.Reason)
	}
	return nil
}

// Diverged reports whether the replica stopped because its log conflicts with its leader's. It may
// hold the only copy of acknowledged writes, so only an operator may delete it.
func (q Quarantined) Diverged() bool { return strings.HasPrefix(q.Reason, group.DivergedPrefix) }

// HasStoppedReplicas reports whether any replica is quarantined or set aside. A purge does not reach those.
func (s *Store) HasStoppedReplicas() bool { return len(s.Quarantined())+len(s.Archive().List()) > 0 }
