package client

import (
	"iter"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/client/internal/watchmux"
	"github.com/ringfort/ringfort/shardmap"
)

// leg is the way by which some shards of a watch receive changes from one node: a subscription on
// the node's shared stream, or one shard's stream of its own (watch_stream.go). Both report to the
// methods of watchmux.Sink.
type leg struct {
	watch  *watch
	node   *conn
	shards int // that are on it; guarded by the lock of the watch

	mux    *watchmux.Mux // nil for a stream of its own
	sub    *watchmux.Subscription
	cancel func() // ends a stream of its own, or the observation of the node's health
}

// subscribeLocked adds shards to the watch's leg on the shared stream of a node.
func (w *watch) subscribeLocked(n *conn, mux *watchmux.Mux, shards []*shardWatch) error {
	l := w.legs[n]
	if l == nil || l.mux != mux {
		l = &leg{watch: w, node: n, mux: mux}
		var err error
		if l.sub, err = mux.Subscribe(w.filter(), l); err != nil {
			return err
		}
		w.legs[n], l.cancel = l, n.health.Observe(l.evade)
	}
	arcs := make([]*kvv1.WatchArc, len(shards))
	for i, t := range shards {
		t.leg = l
		arcs[i] = &kvv1.WatchArc{Slots: t.slots(), AfterVersion: t.version, FromNow: !t.positioned, FromTime: t.positioned && w.since != nil}
	}
	l.shards += len(shards)
	l.sub.Add(arcs)
	return nil
}

func (t *shardWatch) slots() *kvv1.Arc {
	return &kvv1.Arc{From: uint32(t.arc.From), To: uint32(t.arc.To)}
}

func (w *watch) filter() watchmux.Filter {
	f := watchmux.Filter{KeysOnly: w.keysOnly, Patches: w.patches, Previous: w.previousValues, Flushes: w.flushes}
	for _, r := range w.ranges {
		f.Ranges = append(f.Ranges, &kvv1.WatchRange{From: []byte(r.from), To: []byte(r.to)})
	}
	for _, t := range w.types {
		f.Kinds = append(f.Kinds, changeKinds[t])
		if t == EventPut && !w.anyType() {
			f.Kinds = append(f.Kinds, changeKinds[EventCollection])
		}
	}
	return f
}

// close is called when the last shard has left.
func (l *leg) close() {
	if l.cancel(); l.sub == nil {
		return
	}
	l.sub.Cancel()
	if l.watch.legs[l.node] == l {
		delete(l.watch.legs, l.node)
	}
}

// evadeEvery keeps watches from circling among overloaded nodes.
const evadeEvery = 2 * time.Second

// evade moves the shards off a node that is no longer healthy, if all of them have a healthy replica. A
// stream of its own does not do that, because the node keeps its history only while it is connected.
func (l *leg) evade() {
	w := l.watch
	w.mu.Lock()
	defer w.mu.Unlock()
	now := w.client.now()
	if w.stopped || l.shards == 0 || now < w.staysUntil {
		return
	}
	for t := range l.within(allSlots) {
		if !l.node.replaceable(w.client.topology.lookup(t.arc.From).replicas()) {
			return
		}
	}
	w.staysUntil = now + evadeEvery
	cause := l.node.streamTrouble()
	for t := range l.within(allSlots) {
		t.fail(l.node, cause)
	}
}

// waitsForLoop reports whether the leg reads no further while the loop is busy, so that it never
// overflows. A node does not do that, because it could not account for what gRPC buffers.
func (l *leg) waitsForLoop() bool { return l.sub == nil && !l.watch.nodeMemory }

var allSlots = shardmap.Arc{To: shardmap.Slots}

// within yields the leg's shard watches in an arc, under the lock of the watch. If the node knows
// of a split that the client does not, they are split first.
func (l *leg) within(arc shardmap.Arc) iter.Seq[*shardWatch] {
	return func(yield func(*shardWatch) bool) {
		w := l.watch
		for i := w.indexLocked(arc.From); i < len(w.shards) && w.shards[i].arc.From < arc.To; i++ {
			if t := w.shards[i]; t.leg == l && t.split(arc.From) == nil {
				if t.split(arc.To); !yield(t) {
					return
				}
			}
		}
	}
}

