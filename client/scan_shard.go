package client

import (
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
)

// This file reads one shard through KV.Scan. That serves slot order, rescues, and
// clusters whose nodes do not have the Ranges service.

// splitByRoute leaves the source with the part of its arc that follows one route from its
// first slot on. It returns sources for the rest, one for each route that is known.
func (src *scanSource) splitByRoute() (others []*scanSource) {
	s, t, rest := src.scan, &src.scan.client.topology, src.arc
	for own := true; rest.From < rest.To; own = false {
		part := rest
		if s.bySlot && s.reverse {
			part.From = t.routeStart(rest)
			rest.To = part.From
		} else {
			part.To = t.routeEnd(rest)
			rest.From = part.To
		}
		if own {
			src.arc = part
			continue
		}
		others = append(others, src.sibling(part))
	}
	return others
}

func (src *scanSource) request(r *route) *kvv1.ScanRequest {
	s := src.scan
	keys, wanted := s.tree.pastChild(s.keys, src.lastKey, s.reverse), s.remaining()
	if s.tree.groups() {
		wanted = 0 // one entry may stand for any number of keys
	}
	req := &kvv1.ScanRequest{
		Shard: uint64(r.record.Shard), ArcEpoch: r.record.ArcEpoch,
		Slots: &kvv1.Arc{From: uint32(src.arc.From), To: uint32(src.arc.To)},
		From:  []byte(keys.from), To: []byte(keys.to), After: src.lastKey,
		Elements: s.elements, Reverse: s.reverse, Order: s.order, Limit: src.limitStream(wanted),
		KeysOnly: s.keysOnly || src.withoutValues, CountOnly: s.count, ForDelete: s.verb == verbDeleteRange,
		Level: s.wireLevel(&s.client.topology), MinVersion: s.floor().most(src.arc), MaxAgeUs: s.maxAge, AnyReplica: s.replicas != replicaLeader || src.retry.probe.try.relay,
		AnyType: true, // see checkTypes
	}
	req.Summing = s.sums.request()
	if src.keepsPosition() {
		req.Level, req.MinVersion, req.MaxAgeUs = kvv1.ReadLevel_READ_LEVEL_SESSION, max(req.MinVersion, src.version), 0
	}
	return req
}

// receiveFromShard takes in the next page and returns how many keys it counted.
func (src *scanSource) receiveFromShard() (uint64, error) {
	s, p := src.scan, new(kvv1.ScanPage)
	if err := src.stream.RecvMsg(p); err != nil {
		return 0, streamError(err)
	}
	if p.GetError() != nil {
		src.retry.updateRoutes(p.GetRecord(), p.GetLeader())
		return 0, wire.ErrorFromProto(p.GetError())
	}
	if err := src.checkTypes(p.GetItems()); err != nil {
		return 0, err
	}
	if !src.started {
		src.version = p.GetVersion()
		s.extendPosition([]versionRange{{src.arc.From, src.arc.To, src.version}})
	}
	if s.session != nil {
		if told, ok := arcOf(p.GetRecord(), src.arc.From); ok {
			src.seen = told
		}
		s.session.saw(s.position.cluster, src.seen, p.GetVersion())
	}
	s.client.shardTime.saw(p.GetVersion())
	src.snapshotMoved = src.snapshotMoved || p.GetVersion() != src.version
	src.served = Served{By: servedBy(p.GetServedBy()), Node: string(src.retry.probe.try.conn.name()), ShardVersion: p.GetVersion()}
	src.accept(p)
	s.sums.accept(p)
	return p.GetCount(), nil
}
