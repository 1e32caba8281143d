package kvserver

import (
	"context"
	"errors"
	"io"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/data/rangecheck"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/state/scan"
	"github.com/ringfort/ringfort/shardmap"
)

// This file serves kv.v1.Ranges: scans of all the replicas of this node in one call.

// NodeView is one moment of several replicas.
type NodeView = replica.NodeView

const (
	// MaxScanArcs bounds the slot ranges of a node scan, and its minimum versions, and thereby the size
	// of its first page.
	MaxScanArcs = 4096
	// arcOverhead is about what a slot range takes in memory, in a request, a view or a first page.
	arcOverhead = 128
)

// rangesService shares the Server's limits, counters and shutdown with KV.Scan.
type rangesService struct {
	kvv1.UnimplementedRangesServer
	server *Server
}

// Ranges returns the server's implementation of kv.v1.Ranges.
func (s *Server) Ranges() kvv1.RangesServer { return rangesService{server: s} }

// Scan implements kvv1.RangesServer.
func (r rangesService) Scan(rpc kvv1.Ranges_ScanServer) error {
	s := r.server
	return s.serveStream(rpc.Context(), scanStream, s.limits.MaxScans, func(call *serverStream) error {
		err := (&nodeScan{call: call, rpc: rpc}).serve()
		if err != nil && !call.idle.Load() {
			s.counters.scansFailed.Add(1)
		}
		return err
	})
}

// nodeScan is one call of Ranges.Scan.
type nodeScan struct {
	call *serverStream
	rpc  kvv1.Ranges_ScanServer

	// Of the current scan.
	spec     scan.Spec
	read     replica.NodeReadSpec
	keepOpen bool
	forCheck bool
	snapshot scanSnapshot
}

// serve runs the scans of the stream in turn.
func (n *nodeScan) serve() error {
	r, err := n.receive()
	if err != nil {
		return err
	}
	if r == nil {
		return kverr.New(kverr.Invalid, "the stream ended without a scan request")
	}
	for r != nil && err == nil {
		if err := n.run(r); err != nil || !n.keepOpen {
			return err
		}
		*n = nodeScan{call: n.call, rpc: n.rpc} // an idle stream is not charged for its last request
		r, err = n.awaitNext()
	}
	return err
}

func (n *nodeScan) run(r *kvv1.NodeScanRequest) error {
	n.keepOpen, n.forCheck = r.GetKeepOpen(), r.GetForCheck()
	if err := n.admit(r); err != nil {
		return err
	}
	paced := r.FirstPageItems > 0 && !r.CountOnly
	n.read.Unlimited = paced
	view, err := n.openView(r)
	if err != nil {
		return err
	}
	defer n.leaveSnapshot()
	defer view.Close()
	check, err := n.checkNow(r, view.Info())
	if err != nil {
		return err
	}
	if check != nil && check.Verdict != rangecheck.Unchanged {
		n.keepOpen = false
		return n.call.guardSend(func() error {
			return n.rpc.Send(&kvv1.NodeScanPage{Served: servedSlots(view.Info()), Check: check, Done: true})
		})
	}
	pages, err := n.pager(view, &kvv1.NodeScanPage{Check: check, Paced: paced})
	if err != nil {
		return err
	}
	loan := n.call.usage.Memory(n.call.server.memory).NewLoan()
	defer loan.Return()
	pages.scan.BorrowFrom(loan)
	pages.anyType = r.GetAnyType() || r.GetKeysOnly()
	if paced {
		return n.sendPaced(pages, r)
	}
	if err := pages.sendItems(r.GetPauseAfter()); err != nil || pages.done {
		return err
	}
	if _, err := n.receive(); err != nil {
		return err
	}
	return pages.sendItems(0)
}

// receive waits for the client's next message, which is nil at the end of its stream. A client that
// stays silent is cut like one that does not read.
func (n *nodeScan) receive() (r *kvv1.NodeScanRequest, err error) {
	err = n.call.guardSend(func() error {
		r, err = n.rpc.Recv()
		return err
	})
	if errors.Is(err, io.EOF) {
		return nil, nil
	}
	return r, err
}

