package client

import (
	"context"
	"slices"

	"google.golang.org/grpc"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/shardmap"
)

// shardReader reads one shard of a piecewise scan in slot order through KV.Scan, along the route of that
// shard. Unlike a scanSource, it opens its view only when its turn comes.
//
// If its arc turns out to have several routes, it keeps the first part and links readers for the others.
type shardReader struct {
	scanStream
	arc       shardmap.Arc
	following *shardReader // in the order of the scan
	onSplit   func()       // may be nil

	version uint64       // of the snapshot that the first page was of
	seen    shardmap.Arc // what the shard's version holds for: all its slots, as far as known
}

func (s *scan) newShardReader(arc shardmap.Arc) *shardReader {
	return &shardReader{scanStream: s.newStream(arc.From), arc: arc}
}

// readShards gives out or counts the items of one shard after another.
func (s *scan) readShards(yield func(Item, error) bool) error {
	if s.keys.nothing {
		return nil
	}
	r := s.newShardReader(s.keys.arc())
	r.lastKey = []byte(s.startAfter) // as if the scan had been interrupted there
	for ; r != nil; r = r.following {
		if s.count || s.sums != nil {
			if err := r.openAhead(); err != nil {
				return err
			}
		}
		for !r.done {
			page, err := r.receive()
			if err != nil {
				return err
			}
			s.given += page.GetCount()
			s.report.Items += page.GetCount()
			for _, item := range page.GetItems() {
				if err := s.emit(r.item(item), yield); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// openAhead also starts some of the following readers, so that their nodes count at the same time.
func (r *shardReader) openAhead() error {
	for ahead := r.scan.countAhead(); r != nil && ahead >= 0; ahead-- {
		if err := r.open(); err != nil {
			return err
		}
		r = r.following
	}
	return nil
}

func (r *shardReader) item(i *kvv1.ScanItem) Item {
	item := itemOf(i, r.served)
	if r.scan.elements {
		item.Value = i.GetValue()
	}
	return item
}

// receive returns the next page, from whichever node has it. That is nil if no slots were left to read.
func (r *shardReader) receive() (*kvv1.ScanPage, error) {
	*r.retry.lastProgress = r.scan.client.now() // time that a slow loop took does not count
	for {
		if err := r.open(); err != nil || r.done {
			return nil, err
		}
		page := new(kvv1.ScanPage)
		err := r.await(nil, func() error { return r.receivePage(page) })
		if err != nil || r.done {
			r.idle.cancel(nil)
			r.stream = nil
		}
		if err == nil {
			return page, nil
		}
		if final := r.retry.afterFailure(r.scan.ctx, err); final != nil {
			return nil, r.giveUp(final)
		}
	}
}

// open begins a stream, unless one is open.
func (r *shardReader) open() error {
	for r.stream == nil && !r.exhausted() {
		service, route, final := r.retry.connect(r.scan.ctx)
		if final != nil {
			return r.giveUp(final)
		}
		r.splitByRoute()
		r.seen = r.arc
		err := r.begin(func(ctx context.Context) (grpc.ClientStream, error) { return service.Scan(ctx, r.request(route)) })
		if err == nil {
			return nil
		}
		if final := r.retry.afterFailure(r.scan.ctx, err); final != nil {
			return r.giveUp(final)
		}
	}
	return nil
}

// exhausted leaves out the slots that were read already, and reports whether the reader is done.
func (r *shardReader) exhausted() bool {
	reverse := r.scan.reverse
	switch {
	case len(r.lastKey) == 0:
	case reverse:
		r.arc.To = min(r.arc.To, shardmap.SlotOf(r.lastKey)+1)
	default:
		r.arc.From = max(r.arc.From, shardmap.SlotOf(r.lastKey))
	}
	r.retry.probe.slot = r.arc.From
	if reverse {
		r.retry.probe.slot = r.arc.To - 1
	}
	r.done = r.done || !r.arc.Valid()
	return r.done
}

// splitByRoute leaves the reader with the slots of its first route.
func (r *shardReader) splitByRoute() {
	parts := r.scan.client.topology.divide(r.arc)
	if r.scan.reverse {
		slices.Reverse(parts)
	}
	r.arc = parts[0]
	for _, part := range slices.Backward(parts[1:]) {
		other := r.scan.newShardReader(part)
		other.lastKey, other.started = r.lastKey, r.started
		other.version, other.following = r.version, r.following
		r.following = other
	}
	if len(parts) > 1 && r.onSplit != nil {
		r.onSplit()
	}
}

func (r *shardReader) request(to *route) *kvv1.ScanRequest {
	s := r.scan
	req := &kvv1.ScanRequest{
		Shard: uint64(to.record.Shard), ArcEpoch: to.record.ArcEpoch,
		Slots: &kvv1.Arc{From: uint32(r.arc.From), To: uint32(r.arc.To)},
		From:  []byte(s.keys.from), To: []byte(s.keys.to), After: r.lastKey,
		Order: kvv1.ScanOrder_SCAN_ORDER_SLOT, Reverse: s.reverse, Limit: s.remaining(),
		Elements: s.elements, Summing: s.sums, KeysOnly: s.keysOnly, CountOnly: s.count, ForDelete: s.verb == verbDeleteRange,
		Level: s.level, MinVersion: s.floor().most(r.arc), MaxAgeUs: s.maxAge,
		AnyReplica: s.replicas != replicaLeader || r.retry.probe.try.relay,
		AnyType:    !s.needsValues(),
	}
	if r.keepsPosition() {
		req.Level, req.MaxAgeUs = kvv1.ReadLevel_READ_LEVEL_SESSION, 0
		req.MinVersion = max(req.MinVersion, r.version)
	}
	return req
}

func (r *shardReader) receivePage(p *kvv1.ScanPage) error {
	s := r.scan
	if err := r.stream.RecvMsg(p); err != nil {
		return streamError(err)
	}
	if p.GetError() != nil {
		r.retry.updateRoutes(p.GetRecord(), p.GetLeader())
		return wire.ErrorFromProto(p.GetError())
	}
	if !r.started {
		r.version = p.GetVersion()
		s.extendPosition([]versionRange{{r.arc.From, r.arc.To, r.version}}, 0)
	}
	if s.session != nil {
		if told, ok := arcOf(p.GetRecord(), r.arc.From); ok {
			r.seen = told
		}
		s.session.saw(s.position.cluster, r.seen, p.GetVersion())
	}
	s.client.shardTime.saw(p.GetVersion())
	r.served = Served{By: servedBy(p.GetServedBy()), Node: string(r.retry.probe.try.conn.name()), ShardVersion: p.GetVersion()}
	r.advance(p.GetLast(), p.GetSeeks(), p.GetExamined())
	r.done = p.GetDone()
	for _, sum := range p.GetSums() {
		s.addSum(string(sum.GetName()), sum.GetKeys(), sum.GetBytes())
	}
	return nil
}
