package raftstore

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/diskspace"
	"github.com/ringfort/ringfort/raftstore/snapshot"
	"github.com/ringfort/ringfort/shardmap"
)

// MaxSnapshots is how many new snapshots a node sends at a time, and how many it receives. It allows
// for two moves of data shards, beside which the system shard must not wait.
const MaxSnapshots = 3

const (
	// sourceLag is how long a replica may take to apply what its leader wants in a new view.
	sourceLag = 3 * time.Second
	// expireSnapshotsEvery is how late an abandoned view or staging may be noticed.
	expireSnapshotsEvery = time.Second
)

// snapshotHost keeps the views and stagings of transfers between their attempts (ADR 0035). It
// implements transport.SnapshotHost.
type snapshotHost Store

// OpenView opens a view of a running replica, or finds the one that the request names.
func (h *snapshotHost) OpenView(ctx context.Context, r *peerv1.ViewRequest) (view snapshot.View, err error) {
	s := (*Store)(h)
	g, runs := s.Group(shardmap.ShardID(r.GetGroup()))
	if !runs {
		return nil, kverr.New(kverr.Unavailable, "shard %d: no replica is running on this node", r.GetGroup())
	}
	route := snapshot.Route{Group: r.GetGroup(), From: g.replica, To: raft.ServerID(r.GetReceiver())}
	if r.GetView() != "" {
		view, err = s.sending.Find(route, r.GetView())
	} else if err = g.awaitCurrent(ctx, r.GetMinIndex()); err == nil {
		view, err = s.sending.Open(route, func() (*snapshot.ShardSnapshot, error) {
			return s.source.Open(route.Group, g.Record().Arc.From)
		})
	}
	if err != nil || !g.votes(route.To) {
		return view, err
	}
	return hurriedView{view, s.throttle.Hurry()}, nil
}

// hurriedView is a view for a voter, which a majority may need.
type hurriedView struct {
	snapshot.View
	done func()
}

// Release implements snapshot.View.
func (v hurriedView) Release(keep bool) {
	v.View.Release(keep)
	v.done()
}

// awaitCurrent waits briefly until the replica has data and has applied an index.
func (g *Group) awaitCurrent(ctx context.Context, index uint64) error {
	ctx, cancel := context.WithTimeout(ctx, sourceLag)
	defer cancel()
	for g.applied.Load().index < max(index, initialIndex) {
		select {
		case <-ctx.Done():
			return kverr.New(kverr.Unavailable, "shard %d: the replica on this node has not applied entry %d within %s", g.shard, index, sourceLag)
		case <-time.After(changePoll):
		}
	}
	return nil
}

// Staged implements transport.SnapshotHost.
func (h *snapshotHost) Staged(group uint64, replica shardmap.ReplicaID) *peerv1.StagedResponse {
	p := h.staging.Progress(group, replica)
	if p.View == "" {
		return &peerv1.StagedResponse{}
	}
	return &peerv1.StagedResponse{View: p.View, Source: string(p.Source), Bytes: p.Bytes}
}

// SnapshotViews is how many views the node keeps for transfers, whether they run or not.
func (s *Store) SnapshotViews() int { return s.sending.Len() }

// StagedBytes is how much the node has received of snapshots that are not installed yet.
func (s *Store) StagedBytes() uint64 { return s.staging.Stats().Bytes }

// expire gives up the views and stagings that are of no use or in the way (SN8, SN9).
func (h *snapshotHost) expire(now time.Time) {
	h.staging.Sweep(now, h.wantsStaging)
	h.dropUntrustedViews()
	h.freeSpace(now)
}

func (h *snapshotHost) wantsStaging(d snapshot.Descriptor) bool {
	s, shard := (*Store)(h), shardmap.ShardID(d.Group)
	if g, runs := s.Group(shard); runs && g.applied.Load().index >= d.Index {
		return false
	}
	return s.space.Level() == diskspace.OK && !s.RetiredOrQuarantined(shard, d.Replica)
}

func (h *snapshotHost) dropUntrustedViews() {
	h.sending.Sweep(time.Now(), func(route snapshot.Route, _ bool) error {
		return (*Store)(h).refuseRetiredOrQuarantined(shardmap.ShardID(route.Group), route.From)
	})
}

func (h *snapshotHost) freeSpace(now time.Time) {
	disk := h.space.Status()
	if disk.Level == diskspace.OK || h.sending.Len() == 0 {
		return
	}
	pinned := h.state.Metrics().Table.ZombieSize
	h.sending.Sweep(now, func(route snapshot.Route, inUse bool) error {
		if !viewYields(disk, pinned, inUse) {
			return nil
		}
		h.opts.Logger.Warn("giving up a snapshot to free the disk space that it pins; its transfer will start again",
			"shard", route.Group, "follower", route.To, "pinned_bytes", pinned)
		return kverr.New(kverr.Unavailable, "shard %d: the node that sends the snapshot is short of disk space", route.Group)
	})
}

// viewYields reports whether a view must make room, when replaced tables of so many bytes are
// pinned. One in use yields only if they are why the disk is critical: it may be moving data off it.
func viewYields(disk diskspace.Status, pinned uint64, inUse bool) bool {
	if inUse {
		return disk.Free < disk.CriticalAt && disk.Free+pinned >= disk.CriticalAt
	}
	return disk.Level > diskspace.OK && pinned > 0
}
