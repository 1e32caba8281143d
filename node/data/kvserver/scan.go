package kvserver

import (
	"context"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/state/scan"
	"github.com/ringfort/ringfort/shardmap"
)

// Scan implements kvv1.KVServer.
func (s *Server) Scan(r *kvv1.ScanRequest, rpc kvv1.KV_ScanServer) error {
	return s.serveStream(rpc.Context(), scanStream, s.limits.MaxScans, func(call *serverStream) error {
		err := call.scan(r, rpc.Send)
		shard, slot := shardmap.ShardID(r.GetShard()), shardmap.Slot(min(r.GetSlots().GetFrom(), shardmap.Slots-1))
		if a, is := s.redirectAnswer(err, shard, slot); is {
			return call.guardSend(func() error {
				return rpc.Send(&kvv1.ScanPage{Error: a.Error, Record: a.Record, Leader: a.Leader})
			})
		}
		if err != nil {
			s.counters.scansFailed.Add(1)
		}
		return err
	})
}

// scanSpec is what a request asks for, or why there can be no such scan.
func (s *Server) scanSpec(ctx context.Context, r *kvv1.ScanRequest) (spec scan.Spec, err error) {
	spec = scan.Spec{
		Shard: shardmap.ShardID(r.GetShard()), From: r.GetFrom(), To: r.GetTo(), Reverse: r.GetReverse(), After: r.GetAfter(),
		Limit: r.GetLimit(), KeysOnly: r.GetKeysOnly(), CountOnly: r.GetCountOnly(), Elements: r.GetElements(),
		Summing: summingOf(r.GetSumming()),
	}
	if spec.Slots, err = slotsOf(r.GetSlots()); err != nil {
		return spec, err
	}
	switch r.GetOrder() {
	case kvv1.ScanOrder_SCAN_ORDER_SLOT:
		spec.Order = scan.BySlot
	case kvv1.ScanOrder_SCAN_ORDER_KEY:
		spec.Order = scan.ByKey
	default:
		return spec, kverr.New(kverr.Invalid, "scan order %d is not known to this node", r.GetOrder())
	}
	if err = checkLevel(r.GetLevel(), r.GetMaxAgeUs(), r.GetMinVersion()); err != nil {
		return spec, err
	}
	if err = spec.Validate(); err != nil {
		return spec, err
	}
	return spec, s.authorizeRange(ctx, VerbScan, spec.From, spec.To)
}

func (s *Server) authorizeRange(ctx context.Context, verb Verb, from, to []byte) error {
	if s.opts.AuthorizeRange == nil {
		return nil
	}
	return s.opts.AuthorizeRange(ctx, verb, from, to)
}

func (call *serverStream) scan(r *kvv1.ScanRequest, send func(*kvv1.ScanPage) error) error {
	s := call.server
	spec, err := s.scanSpec(call.ctx, r)
	if err != nil {
		return err
	}
	group, err := s.localGroup(spec.Shard, spec.Slots.From)
	if err != nil {
		return err
	}
	stored := s.confineScan(call.ctx, &spec)
	view, err := call.view(group, r, stored)
	if err != nil {
		return err
	}
	defer view.Close()
	info := view.Info()
	if err := checkSlots(info.Record, spec.Slots); err != nil {
		return err
	}
	if r.GetForDelete() {
		if err := s.authorizeRange(call.ctx, VerbDeleteRange, spec.From, spec.To); err != nil {
			return err
		}
	}
	spec.Now, spec.Locked = info.ShardTime, info.Locked
	p := &pager{call: call, from: spec.From, to: spec.To, anyType: r.GetAnyType() || spec.KeysOnly}
	p.inView = func(fn func() error) error { return view.Use(func(scan.Cursor) error { return fn() }) }
	record := wire.RecordToProto(info.Record) // in the first page: which slots its version holds for
	p.send = func(page *scan.Page) error {
		message := scanPage(page, p.scan.Cost(), spec.CountOnly)
		message.Version, message.ServedBy, message.Record = info.Version, servedBy(info.Served), record
		record = nil
		return send(message)
	}
	err = view.Use(func(at scan.Cursor) error {
		p.scan = scan.New(spec, at)
		return nil
	})
	if err != nil {
		return err
	}
	return p.sendItems(0)
}

// view waits for a view no longer than an operation without a time of its own.
func (call *serverStream) view(group Group, r *kvv1.ScanRequest, stored *replica.KeyRange) (View, error) {
	ctx, cancel := context.WithTimeout(call.ctx, DefaultTimeLeft)
	defer cancel()
	spec := readSpec(r.GetLevel(), r.GetMinVersion(), r.GetMaxAgeUs(), r.GetAnyReplica())
	spec.Range = stored
	spec.DuringRestore = isRestore(ctx)
	return group.View(ctx, spec)
}

func scanPage(p *scan.Page, cost scan.Cost, counted bool) *kvv1.ScanPage {
	page := &kvv1.ScanPage{Items: scanItems(p.Items), Sums: scanSums(p.Sums), Last: p.Last, Done: p.Done, Seeks: cost.Seeks, Examined: cost.Examined}
	if counted {
		page.Count = p.Count
	}
	return page
}

func summingOf(by *kvv1.ScanSumming) *scan.Summing {
	if by == nil {
		return nil
	}
	return &scan.Summing{Separator: by.Separator, PrefixLength: int(by.PrefixLength)}
}

func scanSums(from []scan.Sum) (sums []*kvv1.ScanSum) {
	for _, sum := range from {
		sums = append(sums, &kvv1.ScanSum{Name: []byte(sum.Name), Keys: sum.Keys, Bytes: sum.Bytes})
	}
	return sums
}
