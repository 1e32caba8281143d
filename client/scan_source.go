package client

import (
	"errors"
	"slices"
	"time"

	"google.golang.org/grpc"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// scanIdleTimeout is how long a scan's stream may bring nothing before another node is
// asked; each further time it is twice as long.
const scanIdleTimeout = 5 * time.Second

// errStop ends a scan whose loop wants nothing more.
var errStop = errors.New("stop")

// shardScan is one source of a scan. It reads some slots through one stream at a time, and after
// an interruption it continues after the last key received. If one stream can no longer read all
// its slots, it hands some of them to new sources, which begin after the same key.
//
// A source finds its node in one of two ways. A routed source has one arc and follows the route of
// that shard, like any call. Every other source has slots of any number of shards and reads them
// from a node that has replicas of all of them. It becomes routed when no such node is left.
type shardScan struct {
	scan    *scan
	lastKey []byte // the last key received
	retry   streamRetry

	routed bool
	arc    shardmap.Arc // of a routed source
	share               // of any other; its node is nil until one is chosen
	tried  []*conn      // nodes that have failed to serve the share since the last page

	stream     grpc.ClientStream
	nodeStream // if the stream is of the Ranges service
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

	seen          shardmap.Arc     // what a shard's version holds for: all its slots, as far as known
	version       uint64           // of the shard's snapshot that the first page was of
	snapshotMoved bool             // a later page was of a newer snapshot
	items         []*kvv1.ScanItem // received, not yet taken
	completeItems int              // how many of them, from the first on, have their values
	served        Served
	done          bool // nothing more will be received
}

// newShardScan returns a routed source.
func (s *scan) newShardScan(arc shardmap.Arc) *shardScan {
	st := &shardScan{scan: s, routed: true, arc: arc, retry: newStreamRetry(s.client, s.verb, s.firstSlot(arc), s.replicas)}
	if s.lastProgress == nil {
		s.lastProgress = st.retry.lastProgress
	}
	st.retry.lastProgress = s.lastProgress
	if _, ok := s.ctx.Deadline(); !ok || s.missing != nil {
		st.retry.timeout = s.client.cfg.timeout
	}
	return st
}

// sibling returns a routed source for some of this one's slots, which continues where this one is.
func (st *shardScan) sibling(arc shardmap.Arc) *shardScan {
	other := st.scan.newShardScan(arc)
	other.lastKey, other.started, other.version = st.lastKey, st.started, st.version
	return other
}

// owns reports whether the source reads a slot.
func (st *shardScan) owns(slot shardmap.Slot) bool {
	if st.routed {
		return st.arc.Contains(slot)
	}
	return slices.ContainsFunc(st.slots, func(arc shardmap.Arc) bool { return arc.Contains(slot) })
}

// next makes sure that there is an item to take, and returns false at the end. It passes the
// sources that it hands slots to on to also.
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
	st.completeItems = max(0, st.completeItems-1)
	item := Item{
		Key: string(i.GetKey()), Value: i.GetValue(), Version: i.GetVersion(), Expires: shardInstant(i.GetExpiresUs()),
		Ephemeral: i.GetEphemeral(), Served: st.served,
	}
	if m, ok := findRange(st.versions, shardmap.SlotOf(i.GetKey())); ok {
		item.Served.ShardVersion = m.version
	}
	return item
}

// receive gets the next page, from whichever node has it, and returns how many keys it
// counted.
func (st *shardScan) receive(also func([]*shardScan)) (counted uint64, err error) {
	*st.retry.lastProgress = st.scan.client.now() // time that a slow loop took does not count
	for {
		if err := st.open(also); err != nil || st.done {
			return 0, err
		}
		disarm := st.idle.arm(scanIdleTimeout << min(st.retry.probe.timeouts, 4))
		if st.viaRanges {
			counted, err = st.receiveFromNode(also)
		} else {
			counted, err = st.receiveFromShard()
		}
		if disarm(); err == nil {
			return counted, nil
		}
		if st.idle.fired() {
			st.retry.probe.timeouts++
			err = idleError(scanIdleTimeout)
		}
		st.close()
		if err := st.afterFailure(err, also); err != nil {
			return 0, err
		}
	}
}

// open begins a stream at a node that has the source's slots, unless one is open.
func (st *shardScan) open(also func([]*shardScan)) error {
	if st.stream != nil {
		return nil
	}
	for st.skipRead(); !st.done; st.skipRead() {
		if !st.routed && (st.node == nil || !st.scan.ranges) {
			also(st.chooseNodes())
		}
		var err error
		if st.routed {
			service, r, final := st.retry.connect(st.scan.ctx)
			if final != nil {
				return st.giveUp(final, also)
			}
			if rest := st.splitByRoute(); len(rest) > 0 {
				also(rest)
			}
			err = st.begin(service, r)
		} else {
			if final := st.retry.ended(st.scan.ctx); final != nil {
				return final
			}
			err = st.beginAtNode()
		}
		if err == nil {
			return nil
		}
		if err := st.afterFailure(err, also); err != nil {
			return err
		}
	}
	return nil
}