// admit validates and authorizes a request.
func (n *nodeScan) admit(r *kvv1.NodeScanRequest) (err error) {
	if n.spec, err = nodeScanSpec(r); err != nil {
		return err
	}
	if n.read, err = nodeReadSpec(r); err != nil {
		return err
	}
	n.read.DuringRestore = isRestore(n.call.ctx)
	n.read.Range = n.call.server.confineScan(n.call.ctx, &n.spec)
	if r.ForCheck && n.read.Level == replica.Linearizable {
		n.read.Moment = n.read.Range
		if r.Keep == kvv1.Keep_KEEP_ALL_KEYS {
			n.read.Moment = new(replica.KeyRange)
		}
	}
	return n.call.server.authorizeNodeScan(n.call.ctx, r)
}

func (s *Server) authorizeNodeScan(ctx context.Context, r *kvv1.NodeScanRequest) error {
	if err := s.authorizeRange(ctx, VerbScan, r.GetFrom(), r.GetTo()); err != nil || !r.GetForDelete() {
		return err
	}
	return s.authorizeRange(ctx, VerbDeleteRange, r.GetFrom(), r.GetTo())
}

// pager completes page as the first one.
func (n *nodeScan) pager(view NodeView, page *kvv1.NodeScanPage) (*pager, error) {
	info := view.Info()
	page.Served, page.Refused = servedSlots(info), n.call.server.refusedSlots(info.Refused)
	page.BySlot, page.OneMoment = n.spec.Order == scan.BySlot, info.OneMoment
	n.call.server.load.reportScan(page)
	p := &pager{call: n.call, from: n.spec.From, to: n.spec.To}
	p.held = arcOverhead * (len(n.read.Slots) + len(n.read.MinVersions) + len(n.read.FirstExpirations) + len(info.Parts) + len(page.Refused))
	p.inView = func(fn func() error) error { return view.Use(func(scan.NodeCursors) error { return fn() }) }
	p.send = func(from *scan.Page) error {
		message, cost := page, p.scan.Cost()
		if !n.snapshot.announced {
			if err := n.keepSnapshot(from.Done); err != nil {
				return err
			}
			message.Snapshot, message.SnapshotProblem = n.snapshot.id, string(n.snapshot.problem)
		}
		message.Items, message.Last, message.Done = scanItems(from.Items), from.Last, from.Done
		message.Seeks, message.Examined = cost.Seeks, cost.Examined
		message.Sums, message.Expired = scanSums(from.Sums), p.scan.TakeExpired()
		if n.forCheck {
			message.FirstExpirations = expirationsToProto(p.scan.TakeFirstExpirations())
		}
		if n.spec.CountOnly {
			message.Count = from.Count
		}
		if from.Done {
			n.keepOpen = n.keepOpen && n.call.server.hasRoomForIdleStream()
			message.KeptOpen = n.keepOpen
		} else {
			page = new(kvv1.NodeScanPage)
		}
		if err := n.rpc.Send(message); err != nil {
			return err
		}
		n.snapshot.announced = true
		return nil
	}
	n.spec.Locked = info.Locked
	begin := scan.NewNode
	if page.BySlot {
		begin = scan.NewNodeBySlot
	}
	return p, view.Use(func(at scan.NodeCursors) error {
		p.scan = begin(n.spec, info.Parts, at)
		return nil
	})
}

func expirationsToProto(expirations []scan.Expiration) (pb []*kvv1.ArcVersion) {
	for _, e := range expirations {
		pb = append(pb, &kvv1.ArcVersion{Arc: &kvv1.Arc{From: uint32(e.Slots.From), To: uint32(e.Slots.To)}, Version: e.Time})
	}
	return pb
}

func nodeScanSpec(r *kvv1.NodeScanRequest) (scan.Spec, error) {
	spec := scan.Spec{
		Slots: shardmap.Arc{To: shardmap.Slots}, Order: scan.ByKey, From: r.GetFrom(), To: r.GetTo(), After: r.GetAfter(), Reverse: r.GetReverse(),
		Limit: r.GetLimit(), KeysOnly: r.GetKeysOnly(), CountOnly: r.GetCountOnly(),
		Separator: r.GetSeparator(), PrefixLength: int(min(r.GetPrefixLength(), state.MaxKeyBytes+1)),
		Elements: r.GetElements(), Summing: summingOf(r.GetSumming()), ListExpired: r.GetListExpired(),
	}
	if r.GetBySlot() {
		spec.Order = scan.BySlot
	}
	return spec, spec.Validate()
}

