package raftstore

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/shardmap"
)

// restartEvery bounds how often one replica is restarted in place: restarts that do not
// help must not keep it away from its shard.
const restartEvery = time.Minute

// errRestartedLately marks a restart that was refused because the last one is not
// a minute ago.
var errRestartedLately = errors.New("the replica was restarted in place less than a minute ago")

// restartHistory is the restarts in place of each shard's replica on this node.
type restartHistory struct {
	mu struct {
		sync.Mutex
		shards map[shardmap.ShardID]restarts
	}
}

type restarts struct {
	count uint64
	last  string        // why
	at    time.Duration // on the monotonic clock
}

// begin notes a restart, or refuses it.
func (h *restartHistory) begin(shard shardmap.ShardID, why string, now time.Duration) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.mu.shards == nil {
		h.mu.shards = make(map[shardmap.ShardID]restarts)
	}
	r := h.mu.shards[shard]
	if r.count > 0 && now-r.at < restartEvery {
		return kverr.New(kverr.Unavailable, "shard %d: not restarted in place (%s): %w", shard, why, errRestartedLately)
	}
	h.mu.shards[shard] = restarts{count: r.count + 1, last: why, at: now}
	return nil
}

func (h *restartHistory) of(shard shardmap.ShardID) (count uint64, last string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	r := h.mu.shards[shard]
	return r.count, r.last
}

// Restart replaces a group by a new one on the same replica, as if its node had
// been restarted: a supervised way out of states that raft cannot leave. While it
// runs the store does not have the shard; what waited is answered as unknown if it
// was proposed and as not applied if not. It does nothing when g is not the
// replica that runs, and is refused within a minute of the last one.
func (s *Store) Restart(g *group.Group, why string) error {
	return s.restartAfter(g, why, func() error { return nil })
}

// lifecycleTurn waits for the turn to create, stop or remove replicas, which may take long: who has it
// may wait for the disk. The databases stay open until release is called.
func (s *Store) lifecycleTurn(ctx context.Context) (release func(), err error) {
	select {
	case s.lifecycle <- struct{}{}:
		return func() { <-s.lifecycle }, nil
	case <-s.engine.Stopping():
		return nil, kverr.New(kverr.Closed, "raftstore: the store is stopped")
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// restartAfter is restart with something to be done while the replica does not run.
func (s *Store) restartAfter(g *group.Group, why string, meanwhile func() error) error {
	release, err := s.lifecycleTurn(context.Background())
	if err != nil { // the store is stopping
		return nil
	}
	defer release()
	if now, here := s.Group(g.Shard()); !here || now != g {
		return nil // stopped, removed or restarted meanwhile
	}
	if err := s.restarted.begin(g.Shard(), why, s.opts.Clock.Mono()); err != nil {
		return err
	}
	if !s.unregister(g) {
		return nil // the store is being stopped
	}
	s.counters.groupRestarts.Add(1)
	s.opts.Logger.Warn("restarting a group in place", "shard", g.Shard(), "reason", why)
	if err := s.stopUnregistered(g); err != nil {
		return err
	}
	if err := meanwhile(); err != nil {
		s.engine.Fatal(err)
		return err
	}
	if s.engine.IsStopping() {
		return nil
	}
	return s.reopen(g)
}

// Restarts reports whether a replica of the shard is here that does not run at the moment, and
// will.
func (s *Store) Restarts(shard shardmap.ShardID) bool {
	if _, runs := s.Group(shard); runs {
		return false
	}
	info := s.engine.Log().Info(uint64(shard))
	return info.Replica != 0 && !s.RetiredOrQuarantined(shard, shardmap.ReplicaID(info.Replica))
}

// reopen starts a stopped replica again. It passes the same checks as at boot.
func (s *Store) reopen(g *group.Group) error {
	rec := g.Record() // only now: it may have changed until the group had stopped
	_, damage, err := s.engine.RecoverReplica(rec)
	if damage != nil && !s.engine.MergedAway(rec) {
		defer func() { s.keeper.WarnUnpruned(s.pruneHistory()) }()
		return s.quarantineReplica(Quarantined{Shard: g.Shard(), Replica: g.Replica(), Reason: damage.Error()})
	}
	var fresh *group.Group
	if damage == nil && err == nil {
		fresh, err = s.open(rec, g.Replica())
	}
	if damage != nil || err != nil && s.engine.MergedAway(rec) {
		return nil // endTakenIn does the rest
	}
	if err != nil {
		// The replica would be missing until the process restarts, so it restarts now.
		err = fmt.Errorf("raftstore: restart shard %d: %w", g.Shard(), err)
		s.engine.Fatal(err)
		return err
	}
	if err := s.register(fresh); err != nil {
		return errors.Join(err, fresh.Stop())
	}
	s.reportStarted(fresh)
	return nil
}

// stopUnregistered stops a group that is no longer in the table, and does the
// sweeper's work for it: raft may be waiting for a slow disk meanwhile.
func (s *Store) stopUnregistered(g *group.Group) error {
	stopped := make(chan error, 1)
	why := &kverr.Error{Kind: kverr.Unavailable, Shard: uint64(g.Shard()),
		Message: fmt.Sprintf("shard %d: its replica on this node is being restarted or removed", g.Shard())}
	s.restarts.Go(func() { stopped <- g.StopWith(why) })
	tick := time.NewTicker(SweepEvery)
	defer tick.Stop()
	for {
		select {
		case err := <-stopped:
			if err != nil {
				return fmt.Errorf("raftstore: stop shard %d: %w", g.Shard(), err)
			}
			return nil
		case now := <-tick.C:
			g.Writes().Proposals().Expire(now)
		case <-s.engine.Died(): // raft waits for a log write that is never answered; Stop ends that
			return errors.Join(errFailed, kverr.New(kverr.Unavailable, "raftstore: stop shard %d", g.Shard()))
		}
	}
}

// errFailed marks work that a failed store left undone.
var errFailed = errors.New("the store failed")