// Started implements watchmux.Sink.
func (l *leg) Started(arc shardmap.Arc, version uint64, feed *watchmux.Feed) {
	l.watch.mu.Lock()
	defer l.watch.mu.Unlock()
	for t := range l.within(arc) {
		t.start(version, feed)
	}
}

// Confirmed implements watchmux.Sink.
func (l *leg) Confirmed(arc shardmap.Arc, feed *watchmux.Feed) {
	l.watch.mu.Lock()
	defer l.watch.mu.Unlock()
	for t := range l.within(arc) {
		if t.feed == feed {
			t.confirmed = true
			t.served(feed.Shard)
		}
	}
}

// Changed implements watchmux.Sink.
func (l *leg) Changed(arc shardmap.Arc, set *kvv1.ChangeSet, shared bool) {
	w := l.watch
	w.mu.Lock()
	defer w.mu.Unlock()
	i := w.indexLocked(arc.From)
	if i == len(w.shards) || w.shards[i].leg != l || w.shards[i].feed == nil {
		return
	}
	if refusal := w.shards[i].accept(set, shared); refusal != nil {
		l.overflow(refusal)
	}
}

// Reached implements watchmux.Sink.
func (l *leg) Reached(arc shardmap.Arc, version uint64) {
	l.watch.mu.Lock()
	defer l.watch.mu.Unlock()
	for t := range l.within(arc) {
		t.progressTo(version)
	}
	l.watch.noteMovedLocked()
}

// Ended implements watchmux.Sink.
func (l *leg) Ended(arc shardmap.Arc, end *kvv1.WatchEnded) {
	w := l.watch
	(&streamRetry{client: w.client}).updateRoutes(end.GetRecord(), end.GetLeader())
	w.mu.Lock()
	defer w.mu.Unlock()
	cause := wire.ErrorFromProto(end.GetError())
	if cause == nil {
		cause = errNoReason
	}
	for t := range l.within(arc) {
		t.progressTo(end.GetVersion())
		t.fail(l.node, cause)
	}
}

// Broken implements watchmux.Sink.
func (l *leg) Broken(err error) {
	l.watch.mu.Lock()
	defer l.watch.mu.Unlock()
	switch err {
	case watchmux.ErrSilent:
		err = errWatchSilent
	case watchmux.ErrNoStream:
		err = errNoStream
	default:
		err = streamError(err)
	}
	for t := range l.within(allSlots) {
		t.fail(l.node, err)
	}
}

// overflow cancels a leg for whose changes the watch has no room, since waiting for the loop would
// block the other watches on the stream. Its shards resume from their positions.
func (l *leg) overflow(refusal error) {
	w := l.watch
	switch {
	case !w.memory.Charged(): // the loop is not behind: other clients of the node hold the memory
		for t := range l.within(allSlots) {
			t.fail(l.node, refusal)
		}
	case w.isFeed() && !w.nodeMemory:
		// Nodes keep extra history for a backup or a mirror, but only while it is connected. So it
		// changes to streams of its own, which can wait for the loop.
		w.ownStreams = true
		for t := range l.within(allSlots) {
			t.seek()
		}
	default:
		l.pause()
	}
}

// isFeed reports whether the watch is of all keys and values.
func (w *watch) isFeed() bool { return w.ranges[0] == keyRange{} && !w.keysOnly }

// pause takes the shards off the leg until the loop has emptied the queue. That time is no outage.
func (l *leg) pause() {
	w := l.watch
	var paused []*shardWatch
	for t := range l.within(allSlots) {
		t.leave()
		t.endOutage()
		paused = append(paused, t)
	}
	w.pushLocked(delivery{reached: func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		for _, t := range paused {
			t.seek()
		}
	}})
}
