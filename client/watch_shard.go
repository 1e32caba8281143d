package client

import (
	"context"
	"errors"
	"slices"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// watchIdleTimeout is how long a watch's stream may bring nothing: nodes
	// report their progress more often than that.
	watchIdleTimeout = 5 * time.Second
	// watchUnreachableTimeout is how long a shard may be out of reach before the watch
	// ends with ErrUnavailable.
	watchUnreachableTimeout = time.Minute
	// stallAfter is how long it may be out of reach before WithStalls tells.
	stallAfter = 3 * time.Second
)

// shardWatch follows one arc of a watch, in one shard, by one stream after the other.
type shardWatch struct {
	watch      *watch
	arc        shardmap.Arc
	version    uint64 // every change up to it was delivered
	positioned bool   // version is set; otherwise the watch begins now
	// compacted are the nodes that do not remember the changes after version.
	compacted []*conn
	// incomplete: a Reset of the arc has begun and was interrupted. Only another Reset
	// makes up for that.
	incomplete bool
	retry      streamRetry
	stalled    bool    // an event says so
	stallEvent Changes // while it waits in the watch's stallEvents
}

func (t *shardWatch) run() {
	w := t.watch
	t.retry = newStreamRetry(w.client, verbWatch, t.arc.From, w.replicas)
	t.retry.timeout = watchUnreachableTimeout
	if w.stalls {
		t.retry.onFailure = func(cause error) { t.noteStall(&t.retry, cause) }
	}
	var err error
	if t.incomplete {
		err = t.resync()
	}
	for err == nil {
		err = t.runStream()
		var final *Error
		switch {
		case err == errStop || errors.As(err, &final):
		case kverr.KindOf(err) == kverr.Compacted:
			err = t.handleCompacted(err)
		default:
			err = t.retry.afterFailure(w.ctx, err)
		}
	}
	if err == errStop {
		return
	}
	to := w.out
	if !t.positioned {
		to = w.ready
	}
	w.deliver(to, delivery{err: err})
}

// noteStall adds an event, once, when the shard could not be watched or reset for some
// time.
func (t *shardWatch) noteStall(k *streamRetry, cause error) {
	if t.stalled || t.watch.client.now()-*k.lastProgress < stallAfter {
		return
	}
	t.stalled = true
	err := callError(&k.probe, ErrUnavailable, cause)
	t.watch.stallEvents.add(t, Changes{Kind: Stalled, Err: err, Shard: err.Shard, arc: t.arc})
}

// noteResume adds an event when the shard can be watched again.
func (t *shardWatch) noteResume(shard uint64) {
	if t.stalled {
		t.stalled = false
		t.watch.stallEvents.add(t, Changes{Kind: Resumed, Shard: shard, arc: t.arc})
	}
}

// runStream serves one stream and returns how it ended: errStop when the loop has ended.
func (t *shardWatch) runStream() error {
	w := t.watch
	t.retry.probe.slot = t.arc.From
	service, r, err := t.open()
	if err != nil {
		return err
	}
	t.handRest(w.client.topology.routeEnd(t.arc))
	c := newIdleTimeout(w.ctx)
	defer c.cancel(nil)
	stream, err := service.Watch(c.ctx, t.request(r))
	if err != nil {
		return streamError(err)
	}
	for first := true; ; first = false {
		disarm := c.arm(watchIdleTimeout)
		frame, err := stream.Recv()
		disarm()
		switch {
		case c.fired():
			w.client.log.Debug("watch: closing an unresponsive stream")
			return idleError(watchIdleTimeout)
		case err != nil:
			return streamError(err)
		case frame.GetError() != nil:
			t.retry.updateRoutes(frame.GetRecord(), frame.GetLeader())
			return wire.ErrorFromProto(frame.GetError())
		}
		t.compacted = nil
		// A replica needs no quorum to confirm a position that it is given, so such a frame
		// neither ends a stall nor, unless it brings something new, restarts the timeout.
		serving, before := !first || !t.positioned, t.version
		if serving {
			t.noteResume(uint64(r.record.Shard))
		}
		if !t.accept(frame) {
			return errStop
		}
		if serving || t.version > before {
			t.retry.progressed() // only now: time that a slow loop took does not count
		}
	}
}

