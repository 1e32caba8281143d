package raftstore

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/logstore"
	"github.com/ringfort/ringfort/raftstore/setaside"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/statedb"
	"github.com/ringfort/ringfort/shardmap"
)

// Archive returns the replicas that this node has set aside.
func (s *Store) Archive() *setaside.Archive { return s.quarantined.archive }

func (s *Store) openArchive() (err error) {
	s.quarantined.archive, err = setaside.Open(setaside.Options{
		FS: s.space.FS(), StoreDir: s.opts.Dir, Logger: s.opts.Logger, Room: s.space.Room, Fatal: s.fatal,
	})
	return err
}

// SetAside retires a replica after saving it in the archive (RC7). The slots of rec matter only if
// the replica's own record is unreadable. A replica of the system shard has no keys, and is not saved.
//
// The replica is quarantined first, so that it cannot accept writes that the copy lacks. It stays so
// after an error or a crash, until the call is repeated.
func (s *Store) SetAside(ctx context.Context, rec shardmap.Record, replica shardmap.ReplicaID, reason string) error {
	if g, runs := s.Group(rec.Shard); runs && g.replica == replica {
		if err := s.endTakenIn(ctx, g.Lineage().Merge); err != nil {
			return err
		}
		s.Quarantine(g, kverr.New(kverr.Conflict, "%s; it is set aside as soon as the disk has room", reason))
	}
	unreadable, err := s.saveReplica(ctx, setaside.Replica{
		ID: replica, Shard: rec.Shard, Slots: rec.Arc, Reason: reason, Time: time.UnixMicro(int64(s.opts.Clock.WallMicros())).UTC(),
	})
	if err != nil {
		return fmt.Errorf("raftstore: shard %d: set aside replica %d: %w", rec.Shard, replica, err)
	}
	if unreadable {
		return s.RetireMember(ctx, rec, replica)
	}
	return s.Retire(ctx, rec.Shard, replica)
}

// saveReplica saves a stopped replica if it has keys, and reports whether its record is unreadable.
func (s *Store) saveReplica(ctx context.Context, r setaside.Replica) (unreadable bool, err error) {
	release, err := s.lifecycleTurn(ctx)
	if err != nil {
		return false, err
	}
	defer release()
	if g, runs := s.Group(r.Shard); runs && g.replica == r.ID {
		return false, kverr.New(kverr.Unavailable, "the replica has just started, so the node will retry")
	}
	stored, err := s.storedRecords()
	if err != nil {
		return false, err
	}
	at := slices.IndexFunc(stored.records, func(rec shardmap.Record) bool { return rec.Shard == r.Shard && s.residentOf(rec) == r.ID })
	unreadable = at < 0 && stored.damage != nil && s.holds(r.Shard, r.ID)
	hasData := unreadable
	if at >= 0 {
		r.Slots = stored.records[at].Arc
		applied, _, err := state.LoadPosition(statedb.Read(s.state), r.Slots.From)
		hasData = err != nil || applied.Index != blankIndex
	}
	retired := s.log.IsRetired(logstore.Member{Group: uint64(r.Shard), Replica: uint64(r.ID)})
	if !hasData || retired || r.Shard == shardmap.SystemShard {
		return unreadable, nil
	}
	if err := s.flushWithin(ctx); err != nil {
		return unreadable, err
	}
	ctx, cancel := s.untilStop(ctx)
	defer cancel()
	source := setaside.Source{Self: s.opts.Self, State: s.state.DB, Log: s.logOf, ApplyConfiguration: applyConfiguration}
	return unreadable, s.Archive().Save(ctx, source, r)
}

func (s *Store) logOf(shard shardmap.ShardID, replica shardmap.ReplicaID) setaside.Log {
	if info := s.log.Info(uint64(shard)); !info.Exists || info.Replica != uint64(replica) {
		return nil
	}
	return s.log.Group(uint64(shard))
}

// untilStop returns a context that also ends when the store begins to stop.
func (s *Store) untilStop(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() {
		select {
		case <-s.stopping:
			cancel()
		case <-ctx.Done():
		}
	})
	return ctx, func() {
		cancel()
		watcher.Wait()
	}
}
