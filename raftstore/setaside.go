package raftstore

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storage"
	"github.com/ringfort/ringfort/raftstore/storage/logstore"
	"github.com/ringfort/ringfort/raftstore/storage/setaside"
	"github.com/ringfort/ringfort/raftstore/storage/statedb"
	"github.com/ringfort/ringfort/shardmap"
)

// Archive returns the replicas that this node has set aside.
func (s *Store) Archive() *setaside.Archive { return s.quarantined.archive }

func (s *Store) openArchive() (err error) {
	s.quarantined.archive, err = setaside.Open(setaside.Options{
		FS: s.engine.Space().FS(), StoreDir: s.opts.Dir, Logger: s.opts.Logger, Room: s.engine.Space().Room, Fatal: s.engine.Fatal,
	})
	return err
}

// SetAside retires a replica after saving it in the archive (RC7). The slots of rec matter only if
// the replica's own record is unreadable. A replica of the system shard has no keys, and is not saved.
//
// The replica is quarantined first, so that it cannot accept writes that the copy lacks. It stays so
// after an error or a crash, until the call is repeated.
func (s *Store) SetAside(ctx context.Context, rec shardmap.Record, replica shardmap.ReplicaID, reason string) error {
	if g, runs := s.Group(rec.Shard); runs && g.Replica() == replica {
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
	if g, runs := s.Group(r.Shard); runs && g.Replica() == r.ID {
		return false, kverr.New(kverr.Unavailable, "the replica has just started, so the node will retry")
	}
	stored, err := s.engine.ReadDescriptors()
	if err != nil {
		return false, err
	}
	at := slices.IndexFunc(stored.Records, func(rec shardmap.Record) bool { return rec.Shard == r.Shard && s.engine.ResidentOf(rec) == r.ID })
	unreadable = at < 0 && stored.Damage != nil && s.holds(r.Shard, r.ID)
	hasData := unreadable
	if at >= 0 {
		r.Slots = stored.Records[at].Arc
		applied, _, err := state.LoadPosition(statedb.Read(s.engine.State()), r.Slots.From)
		hasData = err != nil || applied.Index != storage.BlankIndex
	}
	retired := s.engine.Log().IsRetired(logstore.Member{Group: uint64(r.Shard), Replica: uint64(r.ID)})
	if !hasData || retired || r.Shard == shardmap.SystemShard {
		return unreadable, nil
	}
	if err := s.engine.FlushWithin(ctx); err != nil {
		return unreadable, err
	}
	ctx, cancel := s.engine.UntilStop(ctx)
	defer cancel()
	source := setaside.Source{Self: s.opts.Self, State: s.engine.State().DB, Log: s.logOf, ApplyConfiguration: group.ApplyConfiguration}
	return unreadable, s.Archive().Save(ctx, source, r)
}

func (s *Store) logOf(shard shardmap.ShardID, replica shardmap.ReplicaID) setaside.Log {
	if info := s.engine.Log().Info(uint64(shard)); !info.Exists || info.Replica != uint64(replica) {
		return nil
	}
	return s.engine.Log().Group(uint64(shard))
}