// open connects to where the stream should come from. When nodes have forgotten the
// changes, the others are asked one after the other.
func (t *shardWatch) open() (kvv1.KVClient, *route, error) {
	service, r, err := t.retry.connect(t.watch.ctx)
	if err != nil || len(t.compacted) == 0 {
		return service, r, err
	}
	for _, n := range r.conns {
		if slices.Contains(t.compacted, n) {
			continue
		}
		service, err := n.awaitReady(t.watch.ctx)
		if err != nil {
			t.compacted = append(t.compacted, n) // it cannot be asked
			continue
		}
		t.retry.probe.try.conn, t.retry.probe.lastNode = n, n
		return service, r, nil
	}
	return nil, nil, kverr.Compacted
}

// handleCompacted decides what follows when a node does not remember the changes after
// version. nil means that the next attempt may begin.
func (t *shardWatch) handleCompacted(cause error) error {
	w := t.watch
	if err := t.retry.ended(w.ctx); err != nil {
		return err
	}
	if n := t.retry.probe.try.conn; !slices.Contains(t.compacted, n) {
		t.compacted = append(t.compacted, n)
	}
	r := w.client.topology.lookup(t.arc.From)
	for _, n := range r.replicas() {
		if !slices.Contains(t.compacted, n) {
			return nil
		}
	}
	if !w.resync {
		return callError(&t.retry.probe, ErrCompacted, cause)
	}
	t.compacted = nil
	return t.resync()
}

// handRest leaves this watch with the slots before to, and starts another one for the rest,
// if there is any.
func (t *shardWatch) handRest(to shardmap.Slot) {
	if to >= t.arc.To {
		return
	}
	other := &shardWatch{
		arc: shardmap.Arc{From: to, To: t.arc.To}, version: t.version, positioned: t.positioned, incomplete: t.incomplete, stalled: t.stalled,
	}
	t.watch.stallEvents.split(t, other)
	t.watch.watchShard(other)
	t.arc.To = to
}

func (t *shardWatch) request(r *route) *kvv1.WatchRequest {
	w := t.watch
	return &kvv1.WatchRequest{
		Shard: uint64(r.record.Shard), ArcEpoch: r.record.ArcEpoch,
		Slots: &kvv1.Arc{From: uint32(t.arc.From), To: uint32(t.arc.To)},
		From:  []byte(w.keys.from), To: []byte(w.keys.to),
		AfterVersion: t.version, FromNow: !t.positioned, KeysOnly: w.keysOnly,
	}
}

// accept hands on what a frame brings, and returns false when the loop has ended.
func (t *shardWatch) accept(frame *kvv1.WatchFrame) bool {
	w := t.watch
	w.client.shardTime.saw(frame.GetProgress())
	if !t.positioned {
		t.positioned, t.version = true, frame.GetProgress()
		if sets := frame.GetSets(); len(sets) > 0 {
			t.version = min(t.version, sets[0].GetVersion()-1)
		}
		if !w.deliver(w.ready, delivery{changes: Changes{Version: t.version, arc: t.arc}}) {
			return false
		}
	}
	for _, set := range frame.GetSets() {
		if set.GetVersion() <= t.version {
			continue // the replica began earlier than asked
		}
		t.version = set.GetVersion()
		d := delivery{changes: Changes{Kind: ChangeSet, Version: t.version, Events: eventsOf(set), arc: t.arc}, advances: true}
		copy(d.changes.TxnID[:], set.GetTxnId())
		d.changes.TxnSlots = int(set.GetTxnSlots())
		d.hidden = len(d.changes.Events) == 0
		if !w.deliver(w.out, d) {
			return false
		}
	}
	if p := frame.GetProgress(); p > t.version {
		t.version = p
		d := delivery{changes: Changes{Kind: Progress, Version: p, arc: t.arc}, advances: true, hidden: !w.progress}
		return w.deliver(w.out, d)
	}
	return true
}