// begin sends the request. The route is nil unless the source is routed.
func (st *shardScan) begin(service *services, r *route) (err error) {
	s := st.scan
	st.planStream()
	st.idle, st.nodeStream = newIdleTimeout(s.ctx), nodeStream{viaRanges: s.ranges}
	disarm := st.idle.arm(st.openTimeout())
	if st.viaRanges {
		st.stream, err = st.requestFromNode(service)
	} else {
		st.stream, err = service.Scan(st.idle.ctx, st.request(r))
	}
	if disarm(); err != nil {
		if err = streamError(err); st.idle.ctx.Err() != nil {
			err = errNoStream
			st.retry.probe.lastErr = err // also if it was the caller's deadline that ended the wait
		}
		st.close()
		return err
	}
	s.streamOpened(st)
	s.report.Streams++
	if st.started {
		s.report.Resumed++
	}
	st.seeks, st.examined, st.seen = 0, 0, st.arc
	return nil
}

// openTimeout bounds opening a stream. gRPC itself would wait for as long as the connection has
// all the streams that the node allows.
func (st *shardScan) openTimeout() time.Duration {
	if st.retry.timeout == 0 {
		return scanIdleTimeout
	}
	left := st.retry.timeout - (st.scan.client.now() - *st.retry.lastProgress)
	return min(scanIdleTimeout, max(left, connectTimeout))
}

var errNoStream = kverr.New(kverr.Unavailable,
	"no stream became free in time: the connection has reached the node's limit of concurrent streams; "+
		"end some scans or watches of this client, or use another client")

func (st *shardScan) close() {
	st.idle.cancel(nil)
	st.stream = nil
	st.scan.streamClosed(st)
}

// afterFailure prepares the next attempt, or returns the error that ends the scan.
func (st *shardScan) afterFailure(cause error, also func([]*shardScan)) error {
	s, kind := st.scan, kverr.KindOf(cause)
	if kind == kverr.Format && st.viaRanges { // the node does not have the service
		s.ranges, st.viaRanges = false, false
		return nil
	}
	if kind == kverr.Overloaded {
		if st.overloaded { // the first time a pause may be enough
			s.closeSome(st.retry.probe.try.conn)
		}
		st.overloaded = true
	}
	if !st.routed {
		if kind == kverr.Internal { // the damage may be this node's alone
			kind, cause = kverr.Unavailable, kverr.New(kverr.Unavailable, "%w", cause)
		}
		st.leaveNode(kind)
	}
	if err := st.retry.afterFailure(s.ctx, cause); err != nil {
		return st.giveUp(err, also)
	}
	return nil
}

// skipRead leaves out the slots that were read already.
func (st *shardScan) skipRead() {
	s := st.scan
	st.done = st.done || s.tree.pastChild(s.keys, st.lastKey, s.reverse).nothing
	if !st.routed {
		return
	}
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

// limitStream notes and returns how many items the next stream may bring, or 0 for any number.
func (st *shardScan) limitStream(wanted uint64) uint64 {
	st.sentLimit = wanted
	if st.batchItems > 0 && (wanted == 0 || st.batchItems < wanted) {
		st.sentLimit = st.batchItems
	}
	return st.sentLimit
}

// floor returns the versions that the caller requires at the session level.
func (s *scan) floor() Token {
	switch {
	case s.inSession:
		return s.session.Token()
	case s.token != nil:
		return *s.token
	}
	return Token{}
}

// keepsPosition reports whether the next stream must be at least as new as the scan's token. The
// token has the first page's versions, so a later stream must not read an older snapshot, except
// to rescue data. Those versions also meet a staleness bound, which counts from the call.
func (st *shardScan) keepsPosition() bool {
	return st.started && st.scan.level != kvv1.ReadLevel_READ_LEVEL_LINEARIZABLE && !st.scan.rescues()
}

// page is what the pages of both services have in common.
type page interface {
	GetItems() []*kvv1.ScanItem
	GetLast() []byte
	GetDone() bool
	GetSeeks() uint64
	GetExamined() uint64
}

// accept takes in a page.
func (st *shardScan) accept(p page) {
	s := st.scan
	st.retry.progressed()
	st.started, st.overloaded, st.tried = true, false, nil
	s.report.Seeks += p.GetSeeks() - st.seeks
	s.report.Examined += p.GetExamined() - st.examined
	st.seeks, st.examined = p.GetSeeks(), p.GetExamined()
	received, last := uint64(len(p.GetItems())), p.GetLast()
	if st.items = p.GetItems(); s.tree.groups() && !st.viaRanges {
		st.items, last = s.tree.fold(st.items, st.lastKey), nil
	}
	st.completeItems = len(st.items)
	switch {
	case len(last) > 0:
		st.lastKey = last
	case len(st.items) > 0:
		st.lastKey = st.items[len(st.items)-1].GetKey()
	}
	switch {
	case st.oneBatch && len(st.items) > 0:
		// A node is done also when it has sent as many as it was told to.
		st.done = p.GetDone() && received < st.sentLimit
		st.close()
		st.trimBatch()
	case p.GetDone():
		st.done = true
		st.close()
	}
}
