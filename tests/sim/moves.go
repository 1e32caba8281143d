package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// factor is how many replicas a shard has.
	factor = 3
	// movePause is about the time between two moves of replicas.
	movePause = 500 * time.Millisecond
	// moveTimeout is when a move is given up, to be finished when the faults are over.
	moveTimeout = 5 * time.Second
)

// mover moves replicas from node to node, whatever else happens, where there are more
// nodes than replicas.
type mover struct {
	s    *scenario
	rng  *rand.Rand
	open map[shardmap.ShardID]route // moves that were cut short
	done int
}

type route struct{ from, to shardmap.NodeID }

func (m *mover) run(quit <-chan struct{}) {
	for {
		select {
		case <-quit:
			return
		case <-time.After(between(m.rng, movePause/2, 2*movePause)):
		}
		records := m.s.newestMap().Records()
		if len(records) == 0 { // no node runs
			continue
		}
		rec := records[m.rng.IntN(len(records))]
		r, unfinished := m.open[rec.Shard]
		if !unfinished {
			r = m.draw(rec)
		}
		if err := m.move(rec.Shard, r); err != nil && !m.nothingLeft(rec.Shard, err) {
			m.open[rec.Shard] = r
			m.s.logger.Info("a move was cut short", "shard", rec.Shard, "err", err)
		} else {
			delete(m.open, rec.Shard)
		}
	}
}

// draw is some replica of the shard, and a node that has none.
func (m *mover) draw(rec shardmap.Record) (r route) {
	for _, i := range m.rng.Perm(len(m.s.cluster.Servers)) {
		id := m.s.ids[i]
		if _, here := rec.On(id); here {
			r.from = id
		} else {
			r.to = id
		}
	}
	return r
}

// move asks whoever leads the system shard, and wants nothing to be left of the old replica.
func (m *mover) move(shard shardmap.ShardID, r route) error {
	ctx, cancel := context.WithTimeout(context.Background(), moveTimeout)
	defer cancel()
	err := error(kverr.New(kverr.NotLeader, "nobody leads the system shard"))
	for i, srv := range m.s.cluster.Servers {
		n := srv.Running()
		if n == nil {
			continue
		}
		if g, ok := n.Store().Group(shardmap.SystemShard); !ok || !g.Status().Ready {
			continue
		}
		conn := m.s.cluster.Conn(i)
		resp, callErr := adminv1.NewAdminClient(conn).MoveReplica(ctx,
			&adminv1.MoveReplicaRequest{Shard: uint64(shard), FromNode: string(r.from), ToNode: string(r.to)})
		err = errors.Join(wire.ErrorFromStatus(callErr, wire.MaybeSent), conn.Close())
		if err == nil && resp.GetLeft() != "" {
			err = errors.New(resp.GetLeft())
		}
		if err == nil {
			m.done++
			return nil
		}
	}
	return err
}

// nothingLeft reports whether a move was refused that had not begun, or that the cluster has
// finished by itself: the map it was drawn from was behind.
func (m *mover) nothingLeft(shard shardmap.ShardID, err error) bool {
	if kind := kverr.KindOf(err); kind != kverr.Conflict && kind != kverr.Invalid {
		return false
	}
	if _, there := m.s.newestMap().Shard(shard); !there {
		return true // it was merged into another
	}
	var newest shardmap.Record
	for _, srv := range m.s.cluster.Servers {
		if n := srv.Running(); n != nil {
			if g, ok := n.Store().Group(shard); ok && g.Record().MemberEpoch > newest.MemberEpoch {
				newest = g.Record()
			}
		}
	}
	return len(newest.Replicas) == factor && !slices.ContainsFunc(newest.Replicas,
		func(r shardmap.Replica) bool { return r.Role != shardmap.Voter })
}

// finish ends the moves that were cut short, once the faults are over.
func (m *mover) finish(ctx context.Context) error {
	for shard, r := range m.open {
		for {
			err := m.move(shard, r)
			if err == nil || m.nothingLeft(shard, err) {
				break
			}
			if ctx.Err() != nil {
				return fmt.Errorf("shard %d cannot be moved from %s to %s: %w", shard, r.from.Short(), r.to.Short(), err)
			}
			// A fixed pause could coincide with every pass of the controller, which skips a shard that is in use.
			time.Sleep(between(m.rng, 50*time.Millisecond, 150*time.Millisecond))
		}
	}
	return nil
}

// awaitPlaced waits until every shard has as many replicas as it should, all of them voters, and
// no node has one that its shard does not name.
func (s *scenario) awaitPlaced(ctx context.Context) error {
	for {
		wrong := s.misplaced(s.cluster.Servers)
		if wrong == nil {
			wrong = s.checkSlots() // what was removed last may still be there for a moment
		}
		if wrong == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return wrong
		case <-time.After(100 * time.Millisecond):
		}
	}
}

// misplaced returns an error unless every shard has exactly its voters running on the servers.
func (s *scenario) misplaced(servers []*nodetest.Server) error {
	for _, rec := range s.newestMap().Records() {
		var newest shardmap.Record
		running := map[shardmap.NodeID]shardmap.ReplicaID{}
		for _, srv := range servers {
			if g, ok := srv.Node().Store().Group(rec.Shard); ok {
				running[s.ids[srv.Index]] = g.Replica()
				if g.Record().MemberEpoch >= newest.MemberEpoch {
					newest = g.Record()
				}
			}
		}
		if len(newest.Replicas) != factor || len(running) != factor {
			return fmt.Errorf("shard %d has members %v, and %v run", rec.Shard, newest.Replicas, running)
		}
		for _, r := range newest.Replicas {
			if r.Role != shardmap.Voter || running[r.Node] != r.ID {
				return fmt.Errorf("shard %d: replica %d on %s is a %s, and %d runs there", rec.Shard, r.ID, r.Node.Short(), r.Role, running[r.Node])
			}
		}
	}
	return nil
}

// newestMap is the one of the highest epoch that a node has.
func (s *scenario) newestMap() (newest *shardmap.Map) {
	for _, srv := range s.cluster.Servers {
		if n := srv.Running(); n != nil && n.Map().Epoch() >= newest.Epoch() {
			newest = n.Map()
		}
	}
	return newest
}
