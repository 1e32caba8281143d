package client

import (
	"cmp"
	"context"
	"errors"
	"io"
	"math"
	"slices"

	"google.golang.org/grpc"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/client/internal/scanpool"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// This file reads many shards at once through the Ranges service of a node.

// errStaleStream says nothing about the node, so the scan simply takes another stream.
var errStaleStream = errors.New("the reused stream had ended")

// assign makes the source read a share.
func (src *scanSource) assign(sh share) {
	src.share = sh
	src.retry.probe.slot, src.retry.probe.try = sh.slots[0].From, attempt{}
}

// chooseNodes divides the source's slots among nodes. It keeps the first share and returns
// sources for the others. Slots for which no node is left follow their shard's route.
func (src *scanSource) chooseNodes() (others []*scanSource) {
	s, t := src.scan, &src.scan.client.topology
	var shares []share
	switch {
	case s.rescues(): // routes lead to the leaders first, which have the newest data
		shares = cover(t.currentLayout().within(src.slots), nil, func(*route, *conn) bool { return false })
	case s.parallel && s.replicas == replicaLeader && len(src.tried) == 0:
		shares = t.coverByLeaders(src.slots)
	default:
		shares = t.coverSlots(src.slots, s.replicas, src.tried)
	}
	if s.missing != nil {
		*s.lastProgress = s.client.now() // a shard is skipped only after a full timeout of its own
	}
	for i, sh := range shares {
		next := src
		if i > 0 {
			next = src.sibling(sh.slots[0])
			others = append(others, next)
		}
		next.assign(sh)
		next.routed, next.tried = sh.node == nil, slices.Clip(src.tried)
	}
	return others
}

// leaveNode makes the next attempt choose again. An overloaded node may be asked again, because
// asking each shard instead would add load, unless the shards must be told apart to skip them.
func (src *scanSource) leaveNode(kind kverr.Kind) {
	again := kind == kverr.Overloaded || src.retry.probe.attempts == 0 && src.node.healthy(src.scan.client.now())
	if src.snapshot != 0 && again { // no other node has it
		return
	}
	if rules[kind].next != stepGiveUp && src.scan.ctx.Err() == nil {
		src.node.health.Refused(src.scan.client.now())
	}
	if kind != kverr.Overloaded || src.scan.missing != nil {
		src.tried = append(src.tried, src.node)
	}
	src.node, src.snapshot = nil, 0
}

// beginAtNode begins a stream at the node that was chosen.
func (src *scanSource) beginAtNode() error {
	p := &src.retry.probe
	p.try.conn, p.lastNode = src.node, src.node
	service, err := src.node.awaitReady(src.scan.ctx)
	if err != nil {
		return err
	}
	return src.request(service)
}

// request borrows a stream and sends the request.
func (src *scanSource) request(service *services) error {
	src.planStream()
	src.pacer, src.versions = nil, nil
	err := src.begin(func(ctx context.Context) (grpc.ClientStream, error) {
		req := src.nodeRequest()
		stream, err := service.scans.Get(ctx)
		if err != nil {
			return nil, err
		}
		req.KeepOpen = stream.Reusable()
		if err := stream.Send(req); err != nil && err != io.EOF { // after io.EOF, Recv has the reason
			return nil, err
		}
		src.borrowed = stream
		return stream, nil
	})
	if err == nil {
		src.scan.open = append(src.scan.open, src)
	}
	return err
}

func (src *scanSource) nodeRequest() *kvv1.NodeScanRequest {
	s := src.scan
	req := &kvv1.NodeScanRequest{
		From: []byte(s.keys.from), To: []byte(s.keys.to), After: src.lastKey, Reverse: s.reverse,
		Limit: src.limitStream(s.remaining()), KeysOnly: s.keysOnly || src.withoutValues, CountOnly: s.count,
		Separator: []byte(s.tree.separator), PrefixLength: uint32(s.tree.prefixLen),
		Level: s.level, MaxAgeUs: s.maxAge, ForDelete: s.verb == verbDeleteRange, AnyType: s.anyType(),
		ForCheck: s.forCheck, CheckNow: src.wantsNodeCheck(), Slots: arcsToProto(src.slots), Snapshot: src.snapshot,
	}
	req.ExpiredByUs, req.ListExpired = cmp.Or(s.expiredBy, math.MaxUint64), s.removesExpired
	req.FirstExpirations = s.showsFrom
	if src.started && s.forCheck {
		req.ExpiredByUs = cmp.Or(s.expiredBy, s.position.expiredBy)
	}
	if s.bySlot {
		req.BySlot = true
		req.Elements, req.Summing = s.elements, s.sums
	}
	src.askToKeep(req)
	if !src.oneBatch && !s.count && req.Summing == nil {
		likely := likelyItems(req.Limit, float64(slotCount(src.slots))/float64(s.keys.arc().Len()))
		req.FirstPageItems = uint32(min(cmp.Or(likely, scanpool.PageItems), scanpool.PageItems))
		if req.Limit == 0 && !src.started && !s.bySlot {
			req.FirstPageItems, req.FirstPageBytes = s.client.firstPage.Size()
		}
	}
	floor := s.floor().ranges
	if src.keepsPosition() {
		req.Level, req.MaxAgeUs = kvv1.ReadLevel_READ_LEVEL_SESSION, 0
		for _, m := range s.position.ranges {
			floor = raised(floor, shardmap.Arc{From: m.from, To: m.to}, m.version)
		}
	}
	for _, m := range floor {
		req.MinVersions = append(req.MinVersions, &kvv1.ArcVersion{Arc: &kvv1.Arc{From: uint32(m.from), To: uint32(m.to)}, Version: m.version})
	}
	return req
}

func arcsToProto(slots []shardmap.Arc) (pb []*kvv1.Arc) {
	for _, arc := range slots {
		pb = append(pb, &kvv1.Arc{From: uint32(arc.From), To: uint32(arc.To)})
	}
	return pb
}

// likelyItems returns how many of the first limit items a source with the given fraction of the
// slots will rarely exceed, or 0 if that may be all of them. Hashing makes the number binomial, so
// this is the mean plus three standard deviations, plus the item that ends the merge.
func likelyItems(limit uint64, fraction float64) uint64 {
	mean := float64(limit) * fraction
	if n := math.Ceil(mean+3*math.Sqrt(mean*(1-fraction))) + 1; n < float64(limit) {
		return uint64(n)
	}
	return 0
}

// receivePage takes in the next page and returns how many keys it counted.
func (src *scanSource) receivePage(also func([]*scanSource)) (uint64, error) {
	p := new(kvv1.NodeScanPage)
	if err := src.borrowed.Receive(p); err != nil {
		if src.borrowed.Unconfirmed && src.idle.ctx.Err() == nil {
			return 0, errStaleStream
		}
		return 0, streamError(err)
	}
	src.borrowed.Unconfirmed = false
	if src.versions == nil {
		if err := src.acceptSlots(p, also); err != nil {
			return 0, err
		}
	}
	switch {
	case p.GetDone():
		src.pacer.End()
	case p.GetPaced():
		src.pacer = src.borrowed.Pace(len(p.Items))
	}
	if p.GetDone() && p.GetKeptOpen() {
		src.borrowed.Release()
	} else if p.GetDone() {
		// The end of the stream follows at once. Canceling instead would cost another message.
		_ = src.stream.RecvMsg(new(kvv1.NodeScanPage))
	}
	src.accept(p)
	s := src.scan
	s.expirations.note(p.GetFirstExpirations())
	s.expired, s.heldSums = append(s.expired, p.GetExpired()...), append(s.heldSums, p.GetSums()...)
	return p.GetCount(), nil
}

// acceptSlots takes in what the first page says about the slots. Refused slots get a source of
// their own. If the node serves none, the attempt has failed.
func (src *scanSource) acceptSlots(p *kvv1.NodeScanPage, also func([]*scanSource)) error {
	s, node := src.scan, src.retry.probe.try.conn
	src.noteLoad(node, p)
	versions, served, refused, ok := dividedSlots(p, src.slots)
	if !ok {
		return kverr.New(kverr.Internal, "the node's response does not account for every requested slot")
	}
	for _, r := range p.GetRefused() {
		src.retry.updateRoutes(r.GetRecord(), r.GetLeader())
	}
	if len(served) == 0 {
		if src.snapshot != 0 {
			s.loss, src.snapshot = lossAt(node, p.GetSnapshotProblem()), 0
		}
		return wire.ErrorFromProto(p.GetRefused()[0].GetError())
	}
	if len(refused) > 0 {
		node.health.Refused(s.client.now())
		other := src.sibling(refused[0])
		other.assign(share{slots: refused})
		other.routed, other.tried = false, append(slices.Clip(src.tried), node)
		also([]*scanSource{other})
	}
	src.routed, src.share, src.versions = false, share{node, served}, versions
	src.served = Served{By: servedBy(p.GetServed().GetServedBy()), Node: string(node.name())}
	if !src.started {
		s.extendPosition(versions, p.GetServed().GetTimeUs())
	}
	s.sawVersions(versions)
	if known := src.noteSnapshot(p); known {
		return nil
	}
	s.noteView(served, p.GetCheck())
	if p.GetOneMoment() && len(refused) == 0 {
		s.unlocked = served
	}
	return nil
}

// dividedSlots decodes which of the requested slots are served, at which versions, and which are
// refused. It reports whether the two add up, since a gap would silently lose keys.
func dividedSlots(p *kvv1.NodeScanPage, requested []shardmap.Arc) (versions []versionRange, served, refused []shardmap.Arc, ok bool) {
	from, to, at := p.GetServed().GetFrom(), p.GetServed().GetTo(), p.GetServed().GetVersions()
	if len(to) != len(from) || len(at) != len(from) {
		return nil, nil, nil, false
	}
	versions = make([]versionRange, 0, len(from))
	for i := range from {
		arc := shardmap.Arc{From: shardmap.Slot(from[i]), To: shardmap.Slot(to[i])}
		versions, served = joined(versions, versionRange{arc.From, arc.To, at[i]}), appendArc(served, arc)
	}
	for _, r := range p.GetRefused() {
		if r.GetError() == nil {
			return nil, nil, nil, false
		}
		refused = append(refused, shardmap.Arc{From: shardmap.Slot(r.GetSlots().GetFrom()), To: shardmap.Slot(r.GetSlots().GetTo())})
	}
	all := served
	if len(refused) > 0 {
		all, refused = sortedArcs(slices.Concat(served, refused)), sortedArcs(refused)
	}
	return versions, served, refused, slices.Equal(all, requested)
}

// sortedArcs sorts ranges and joins those that are adjacent.
func sortedArcs(arcs []shardmap.Arc) (out []shardmap.Arc) {
	slices.SortFunc(arcs, func(a, b shardmap.Arc) int { return cmp.Compare(a.From, b.From) })
	for _, arc := range arcs {
		out = appendArc(out, arc)
	}
	return out
}

// sawVersions passes the versions of a node's snapshot on to the session and the shard clock.
// A version holds for its whole shard, so it is extended beyond the ends of the scan's slots. Within
// them the node's borders count, because the routes may predate a split. Beyond them such a route
// makes the session ask for more than it has seen, as a session with many ranges does. That is safe:
// a replica that does not reach the version soon serves the read linearizably.
func (s *scan) sawVersions(versions []versionRange) {
	t, scanned := &s.client.topology, s.keys.arc()
	var newest uint64
	for _, m := range versions {
		if newest = max(newest, m.version); s.session == nil {
			continue
		}
		arc := shardmap.Arc{From: m.from, To: m.to}
		if r := t.lookup(m.from); r != nil && m.from == scanned.From {
			arc.From = r.record.Arc.From
		}
		if r := t.lookup(m.to - 1); r != nil && m.to == scanned.To {
			arc.To = r.record.Arc.To
		}
		s.session.saw(s.position.cluster, arc, m.version)
	}
	s.client.shardTime.saw(newest)
}
