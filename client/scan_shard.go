package client

import (
	"errors"
	"time"

	"google.golang.org/grpc"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// scanIdleTimeout is how long a scan's stream may bring nothing before another node is
// asked; each further time it is twice as long.
const scanIdleTimeout = 5 * time.Second

// errStop ends a scan whose loop wants nothing more.
var errStop = errors.New("stop")

// shardScan scans one arc, which was always in one shard since its scan began. After an
// interruption it goes on behind the last key received. If other shards have a part of the
// arc by then, that part gets a shardScan of its own, which begins behind the same key.
type shardScan struct {
	scan    *scan
	arc     shardmap.Arc
	seen    shardmap.Arc // what its pages' version holds for: the shard's, as far as known
	lastKey []byte       // the last key received
	retry   streamRetry

	stream     grpc.ServerStreamingClient[kvv1.ScanPage]
	idle       idleTimeout
	started    bool // a stream has brought a page before
	overloaded bool // a node refused it as overloaded, since the last page
	seeks      uint64
	examined   uint64

	keepsStream   bool   // its stream stays open until the shard is read
	oneBatch      bool   // the stream brings one batch for the merge, no more
	oneItem       bool   // … of one item, with its value
	batchItems    uint64 // items of the batch; 0 for any number
	sentLimit     uint64 // limit that the node was given; 0 for none
	withoutValues bool   // it brings keys only, though the scan wants values

	version       uint64           // of the snapshot that the first page was of
	snapshotMoved bool             // a later page was of a newer snapshot
	items         []*kvv1.ScanItem // received, not yet taken
	completeItems int              // how many of them, from the first on, have their values
	served        Served
	done          bool // nothing more will be received
}

func (s *scan) newShardScan(arc shardmap.Arc) *shardScan {
	st := &shardScan{scan: s, arc: arc, retry: newStreamRetry(s.client, s.verb, s.firstSlot(arc), s.replicas)}
	if s.lastProgress == nil {
		s.lastProgress = st.retry.lastProgress
	}
	st.retry.lastProgress = s.lastProgress
	if _, ok := s.ctx.Deadline(); !ok || s.missing != nil {
		st.retry.timeout = s.client.cfg.timeout
	}
	return st
}

// next makes sure that there is an item to take, and returns false at the end. When the arc
// turns out to lie in several shards, this scan keeps the first part, and also gets the
// scans of the others.
func (st *shardScan) next(also func([]*shardScan)) (bool, error) {
	for len(st.items) == 0 {
		if st.done {
			st.releasePlace()
			return false, nil
		}
		if _, err := st.receive(also); err != nil {
			return false, err
		}
	}
	return true, nil
}

// take returns the next item. REQUIRES: there is one.
func (st *shardScan) take() Item {
	i := st.items[0]
	st.items[0] = nil
	st.items = st.items[1:]
	st.completeItems--
	return Item{
		Key: string(i.GetKey()), Value: i.GetValue(), Version: i.GetVersion(), Expires: shardInstant(i.GetExpiresUs()),
		Ephemeral: i.GetEphemeral(), Served: st.served,
	}
}

// receive gets the next page, from whichever node has it, and returns how many keys it
// counted.
func (st *shardScan) receive(also func([]*shardScan)) (counted uint64, err error) {
	*st.retry.lastProgress = st.scan.client.now() // time that a slow loop took does not count
	for {
		if st.stream == nil {
			if err := st.open(also); err != nil {
				return 0, err
			}
		}
		if st.done {
			return 0, nil
		}
		disarm := st.idle.arm(scanIdleTimeout << min(st.retry.probe.timeouts, 4))
		page, err := st.stream.Recv()
		disarm()
		switch {
		case err == nil && page.GetError() == nil:
			st.accept(page)
			return page.GetCount(), nil
		case err == nil:
			st.retry.updateRoutes(page.GetRecord(), page.GetLeader())
			err = wire.ErrorFromProto(page.GetError())
		case st.idle.fired():
			st.retry.probe.timeouts++
			err = idleError(scanIdleTimeout)
		default:
			err = streamError(err)
		}
		st.close()
		if kverr.KindOf(err) == kverr.Overloaded {
			if st.overloaded { // the first time a pause may be enough
				st.scan.closeSome(st.retry.probe.try.conn)
			}
			st.overloaded = true
		}
		if err := st.retry.afterFailure(st.scan.ctx, err); err != nil {
			return 0, st.giveUp(err, also)
		}
	}
}

// open begins a stream at a node that has the arc's shard.
func (st *shardScan) open(also func([]*shardScan)) error {
	s := st.scan
	for {
		st.skipRead()
		if st.done {
			return nil
		}
		service, r, err := st.retry.connect(s.ctx)
		if err != nil {
			return st.giveUp(err, also)
		}
		if rest := st.splitByRoute(); len(rest) > 0 {
			also(rest)
		}
		st.planStream()
		st.idle = newIdleTimeout(s.ctx)
		st.stream, err = service.Scan(st.idle.ctx, st.request(r))
		if err == nil {
			s.streamOpened(st)
			s.report.Streams++
			if st.started {
				s.report.Resumed++
			}
			st.seeks, st.examined, st.seen = 0, 0, st.arc
			return nil
		}
		st.close()
		if err := st.retry.afterFailure(s.ctx, streamError(err)); err != nil {
			return st.giveUp(err, also)
		}
	}
}

func (st *shardScan) close() {
	st.idle.cancel(nil)
	st.stream = nil
	st.scan.streamClosed(st)
}

// skipRead leaves out the slots that were read already.
func (st *shardScan) skipRead() {
	s := st.scan
	if s.order == kvv1.ScanOrder_SCAN_ORDER_SLOT && len(st.lastKey) > 0 {
		if slot := shardmap.SlotOf(st.lastKey); s.reverse {
			st.arc.To = min(st.arc.To, slot+1)
		} else {
			st.arc.From = max(st.arc.From, slot)
		}
	}
	st.done = st.done || st.arc.From >= st.arc.To
	if !st.done {
		st.retry.probe.slot = s.firstSlot(st.arc)
	}
}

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
		other := s.newShardScan(part)
		other.lastKey, other.started, other.version = st.lastKey, st.started, st.version
		others = append(others, other)
	}
	return others
}

