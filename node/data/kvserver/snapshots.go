package kvserver

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/keyrange"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/data/readsnapshots"
	"github.com/ringfort/ringfort/node/limits/userlimit"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/kvop"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/state/scan"
	"github.com/ringfort/ringfort/shardmap"
)

// This file serves reads from kept snapshots (RG6).

const maxSnapshotUpdates = 4 * readsnapshots.MaxPerNode

// KeptSnapshots describes the snapshots that the node keeps for readers.
func (s *Server) KeptSnapshots() readsnapshots.Stats { return s.snapshots.Stats() }

// DrainSnapshots refuses new snapshots, and waits until none is in use or ctx ends. It returns how many are left.
func (s *Server) DrainSnapshots(ctx context.Context) int { return s.snapshots.Drain(ctx) }

// scanSnapshot is what one scan knows about the snapshot of its view.
type scanSnapshot struct {
	id      uint64             // of the kept one that the view shows
	problem replica.NoSnapshot // why the request has not got the one that it wanted

	request   *kvv1.NodeScanRequest
	offered   *replica.NodeViewInfo // has a new snapshot, until the first page decides whether it is kept
	leave     func()                // if it was added to the table
	announced bool                  // a page has named it
}

// openView shows the current data if a snapshot that the request names cannot serve the scan. After a
// temporary failure, that would make the client give up a snapshot that still exists.
func (n *nodeScan) openView(r *kvv1.NodeScanRequest) (NodeView, error) {
	s, ctx := n.call.server, n.call.ctx
	n.read.Keep = r.Keep != kvv1.Keep_KEEP_UNSPECIFIED || r.KeepIfUnfinished
	if r.Snapshot == 0 && !n.read.Keep {
		return s.opts.NodeView(ctx, &n.read)
	}
	if !r.ForCheck || n.read.Level != replica.Linearizable || r.Snapshot != 0 && r.CheckNow {
		return nil, kverr.New(kverr.Invalid, "keep and snapshot require for_check and the linearizable level, and snapshot excludes check_now")
	}
	if r.Snapshot != 0 {
		view, err := s.snapshots.View(r.Snapshot, requestedKeys(ctx, r), &n.read)
		cause, gone := errors.AsType[replica.NoSnapshot](err)
		if !gone {
			n.snapshot.id = r.Snapshot
			return view, err
		}
		n.snapshot.problem = cause
	}
	view, err := s.opts.NodeView(ctx, &n.read)
	if err != nil {
		return nil, err
	}
	if info := view.Info(); info.Snapshot != nil {
		n.snapshot.request, n.snapshot.offered = r, info
	} else {
		n.snapshot.problem = cmp.Or(n.snapshot.problem, info.NotKept)
	}
	return view, nil
}

func requestedKeys(ctx context.Context, r *kvv1.NodeScanRequest) keyrange.Range {
	return keyrange.Range{Database: database.From(ctx), From: string(r.From), To: string(r.To)}
}

// keepSnapshot comes before the first page is sent. Most scans end with that, and need no entry in the table.
func (n *nodeScan) keepSnapshot(lastPage bool) (err error) {
	s, ctx := n.call.server, n.call.ctx
	k, r := &n.snapshot, n.snapshot.request
	if k.offered == nil || lastPage && r.Keep == kvv1.Keep_KEEP_UNSPECIFIED {
		return nil
	}
	user := ""
	if s.opts.ActingUser != nil {
		if user, err = s.opts.ActingUser(ctx, r.OnBehalfOf); err != nil {
			return err
		}
	}
	keys, idle := requestedKeys(ctx, r), readsnapshots.MaxIdle
	if r.Keep == kvv1.Keep_KEEP_ALL_KEYS { // a View may be reading from other nodes, and releases it in the end
		keys, idle = keyrange.Range{Database: keys.Database}, readsnapshots.MaxLongIdle
	}
	var refusal replica.NoSnapshot
	k.id, k.leave, refusal = s.snapshots.Add(user, keys, idle, k.offered)
	k.offered, k.problem = nil, cmp.Or(k.problem, refusal)
	if refusal == replica.ErrStopping && r.Snapshot == 0 { // a client that names one would ask here again
		return s.stopping()
	}
	return nil
}

// leaveSnapshot follows the closing of the view. It frees a snapshot that no client knows of.
func (n *nodeScan) leaveSnapshot() {
	switch k := &n.snapshot; {
	case k.offered != nil:
		k.offered.Snapshot.Close()
	case k.leave == nil:
	case k.announced:
		k.leave()
	default:
		n.call.server.snapshots.Release(k.id)
	}
}

type snapshotsService struct {
	kvv1.UnimplementedSnapshotsServer
	server *Server
}

// Snapshots returns the server's implementation of kv.v1.Snapshots.
func (s *Server) Snapshots() kvv1.SnapshotsServer { return snapshotsService{server: s} }

