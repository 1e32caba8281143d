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

// scanSource is one source of a scan. It reads some slots through one stream at a time, and after
// an interruption it continues after the last key received. If one stream can no longer read all
// its slots, it hands some of them to new sources, which begin after the same key.
//
// A source finds its node in one of two ways. A routed source has one arc and follows the route of
// that shard, like any call. Every other source has slots of any number of shards and reads them
// from a node that has replicas of all of them. It becomes routed when no such node is left.
type scanSource struct {
	scan    *scan
	lastKey []byte // the last key received
	retry   streamRetry

	routed   bool
	arc      shardmap.Arc // of a routed source
	share                 // of any other; its node is nil until one is chosen
	tried    []*conn      // nodes that have failed to serve the share since the last page
	snapshot uint64       // the kept one on the share's node, or 0
	pin      *pin         // while it waits for a node that no other can simply replace

	stream     grpc.ClientStream
	nodeStream // if the stream is of the Ranges service
	idle       idleTimeout
	started    bool // a stream has brought a page before
	overloaded bool // a node refused it as overloaded, since the last page
	seeks      uint64
	examined   uint64

	keepsStream   bool   // its stream stays open until the source is read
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

// newSource returns a routed source.
func (s *scan) newSource(arc shardmap.Arc) *scanSource {
	src := &scanSource{scan: s, routed: true, arc: arc, retry: newStreamRetry(s.client, s.verb, s.firstSlot(arc), s.replicas)}
	if s.lastProgress == nil {
		s.lastProgress = src.retry.lastProgress
	}
	src.retry.lastProgress = s.lastProgress
	if _, ok := s.ctx.Deadline(); !ok || s.missing != nil {
		src.retry.timeout = s.client.cfg.timeout
	}
	return src
}

// sibling returns a routed source for some of this one's slots, which continues where this one is.
func (src *scanSource) sibling(arc shardmap.Arc) *scanSource {
	other := src.scan.newSource(arc)
	other.lastKey, other.started, other.version = src.lastKey, src.started, src.version
	return other
}

// owns reports whether the source reads a slot.
func (src *scanSource) owns(slot shardmap.Slot) bool {
	if src.routed {
		return src.arc.Contains(slot)
	}
	return slices.ContainsFunc(src.slots, func(arc shardmap.Arc) bool { return arc.Contains(slot) })
}

// next makes sure that there is an item to take, and returns false at the end. It passes the
// sources that it hands slots to on to also.
func (src *scanSource) next(also func([]*scanSource)) (bool, error) {
	for len(src.items) == 0 {
		if src.done {
			src.releasePlace()
			return false, nil
		}
		if _, err := src.receive(also); err != nil {
			return false, err
		}
	}
	return true, nil
}

// take returns the next item. REQUIRES: there is one.
func (src *scanSource) take() Item {
	i := src.items[0]
	src.items[0] = nil
	src.items = src.items[1:]
	src.completeItems = max(0, src.completeItems-1)
	item := itemOf(i, src.served)
	if item.describe(i.GetCollection()); src.scan.elements {
		item.Value = i.GetValue()
	}
	if m, ok := findRange(src.versions, shardmap.SlotOf(i.GetKey())); ok {
		item.Served.ShardVersion = m.version
	}
	return item
}

func itemOf(i *kvv1.ScanItem, served Served) Item {
	return Item{
		Key: string(i.GetKey()), Value: i.GetValue(), Version: i.GetVersion(), Expires: shardInstant(i.GetExpiresUs()),
		Ephemeral: i.GetEphemeral(), Served: served,
	}
}

// receive gets the next page, from whichever node has it, and returns how many keys it
// counted.
func (src *scanSource) receive(also func([]*scanSource)) (counted uint64, err error) {
	*src.retry.lastProgress = src.scan.client.now() // time that a slow loop took does not count
	for {
		if err := src.open(also); err != nil || src.done {
			return 0, err
		}
		node, began := src.retry.probe.try.conn, src.scan.client.now()
		idleFor, stay := src.watchNode()
		disarm := src.idle.arm(idleFor)
		if src.viaRanges {
			counted, err = src.receiveFromNode(also)
		} else {
			counted, err = src.receiveFromShard()
		}
		err = stay(err)
		if disarm(); err == nil {
			now := src.scan.client.now()
			node.health.Responded(now, now-began)
			src.unpin()
			return counted, nil
		}
		if src.idle.fired() {
			src.retry.probe.timeouts++
			err = idleError(idleFor)
		}
		if src.close(); err == errStaleStream {
			continue
		}
		if err := src.afterFailure(err, also); err != nil {
			return 0, err
		}
	}
}

// watchNode ends the wait for a page if the source should leave its node. It also returns how long the
// stream may be silent, which is longer if the stream may be all that keeps a snapshot open.
func (src *scanSource) watchNode() (idleFor time.Duration, stop func(error) error) {
	idleFor = scanIdleTimeout << min(src.retry.probe.timeouts, 4)
	src.pinToNode()
	if src.pin == nil {
		return idleFor, src.retry.leaveIfTroubled(src.idle.cancel)
	}
	return 2 * idleFor, src.pin.watch(src.scan.ctx, src.retry.timeout, src.idle.cancel)
}

// open begins a stream at a node that has the source's slots, unless one is open.
func (src *scanSource) open(also func([]*scanSource)) error {
	if src.stream != nil {
		return nil
	}
	for src.skipRead(); !src.done; src.skipRead() {
		if !src.routed && (src.node == nil || !src.scan.ranges) {
			also(src.chooseNodes())
		}
		var err error
		if src.routed {
			service, r, final := src.retry.connect(src.scan.ctx)
			if final != nil {
				return src.giveUp(final, also)
			}
			if rest := src.splitByRoute(); len(rest) > 0 {
				also(rest)
			}
			err = src.begin(service, r)
		} else {
			if final := src.retry.ended(src.scan.ctx); final != nil {
				return final
			}
			src.pinToNode()
			err = src.beginAtNode()
		}
		if err == nil {
			return nil
		}
		if err := src.afterFailure(err, also); err != nil {
			return err
		}
	}
	return nil
}

// begin sends the request. The route is nil unless the source is routed.
func (src *scanSource) begin(service *services, r *route) (err error) {
	s := src.scan
	src.planStream()
	src.idle, src.nodeStream = newIdleTimeout(s.ctx), nodeStream{viaRanges: s.ranges}
	disarm := src.idle.arm(src.openTimeout())
	if src.viaRanges {
		src.stream, err = src.requestFromNode(service)
	} else {
		src.stream, err = service.Scan(src.idle.ctx, src.request(r))
	}
	if disarm(); err != nil {
		if err = streamError(err); src.idle.ctx.Err() != nil {
			err = errNoStream
			src.retry.probe.lastErr = err // also if it was the caller's deadline that ended the wait
		}
		src.close()
		return err
	}
	s.streamOpened(src)
	s.report.Streams++
	if src.started {
		s.report.Resumed++
	}
	src.seeks, src.examined, src.seen = 0, 0, src.arc
	return nil
}

// openTimeout bounds opening a stream. gRPC itself would wait for as long as the connection has
// all the streams that the node allows.
func (src *scanSource) openTimeout() time.Duration {
	if src.retry.timeout == 0 {
		return scanIdleTimeout
	}
	left := src.retry.timeout - (src.scan.client.now() - *src.retry.lastProgress)
	return min(scanIdleTimeout, max(left, connectTimeout))
}

var errNoStream = kverr.New(kverr.Unavailable,
	"no stream became free in time: the connection has reached the node's limit of concurrent streams; "+
		"end some scans or watches of this client, or use another client")

func (src *scanSource) close() {
	src.idle.cancel(nil)
	src.pacer.End()
	src.stream = nil
	src.scan.streamClosed(src)
}

// afterFailure prepares the next attempt, or returns the error that ends the scan.
func (src *scanSource) afterFailure(cause error, also func([]*scanSource)) error {
	s, kind := src.scan, kverr.KindOf(cause)
	if kind == kverr.Format && src.viaRanges && !s.forCheck { // the node does not have the service
		s.ranges, src.viaRanges = false, false
		return nil
	}
	if kind == kverr.Overloaded {
		if src.overloaded { // the first time a pause may be enough
			s.closeSome(src.retry.probe.try.conn)
		}
		src.overloaded = true
	}
	stays := src.staysPinned(kind)
	if src.pin != nil && src.pin.substitute != nil {
		src.moveToSubstitute(also)
		return nil
	}
	if !src.routed && !stays {
		if kind == kverr.Internal { // the damage may be this node's alone
			kind, cause = kverr.Unavailable, kverr.New(kverr.Unavailable, "%w", cause)
		}
		src.leaveNode(kind)
	}
	if err := src.retry.afterFailure(s.ctx, cause); err != nil {
		return src.giveUp(err, also)
	}
	return nil
}

// skipRead leaves out the slots that were read already.
func (src *scanSource) skipRead() {
	s := src.scan
	src.done = src.done || s.tree.pastChild(s.keys, src.lastKey, s.reverse).nothing
	if !src.routed {
		return
	}
	if s.order == kvv1.ScanOrder_SCAN_ORDER_SLOT && len(src.lastKey) > 0 {
		if slot := shardmap.SlotOf(src.lastKey); s.reverse {
			src.arc.To = min(src.arc.To, slot+1)
		} else {
			src.arc.From = max(src.arc.From, slot)
		}
	}
	src.done = src.done || src.arc.From >= src.arc.To
	if !src.done {
		src.retry.probe.slot = s.firstSlot(src.arc)
	}
}

// limitStream notes and returns how many items the next stream may bring, or 0 for any number.
func (src *scanSource) limitStream(wanted uint64) uint64 {
	src.sentLimit = wanted
	if src.batchItems > 0 && (wanted == 0 || src.batchItems < wanted) {
		src.sentLimit = src.batchItems
	}
	return src.sentLimit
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
func (src *scanSource) keepsPosition() bool {
	return src.started && src.scan.level != kvv1.ReadLevel_READ_LEVEL_LINEARIZABLE && !src.scan.rescues()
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
func (src *scanSource) accept(p page) {
	s := src.scan
	src.retry.progressed()
	src.started, src.overloaded, src.tried = true, false, nil
	s.report.Seeks += p.GetSeeks() - src.seeks
	s.report.Examined += p.GetExamined() - src.examined
	src.seeks, src.examined = p.GetSeeks(), p.GetExamined()
	received, last := uint64(len(p.GetItems())), p.GetLast()
	if src.items = p.GetItems(); s.tree.groups() && !src.viaRanges {
		src.items, last = s.tree.fold(src.items, src.lastKey), nil
	}
	src.completeItems = len(src.items)
	switch {
	case len(last) > 0:
		src.lastKey = last
	case s.elements: // the items are the beginning of a collection, which another stream must repeat
	case len(src.items) > 0:
		src.lastKey = src.items[len(src.items)-1].GetKey()
	}
	switch {
	case src.oneBatch && len(src.items) > 0:
		// A node is done also when it has sent as many as it was told to.
		src.done = p.GetDone() && received < src.sentLimit
		src.close()
		src.trimBatch()
	case p.GetDone():
		src.done = true
		src.close()
	}
}
