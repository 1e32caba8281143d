package sources

import (
	"context"
	"log/slog"
	"time"

	"github.com/hashicorp/raft"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/group/role"
	"github.com/ringfort/ringfort/raftstore/snapshot"
	"github.com/ringfort/ringfort/raftstore/storage"
	"github.com/ringfort/ringfort/raftstore/storage/diskspace"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// sourceLag is how long a replica may take to apply what its leader wants in a new view.
	sourceLag = 3 * time.Second
	// ExpireEvery is how late an abandoned view or staging may be noticed.
	ExpireEvery = time.Second
)

// Options configure a Host. All are required.
type Options struct {
	// Group finds a running replica.
	Group func(shardmap.ShardID) (*group.Group, bool)
	// MayRun returns an error for a replica that is retired or quarantined.
	MayRun func(shardmap.ShardID, shardmap.ReplicaID) error
	Logger *slog.Logger

	// The rest is only for the pace of repairs.
	Self    shardmap.NodeID
	Network *transport.Network
	Groups  func() []*group.Group
	// ReplicationFactor returns how many copies each shard should have.
	ReplicationFactor func() int
	// Strained reports whether the node's databases are behind.
	Strained func() bool
}

// Host keeps the views and stagings of transfers between their attempts. It implements
// transport.SnapshotHost.
type Host struct {
	engine *storage.Engine
	opts   Options
}

// New returns the host of a node.
func New(engine *storage.Engine, o Options) *Host { return &Host{engine: engine, opts: o} }

// OpenView opens a view of a running replica, or finds the one that the request names.
func (h *Host) OpenView(ctx context.Context, r *peerv1.ViewRequest) (view snapshot.View, err error) {
	g, runs := h.opts.Group(shardmap.ShardID(r.GetGroup()))
	if !runs {
		return nil, kverr.New(kverr.Unavailable, "shard %d: no replica is running on this node", r.GetGroup())
	}
	route := snapshot.Route{Group: r.GetGroup(), From: g.Replica(), To: raft.ServerID(r.GetReceiver())}
	if r.GetView() != "" {
		view, err = h.engine.Sending().Find(route, r.GetView())
	} else if err = awaitCurrent(ctx, g, r.GetMinIndex()); err == nil {
		view, err = h.engine.Sending().Open(route, func() (*snapshot.ShardSnapshot, error) {
			return h.engine.Source().Open(route.Group, g.Record().Arc.From)
		})
	}
	if err != nil || !g.Role().Votes(route.To) {
		return view, err
	}
	return hurriedView{view, h.engine.Budget().Hurry()}, nil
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
func awaitCurrent(ctx context.Context, g *group.Group, index uint64) error {
	ctx, cancel := context.WithTimeout(ctx, sourceLag)
	defer cancel()
	for g.Applied().Current().Index < max(index, storage.InitialIndex) {
		select {
		case <-ctx.Done():
			return kverr.New(kverr.Unavailable, "shard %d: the replica on this node has not applied entry %d within %s", g.Shard(), index, sourceLag)
		case <-time.After(role.PollInterval):
		}
	}
	return nil
}

// Staged implements transport.SnapshotHost.
func (h *Host) Staged(group uint64, replica shardmap.ReplicaID) *peerv1.StagedResponse {
	p := h.engine.Staging().Progress(group, replica)
	if p.View == "" {
		return &peerv1.StagedResponse{}
	}
	return &peerv1.StagedResponse{View: p.View, Source: string(p.Source), Bytes: p.Bytes}
}

// Expire gives up the views and stagings that are of no use or in the way (SN8, SN9).
func (h *Host) Expire(now time.Time) {
	h.engine.Staging().Sweep(now, h.wantsStaging)
	h.DropUntrustedViews()
	h.freeSpace(now)
}

func (h *Host) wantsStaging(d snapshot.Descriptor) bool {
	shard := shardmap.ShardID(d.Group)
	if g, runs := h.opts.Group(shard); runs && g.Applied().Current().Index >= d.Index {
		return false
	}
	return h.engine.Space().Level() == diskspace.OK && h.opts.MayRun(shard, d.Replica) == nil
}

// DropUntrustedViews closes the views of replicas that are retired or quarantined.
func (h *Host) DropUntrustedViews() {
	h.engine.Sending().Sweep(time.Now(), func(route snapshot.Route, _ bool) error {
		return h.opts.MayRun(shardmap.ShardID(route.Group), route.From)
	})
}

func (h *Host) freeSpace(now time.Time) {
	disk := h.engine.Space().Status()
	if disk.Level == diskspace.OK || h.engine.Sending().Len() == 0 {
		return
	}
	pinned := h.engine.State().Metrics().Table.ZombieSize
	h.engine.Sending().Sweep(now, func(route snapshot.Route, inUse bool) error {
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
