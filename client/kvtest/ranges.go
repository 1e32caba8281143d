package kvtest

import (
	"bytes"
	"context"
	"maps"
	"sort"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/node/data/kvserver"
	"github.com/ringfort/ringfort/node/data/rangecheck"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/state/scan"
	"github.com/ringfort/ringfort/shardmap"
)

// rangesService injects faults into scans of the whole node.
type rangesService struct {
	kvv1.UnimplementedRangesServer
	server *Server
}

func (r rangesService) Scan(rpc kvv1.Ranges_ScanServer) error {
	req, err := rpc.Recv()
	if err != nil {
		return err
	}
	faults, err := r.server.inject(rpc.Context(), Scan, func(m *Match) bool { return m.fitsRange(req.GetFrom(), req.GetTo()) })
	if err != nil {
		return err
	}
	req.KeepOpen = false // so that every scan passes the faults above
	return r.server.node.Ranges().Scan(&nodeScan{rpc, req, faults.drop})
}

// currentReplicas returns all shards, because each has only one replica.
func (s *Server) currentReplicas(context.Context, *replica.NodeReadSpec) (all []rangecheck.Current, _ error) {
	for _, sh := range s.shards {
		all = append(all, rangecheck.Current{Replica: sh, Slots: sh.record.Arc, Epoch: sh.record.ArcEpoch, ScanTime: s.clock.WallMicros()})
	}
	return all, nil
}

// nodeScan is a stream whose request was already read. It breaks before its first page if drop is set.
type nodeScan struct {
	kvv1.Ranges_ScanServer
	request *kvv1.NodeScanRequest
	drop    bool
}

func (n *nodeScan) Recv() (req *kvv1.NodeScanRequest, err error) {
	if req, n.request = n.request, nil; req != nil {
		return req, nil
	}
	return n.Ranges_ScanServer.Recv()
}

func (n *nodeScan) Send(page *kvv1.NodeScanPage) error {
	if n.drop {
		return errLost
	}
	return n.Ranges_ScanServer.Send(page)
}

// nodeView joins one view of each shard. It has no key index, so scans merge the slots.
type nodeView struct {
	info replica.NodeViewInfo
	at   joinedCursor
}

func (s *Server) nodeView(ctx context.Context, spec *replica.NodeReadSpec) (kvserver.NodeView, error) {
	v := &nodeView{info: replica.NodeViewInfo{Locked: make(map[string]bool), Served: replica.ByLeader}}
	for _, sh := range s.shards {
		var one *view
		for _, arc := range spec.Slots {
			if !arc.Overlaps(sh.record.Arc) {
				continue
			}
			if one == nil {
				opened, err := sh.View(ctx, spec.ReadSpec)
				if err != nil {
					return nil, err
				}
				one = opened.(*view)
			}
			v.add(one, shardmap.Arc{From: max(arc.From, sh.record.Arc.From), To: min(arc.To, sh.record.Arc.To)})
		}
	}
	if spec.Keep {
		v.info.Snapshot = v
	}
	return v, nil
}

// View implements replica.Snapshot. The stores of a view never change.
func (v *nodeView) View(spec *replica.NodeReadSpec) (replica.NodeView, error) {
	info, err := v.info.Within(spec.Slots)
	return &nodeView{info: info, at: joinedCursor{parts: v.at.parts}}, err
}

func (v *nodeView) add(one *view, slots shardmap.Arc) {
	v.info.Parts = append(v.info.Parts, scan.Part{Slots: slots, Now: one.info.ShardTime})
	v.info.Versions = append(v.info.Versions, one.info.Version)
	maps.Copy(v.info.Locked, one.info.Locked)
	if one.info.Served != replica.ByLeader {
		v.info.Served = one.info.Served
	}
	v.at.parts = append(v.at.parts, storePart{one.at.store, state.DataKey(nil, slots.From, nil), state.DataKey(nil, slots.To, nil)})
}

func (v *nodeView) Info() *replica.NodeViewInfo { return &v.info }
func (v *nodeView) Use(fn func(scan.NodeCursors) error) error {
	return fn(scan.NodeCursors{Data: &v.at})
}
func (v *nodeView) Close() {}

// storePart is the keys in [from, to) of a store.
type storePart struct {
	store    store
	from, to []byte
}

// joinedCursor is a position among the keys of several parts in ascending order, as scan.DataCursor.
type joinedCursor struct {
	cursor
	parts []storePart
}

func (c *joinedCursor) SeekGE(key []byte) bool {
	first := sort.Search(len(c.parts), func(i int) bool { return bytes.Compare(c.parts[i].to, key) > 0 })
	for _, p := range c.parts[first:] {
		if bytes.Compare(key, p.from) < 0 {
			key = p.from
		}
		if c.store = p.store; c.cursor.SeekGE(key) && bytes.Compare(c.at.key, p.to) < 0 {
			return true
		}
	}
	c.found = false
	return false
}

func (c *joinedCursor) SeekLT(key []byte) bool {
	end := sort.Search(len(c.parts), func(i int) bool { return bytes.Compare(c.parts[i].from, key) >= 0 })
	for i := end - 1; i >= 0; i-- {
		p := c.parts[i]
		if bytes.Compare(key, p.to) > 0 {
			key = p.to
		}
		if c.store = p.store; c.cursor.SeekLT(key) && bytes.Compare(c.at.key, p.from) >= 0 {
			return true
		}
	}
	c.found = false
	return false
}

func (c *joinedCursor) Next() bool           { return c.found && c.SeekGE(append(bytes.Clone(c.at.key), 0)) }
func (c *joinedCursor) Prev() bool           { return c.found && c.SeekLT(c.at.key) }
func (c *joinedCursor) Find(key []byte) bool { return c.SeekGE(key) && bytes.Equal(c.at.key, key) }