func eventsOf(set *kvv1.ChangeSet) []Event {
	events := make([]Event, len(set.GetChanges()))
	for i, c := range set.GetChanges() {
		events[i] = eventOf(c)
	}
	return events
}

// The parts of a reset are bounded by number and, roughly, by bytes.
const (
	resetItems = 512
	resetBytes = 256 << 10
)

// resync gives out what the arc holds now as a Reset, and continues from where that was
// read. nil means that the next attempt may begin.
func (t *shardWatch) resync() error {
	for {
		if whole, err := t.sendReset(); err != nil || whole {
			return err
		}
	}
}

// sendReset gives out one Reset. whole is false if the scan was interrupted and something
// has changed since: a part of an older snapshot and one of a newer have no common
// position. Then the Reset has to begin again.
func (t *shardWatch) sendReset() (whole bool, err error) {
	w := t.watch
	ctx, cancel := context.WithCancel(w.ctx)
	defer cancel()
	report := new(ScanReport)
	s := &scan{client: w.client, verb: verbWatch, ctx: ctx, keys: w.keys}
	s.report, s.bySlot, s.keysOnly = report, true, w.keysOnly
	st := s.newShardScan(t.arc)
	st.retry.timeout = watchUnreachableTimeout
	if w.stalls {
		st.retry.onFailure = func(cause error) { t.noteStall(&st.retry, cause) }
	}
	part := resetPart{shard: t, scan: st, first: true}
	for {
		ok, err := st.next(func([]*shardScan) {
			// The slots behind belong to another shard, and nothing of them was given out:
			// this scan goes by slot. Another shard watch follows them, and resets them if
			// the Reset has begun.
			t.handRest(st.arc.To)
		})
		if err != nil {
			return false, err
		}
		t.noteResume(uint64(st.retry.probe.try.shard))
		if st.snapshotMoved {
			return false, nil
		}
		if !ok {
			break
		}
		if !part.add(st.take()) {
			return false, errStop
		}
	}
	t.version = st.version
	if !part.flush(true) {
		return false, errStop
	}
	t.retry.progressed()
	return true, nil
}

// resetPart gathers items until there are enough for the loop.
type resetPart struct {
	shard *shardWatch
	scan  *shardScan
	first bool
	items []Item
	bytes int
}

// add returns false when the loop has ended.
func (p *resetPart) add(item Item) bool {
	p.items = append(p.items, item)
	p.bytes += len(item.Key) + len(item.Value)
	if len(p.items) < resetItems && p.bytes < resetBytes {
		return true
	}
	return p.flush(false)
}

func (p *resetPart) flush(last bool) bool {
	d := delivery{advances: last, changes: Changes{
		Kind: Reset, Version: p.scan.version, Items: p.items, First: p.first, Last: last, arc: p.shard.arc,
	}}
	p.items, p.bytes, p.first = nil, 0, false
	p.shard.incomplete = !last
	return p.shard.watch.deliver(p.shard.watch.out, d)
}

func eventOf(c *kvv1.Change) Event {
	e := Event{Key: string(c.GetKey()), Value: c.GetValue(), Expires: shardInstant(c.GetExpiresUs()), Ephemeral: c.GetEphemeral()}
	switch c.GetKind() {
	case kvv1.ChangeKind_CHANGE_KIND_PUT:
		e.Type = EventPut
	case kvv1.ChangeKind_CHANGE_KIND_DELETE:
		e.Type = EventDelete
	case kvv1.ChangeKind_CHANGE_KIND_EXPIRE:
		e.Type = EventExpire
	case kvv1.ChangeKind_CHANGE_KIND_DEADLINE:
		e.Type = EventDeadline
	}
	return e
}
