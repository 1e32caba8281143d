package client

import (
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
)

// This file reads one shard through KV.Scan. That serves slot order, single slots, and
// clusters whose nodes do not have the Ranges service.

// splitByRoute leaves the scan with the part of its arc that follows one route from its
// first slot on. It returns scans of the rest, one for each route that is known.
func (st *shardScan) splitByRoute() (others []*shardScan) {
	s, t, rest := st.scan, &st.scan.client.topology, st.arc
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
			st.arc = part
			continue
		}
		others = append(others, st.sibling(part))
	}
	return others
}

func (st *shardScan) request(r *route) *kvv1.ScanRequest {
	s := st.scan
	keys, wanted := s.tree.pastChild(s.keys, st.lastKey, s.reverse), s.remaining()
	if s.tree.groups() {
		wanted = 0 // one entry may stand for any number of keys
	}
	req := &kvv1.ScanRequest{
		Shard: uint64(r.record.Shard), ArcEpoch: r.record.ArcEpoch,
		Slots: &kvv1.Arc{From: uint32(st.arc.From), To: uint32(st.arc.To)},
		From:  []byte(keys.from), To: []byte(keys.to), After: st.lastKey,
		Reverse: s.reverse, Order: s.order, Limit: st.limitStream(wanted),
		KeysOnly: s.keysOnly || st.withoutValues, CountOnly: s.count, ForDelete: s.verb == verbDeleteRange,
		Level: s.level, MinVersion: s.floor().most(st.arc), MaxAgeUs: s.maxAge, AnyReplica: s.replicas != replicaLeader,
	}
	if st.keepsPosition() {
		req.Level, req.MinVersion, req.MaxAgeUs = kvv1.ReadLevel_READ_LEVEL_SESSION, max(req.MinVersion, st.version), 0
	}
	return req
}

// receiveFromShard takes in the next page and returns how many keys it counted.
func (st *shardScan) receiveFromShard() (uint64, error) {
	s, p := st.scan, new(kvv1.ScanPage)
	if err := st.stream.RecvMsg(p); err != nil {
		return 0, streamError(err)
	}
	if p.GetError() != nil {
		st.retry.updateRoutes(p.GetRecord(), p.GetLeader())
		return 0, wire.ErrorFromProto(p.GetError())
	}
	if !st.started {
		st.version = p.GetVersion()
		s.extendPosition([]versionRange{{st.arc.From, st.arc.To, st.version}})
	}
	if s.session != nil {
		if told, ok := arcOf(p.GetRecord(), st.arc.From); ok {
			st.seen = told
		}
		s.session.saw(s.position.cluster, st.seen, p.GetVersion())
	}
	s.client.shardTime.saw(p.GetVersion())
	st.snapshotMoved = st.snapshotMoved || p.GetVersion() != st.version
	st.served = Served{By: servedBy(p.GetServedBy()), Node: string(st.retry.probe.try.conn.name()), ShardVersion: p.GetVersion()}
	st.accept(p)
	return p.GetCount(), nil
}