// Release implements kvv1.SnapshotsServer.
func (r snapshotsService) Release(_ context.Context, req *kvv1.SnapshotReleaseRequest) (*kvv1.SnapshotReleaseResponse, error) {
	if req.IfNeeded {
		r.server.snapshots.Spare(req.Snapshot)
	} else {
		r.server.snapshots.Release(req.Snapshot)
	}
	return new(kvv1.SnapshotReleaseResponse), nil
}

// Update implements kvv1.SnapshotsServer.
func (r snapshotsService) Update(_ context.Context, req *kvv1.SnapshotUpdateRequest) (*kvv1.SnapshotUpdateResponse, error) {
	if n := len(req.Renew) + len(req.Release); n > maxSnapshotUpdates {
		return nil, wire.StatusFromError(kverr.New(kverr.Invalid, "the call can name at most %d snapshots, not %d", maxSnapshotUpdates, n))
	}
	for _, id := range req.Renew {
		r.server.snapshots.Renew(id)
	}
	for _, id := range req.Release {
		r.server.snapshots.Release(id)
	}
	return new(kvv1.SnapshotUpdateResponse), nil
}

// Read implements kvv1.SnapshotsServer.
func (r snapshotsService) Read(ctx context.Context, req *kvv1.SnapshotReadRequest) (*kvv1.SnapshotReadResponse, error) {
	items, err := r.server.readSnapshot(ctx, req)
	if err != nil {
		return nil, wire.StatusFromError(err)
	}
	return &kvv1.SnapshotReadResponse{Items: scanItems(items)}, nil
}

func (s *Server) readSnapshot(ctx context.Context, req *kvv1.SnapshotReadRequest) (items []scan.Item, _ error) {
	if len(req.Keys) == 0 || len(req.Keys) > pageItems {
		return nil, kverr.New(kverr.Invalid, "the call needs 1 to %d keys, not %d", pageItems, len(req.Keys))
	}
	db, began := database.From(ctx), time.Now()
	keys, slots := make([][]byte, len(req.Keys)), make([]shardmap.Arc, len(req.Keys))
	for i, key := range req.Keys {
		keys[i] = db.Store(key.Key)
		if s.opts.Authorize != nil {
			if err := s.opts.Authorize(ctx, VerbGet, keys[i]); err != nil {
				return nil, err
			}
		}
		slot := shardmap.SlotOf(keys[i])
		slots[i] = shardmap.Arc{From: slot, To: slot + 1}
	}
	// It takes the place of a scan, which bounds the views and pages of such calls.
	if err := s.enterServerStream(scanStream, s.limits.MaxScans); err != nil {
		return nil, err
	}
	defer s.leaveServerStream(scanStream)
	memory := s.usage(ctx).Memory(s.memory)
	if !memory.Hold(pageBytes, 0) {
		return nil, memory.Refusal()
	}
	defer memory.Adjust(-pageBytes)
	spec := &replica.NodeReadSpec{ReadSpec: replica.ReadSpec{Range: new(replica.KeyRange)}, Slots: keyrange.Union(slots)}
	view, err := s.snapshots.View(req.Snapshot, keyrange.Range{Database: db}, spec)
	if cause, ok := errors.AsType[replica.NoSnapshot](err); ok {
		return nil, kverr.New(kverr.Compacted, "%w", cause)
	}
	if err != nil {
		return nil, err
	}
	defer view.Close()
	size := 0
	err = view.Use(func(at scan.NodeCursors) error {
		for i := 0; i < len(keys) && size < pageBytes; i++ {
			v, err := findValue(at.Data, view.Info(), keys[i])
			if err != nil {
				return err
			}
			if v.Collection {
				return kvop.NotAString(req.Keys[i].Key, kvop.Describe(v.Data))
			}
			items = append(items, scan.Item{Value: bytes.Clone(v.Data), Version: v.Version, Expires: v.Expires, Ephemeral: v.Ephemeral})
			size += len(v.Data)
		}
		return nil
	})
	s.usage(ctx).Charge(userlimit.Cost{Requests: max(0, len(items)-1), Bytes: size})
	s.recordPage(began)
	return items, err
}

// findValue returns version 0 for a key that is missing or has expired.
func findValue(at scan.DataCursor, view *replica.NodeViewInfo, key []byte) (state.Value, error) {
	slot := shardmap.SlotOf(key)
	if !at.Find(state.DataKey(nil, slot, key)) {
		return state.Value{}, nil
	}
	stored, err := at.ValueAndErr()
	if err != nil {
		return state.Value{}, err
	}
	value, err := state.DecodeValue(stored)
	if err != nil || view.HasExpired(slot, key, &value) {
		return state.Value{}, err
	}
	return value, nil
}
