package kvserver

import (
	"bytes"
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

// KeptSnapshots describes the snapshots that the node keeps for readers.
func (s *Server) KeptSnapshots() readsnapshots.Stats { return s.snapshots.Stats() }

// openView sets n.snapshot if the view is that of a kept one, and n.noSnapshot if it should have been.
func (n *nodeScan) openView(r *kvv1.NodeScanRequest) (_ NodeView, err error) {
	s, ctx := n.call.server, n.call.ctx
	if r.Snapshot == 0 && r.Keep == kvv1.Keep_KEEP_UNSPECIFIED {
		return s.opts.NodeView(ctx, &n.read)
	}
	if !r.ForCheck || n.read.Level != replica.Linearizable || r.Snapshot != 0 && r.CheckNow {
		return nil, kverr.New(kverr.Invalid, "keep and snapshot require for_check and the linearizable level, and snapshot excludes check_now")
	}
	keys := keyrange.Range{Database: database.From(ctx), From: string(r.From), To: string(r.To)}
	if r.Snapshot != 0 {
		return n.reopen(r.Snapshot, keys)
	}
	user := ""
	if s.opts.ActingUser != nil {
		if user, err = s.opts.ActingUser(ctx, r.OnBehalfOf); err != nil {
			return nil, err
		}
	}
	idle := readsnapshots.MaxIdle
	if r.Keep == kvv1.Keep_KEEP_ALL_KEYS { // a View may be reading from other nodes, and releases it in the end
		keys.From, keys.To, idle = "", "", readsnapshots.MaxAge
	}
	n.read.Keep = true
	view, err := s.opts.NodeView(ctx, &n.read)
	if err != nil {
		return nil, err
	}
	if view.Info().Snapshot == nil {
		n.noSnapshot = view.Info().NotKept
		return view, nil
	}
	n.snapshot, view, n.noSnapshot = s.snapshots.Add(user, keys, idle, view)
	n.unannounced = n.snapshot
	return view, nil
}

// reopen shows the current data if the snapshot cannot serve the scan. After a temporary failure, that
// would make the client give up a snapshot that still exists.
func (n *nodeScan) reopen(id uint64, keys keyrange.Range) (NodeView, error) {
	s := n.call.server
	view, err := s.snapshots.View(id, keys, &n.read)
	if cause, ok := errors.AsType[replica.NoSnapshot](err); ok {
		n.noSnapshot = cause
		return s.opts.NodeView(n.call.ctx, &n.read)
	}
	n.snapshot = id
	return view, err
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
