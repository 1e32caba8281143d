package kvserver

import (
	"context"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/replica"
	"github.com/ringfort/ringfort/raftstore/state/scan"
	"github.com/ringfort/ringfort/shardmap"
)

// A page holds at most so much; one value more may pass pageBytes. A page is made
// while gRPC sends the one before, so one is ahead of what the client's window takes.
const (
	pageItems = 1000
	pageBytes = 256 << 10
	// pageSteps bounds the work between two checks whether the client still waits.
	pageSteps = 8192
	// pageEvery is how often a scan that finds nothing sends an empty page.
	pageEvery = time.Second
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
		Limit: r.GetLimit(), KeysOnly: r.GetKeysOnly(), CountOnly: r.GetCountOnly(),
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
	view, err := call.view(group, r)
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
	var under *scan.Scan
	record := wire.RecordToProto(info.Record) // in the first page: which slots its version holds for
	sent := time.Now()
	for done := false; !done; {
		if err := call.ctx.Err(); err != nil {
			return kverr.New(kverr.Deadline, "the scan was canceled or timed out: %w", err)
		}
		var page scan.Page
		err := view.Use(func(at scan.Cursor) (err error) {
			if under == nil {
				under = scan.New(spec, at)
			}
			page, err = under.Page(scan.Bounds{Items: pageItems, Bytes: pageBytes, Steps: pageSteps})
			return err
		})
		if err != nil {
			return err
		}
		done = page.Done
		if !done && page.Count == 0 && time.Since(sent) < pageEvery {
			continue
		}
		if err := call.setMemory(page.Bytes + under.Held()); err != nil {
			return err
		}
		if err := s.authorizeRange(call.ctx, VerbScan, spec.From, spec.To); err != nil { // the right may be gone by now
			return err
		}
		message := scanPage(&page, under.Cost(), spec.CountOnly)
		message.Version, message.ServedBy, message.Record = info.Version, servedBy(info.Served), record
		record = nil
		if err := call.guardSend(func() error { return send(message) }); err != nil {
			return err
		}
		if err := call.setMemory(under.Held()); err != nil {
			return err
		}
		s.counters.scanItems.Add(uint64(len(page.Items)))
		s.counters.scanBytes.Add(uint64(page.Bytes))
		sent = time.Now()
	}
	s.counters.scanSeeks.Add(under.Cost().Seeks)
	s.counters.scanExamined.Add(under.Cost().Examined)
	return nil
}

// view waits for a view no longer than an operation without a time of its own.
func (call *serverStream) view(group Group, r *kvv1.ScanRequest) (View, error) {
	ctx, cancel := context.WithTimeout(call.ctx, DefaultTimeLeft)
	defer cancel()
	spec := readSpec(r.GetLevel(), r.GetMinVersion(), r.GetMaxAgeUs(), r.GetAnyReplica())
	spec.Range = &replica.KeyRange{From: r.GetFrom(), To: r.GetTo()}
	return group.View(ctx, spec)
}

func scanPage(p *scan.Page, cost scan.Cost, counted bool) *kvv1.ScanPage {
	page := &kvv1.ScanPage{Last: p.Last, Done: p.Done, Seeks: cost.Seeks, Examined: cost.Examined}
	if counted {
		page.Count = p.Count
	}
	if len(p.Items) == 0 {
		return page
	}
	items := make([]kvv1.ScanItem, len(p.Items))
	page.Items = make([]*kvv1.ScanItem, len(p.Items))
	for i, item := range p.Items {
		m := &items[i]
		m.Key, m.Value, m.Version, m.ExpiresUs, m.Ephemeral = item.Key, item.Value, item.Version, item.Expires, item.Ephemeral
		page.Items[i] = m
	}
	return page
}