func (st *shardScan) request(r *route) *kvv1.ScanRequest {
	s := st.scan
	req := &kvv1.ScanRequest{
		Shard: uint64(r.record.Shard), ArcEpoch: r.record.ArcEpoch,
		Slots: &kvv1.Arc{From: uint32(st.arc.From), To: uint32(st.arc.To)},
		From:  []byte(s.keys.from), To: []byte(s.keys.to), After: st.lastKey,
		Reverse: s.reverse, Order: s.order, Limit: s.remaining(),
		KeysOnly: s.keysOnly || st.withoutValues, CountOnly: s.count, ForDelete: s.verb == verbDeleteRange,
		Level: s.level, MaxAgeUs: s.maxAge, AnyReplica: s.replicas != replicaLeader,
	}
	if st.batchItems > 0 && (req.Limit == 0 || st.batchItems < req.Limit) {
		req.Limit = st.batchItems
	}
	st.sentLimit = req.Limit
	if s.level == kvv1.ReadLevel_READ_LEVEL_SESSION {
		switch {
		case s.inSession:
			req.MinVersion = s.session.Token().most(st.arc)
		case s.token != nil:
			req.MinVersion = s.token.most(st.arc)
		}
	}
	// The token has the first page's version, so a later stream must not read an older snapshot,
	// except to rescue data. That version also meets a staleness bound, which counts from the call.
	rescue := s.missing != nil && s.level == kvv1.ReadLevel_READ_LEVEL_ANY
	if st.started && s.level != kvv1.ReadLevel_READ_LEVEL_LINEARIZABLE && !rescue {
		req.Level, req.MinVersion, req.MaxAgeUs = kvv1.ReadLevel_READ_LEVEL_SESSION, max(req.MinVersion, st.version), 0
	}
	return req
}

// accept takes in a page.
func (st *shardScan) accept(page *kvv1.ScanPage) {
	s := st.scan
	st.retry.progressed()
	st.overloaded = false
	if !st.started {
		st.started, st.version = true, page.GetVersion()
		at := &s.report.position
		at.cluster, at.exact = s.client.topology.cluster(), true
		at.ranges = raised(at.ranges, st.arc, page.GetVersion())
	}
	if s.session != nil {
		if told, ok := arcOf(page.GetRecord(), st.arc.From); ok {
			st.seen = told
		}
		s.session.saw(s.client.topology.cluster(), st.seen, page.GetVersion())
	}
	s.client.shardTime.saw(page.GetVersion())
	s.report.Seeks += page.GetSeeks() - st.seeks
	s.report.Examined += page.GetExamined() - st.examined
	st.seeks, st.examined = page.GetSeeks(), page.GetExamined()
	st.snapshotMoved = st.snapshotMoved || page.GetVersion() != st.version
	st.items, st.completeItems = page.GetItems(), len(page.GetItems())
	st.served = Served{By: servedBy(page.GetServedBy()), Node: string(st.retry.probe.try.conn.name()), ShardVersion: page.GetVersion()}
	switch {
	case len(page.GetLast()) > 0:
		st.lastKey = page.GetLast()
	case len(st.items) > 0:
		st.lastKey = st.items[len(st.items)-1].GetKey()
	}
	switch {
	case st.oneBatch && len(st.items) > 0:
		// A node is done also when it has sent as many as it was told to.
		st.done = page.GetDone() && uint64(len(st.items)) < st.sentLimit
		st.close()
		st.trimBatch()
	case page.GetDone():
		st.done = true
		st.close()
	}
}