func nodeReadSpec(r *kvv1.NodeScanRequest) (read replica.NodeReadSpec, err error) {
	if n := len(r.GetSlots()); n == 0 || n > MaxScanArcs || len(r.GetMinVersions()) > MaxScanArcs {
		return read, kverr.New(kverr.Invalid, "a scan needs 1 to %d slot ranges and at most as many minimum versions, not %d and %d",
			MaxScanArcs, n, len(r.GetMinVersions()))
	}
	if read.Slots, read.MinVersions, err = slotsAndVersions(r.Slots, r.MinVersions); err != nil {
		return read, err
	}
	var highest uint64
	for _, least := range read.MinVersions {
		highest = max(highest, least.Version)
	}
	read.ReadSpec = readSpec(r.GetLevel(), 0, r.GetMaxAgeUs(), false)
	read.ExpiredBy = r.GetExpiredByUs()
	for _, first := range r.GetFirstExpirations() {
		slots, err := slotsOf(first.GetArc())
		if err != nil {
			return read, err
		}
		read.FirstExpirations = append(read.FirstExpirations, replica.ArcVersion{Arc: slots, Version: first.GetVersion()})
	}
	if r.GetForCheck() { // a client that sends no time would not have the hidden keys removed before it commits (EV1)
		read.ExpiredBy = max(read.ExpiredBy, 1)
	}
	return read, checkLevel(r.GetLevel(), r.GetMaxAgeUs(), highest)
}

// slotsAndVersions converts two lists, each of which must be in ascending order.
func slotsAndVersions(arcs []*kvv1.Arc, arcVersions []*kvv1.ArcVersion) (slots []shardmap.Arc, versions []replica.ArcVersion, err error) {
	var arc shardmap.Arc
	for _, next := range arcs {
		if arc, err = slotsAfter(arc, next); err != nil {
			return nil, nil, err
		}
		slots = append(slots, arc)
	}
	arc = shardmap.Arc{}
	for _, next := range arcVersions {
		if arc, err = slotsAfter(arc, next.GetArc()); err != nil {
			return nil, nil, err
		}
		versions = append(versions, replica.ArcVersion{Arc: arc, Version: next.GetVersion()})
	}
	return slots, versions, nil
}

// slotsAfter is slotsOf for a range that must follow another.
func slotsAfter(previous shardmap.Arc, next *kvv1.Arc) (shardmap.Arc, error) {
	arc, err := slotsOf(next)
	if err == nil && arc.From < previous.To {
		err = kverr.New(kverr.Invalid, "slot ranges must be in ascending order and must not overlap, but %s follows %s", arc, previous)
	}
	return arc, err
}

func servedSlots(info *replica.NodeViewInfo) *kvv1.ServedSlots {
	n := len(info.Parts)
	served := &kvv1.ServedSlots{From: make([]uint32, n), To: make([]uint32, n), Versions: info.Versions}
	for i, p := range info.Parts {
		served.From[i], served.To[i] = uint32(p.Slots.From), uint32(p.Slots.To)
		served.TimeUs = max(served.TimeUs, p.Now)
	}
	if n > 0 {
		served.ServedBy = servedBy(info.Served)
	}
	return served
}

// refusedSlots tells the client where to read instead. Slots without a local replica are cut at the
// borders of their shards, so that each refusal can name one.
func (s *Server) refusedSlots(refusals []replica.Refusal) (refused []*kvv1.RefusedSlots) {
	for _, r := range refusals {
		if r.Err != nil {
			refused = append(refused, s.refuseSlots(r))
			continue
		}
		for rest := r.Slots; rest.From < rest.To; rest.From = r.Slots.To {
			r.Slots, r.Shard = rest, 0
			if rec, known := s.opts.Shards.Map().Lookup(rest.From); known {
				r.Slots.To, r.Shard = min(rest.To, rec.Arc.To), rec.Shard
			}
			r.Err = kverr.New(kverr.WrongShard, "this node has no replica of the slots %s", r.Slots)
			refused = append(refused, s.refuseSlots(r))
		}
	}
	return refused
}

func (s *Server) refuseSlots(r replica.Refusal) *kvv1.RefusedSlots {
	var where kvv1.Answer
	s.fillRedirect(&redirect{answer: &where, shard: r.Shard, slot: r.Slots.From})
	return &kvv1.RefusedSlots{
		Slots: &kvv1.Arc{From: uint32(r.Slots.From), To: uint32(r.Slots.To)},
		Error: s.failure(r.Shard, r.Err), Record: where.Record, Leader: where.Leader,
	}
}
