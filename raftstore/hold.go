package raftstore

import (
	"context"
	"sync"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/replica"
	"github.com/ringfort/ringfort/raftstore/snapshot"
)

// hold is a pause of a shard's writes at its leader, and the shard as it is then. Several of them make
// a cut, see ADR 0010.
type hold struct {
	group   *Group
	limit   time.Duration
	begun   chan error    // capacity 1: the writes rest, or why not
	done    chan struct{} // closed by release
	release func()        // lets the writes go on

	// Set before begun says nil.
	leads *leadership
	view  *snapshot.ShardSnapshot
	// now is the shard time of the view. The keys that transactions had locked then expire late.
	now    uint64
	locked map[string]bool
}

// hold has the shard's writes rest, for at most limit, and takes a view behind the last one.
func (g *Group) hold(ctx context.Context, limit time.Duration) (*hold, error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	h := &hold{group: g, limit: limit, begun: make(chan error, 1), done: make(chan struct{})}
	h.release = sync.OnceFunc(func() { close(h.done) })
	select {
	case g.holds <- h:
		if err := <-h.begun; err != nil { // limit bounds it
			return nil, err
		}
		return h, nil
	case <-g.closing:
		return nil, g.notServing()
	case <-ctx.Done():
		return nil, kverr.New(kverr.Unavailable, "shard %d: could not pause writes within %s", g.shard, limit)
	}
}

// rest proposes nothing until h is released or late, or the leadership ends. The proposer calls it.
func (g *Group) rest(t *leadership, h *hold) {
	late := time.NewTimer(h.limit)
	defer late.Stop()
	for {
		if entries, _ := g.proposals.inFlight(t.term); entries == 0 {
			break
		}
		select {
		case <-g.proposals.left:
		case <-late.C:
			h.begun <- kverr.New(kverr.Unavailable, "shard %d: in-flight writes did not finish within %s", g.shard, h.limit)
			return
		case <-t.done:
			h.begun <- g.notServing()
			return
		}
	}
	epoch := g.Record().ArcEpoch
	if g.locks.Resolving() { // TX6
		h.begun <- kverr.New(kverr.Unavailable, "shard %d: a committed transaction is not yet applied in all its shards", g.shard)
		return
	}
	excisions := g.excisions.Load()
	view, err := g.store.source.Open(uint64(g.shard), g.Record().Arc.From)
	if err == nil && (excisions%2 == 1 || g.excisions.Load() != excisions) {
		_ = view.Close() // never fails: it only counts references
		err = kverr.New(kverr.Unavailable, "shard %d: the replica on this node is being replaced", g.shard)
	}
	if err == nil && view.Record().ArcEpoch != epoch { // a merge may have brought in a committed record
		_ = view.Close()
		err = kverr.New(kverr.Unavailable, "shard %d: it was split or merged while its writes were being paused", g.shard)
	}
	h.leads, h.view = t, view
	h.now, h.locked = g.shardNow(), g.locks.LockedKeys()
	h.begun <- err
	if err != nil {
		return
	}
	select {
	case <-h.done:
	case <-late.C:
	case <-t.done:
	}
}

// drop ends the hold and gives its view up. Nobody reads it any more.
func (h *hold) drop() {
	h.release()
	_ = h.view.Close() // never fails: it only counts references
}

// confirm lets the writes go on, and says whether the view had everything that was acknowledged
// before the call: by this leader, which had committed nothing since, no split either, and by any
// other, since a majority had not elected one.
func (h *hold) confirm(ctx context.Context) error {
	g := h.group
	committed := g.raft.CommitIndex()
	h.release()
	if committed != h.view.Applied().Index {
		return kverr.New(kverr.Unavailable, "shard %d: the shard was written to or split before all shards had paused writes", g.shard)
	}
	if _, err := g.await(ctx, replica.ReadSpec{Level: replica.Linearizable}); err != nil {
		return err
	}
	if g.leadership.Load() != h.leads {
		return g.notServing()
	}
	return nil
}
