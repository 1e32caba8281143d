package client

import (
	"context"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client/internal/watchmux"
	"github.com/ringfort/ringfort/shardmap"
)

// openStream gives a shard watch a leg of its own, a call of KV.Watch. That call takes one range
// and no event types, so the loop discards what the watch did not ask for.
func (t *shardWatch) openStream(n *conn, service kvv1.KVClient) {
	w, record, keys := t.watch, t.outage.route.record, t.watch.hull()
	request := &kvv1.WatchRequest{
		Shard: uint64(record.Shard), ArcEpoch: record.ArcEpoch, Slots: t.slots(),
		From: []byte(keys.from), To: []byte(keys.to),
		AfterVersion: t.version, FromNow: !t.positioned, KeysOnly: w.keysOnly, Patches: w.patches, Previous: w.previousValues,
		AnyType: true, // see checkTypes
	}
	ctx, cancel := context.WithCancel(w.ctx)
	t.leg = &leg{watch: w, node: n, shards: 1, cancel: cancel}
	s := &shardStream{leg: t.leg, arc: t.arc, feed: &watchmux.Feed{Shard: record.Shard}}
	w.spawnLocked(func() { s.leg.Broken(s.run(ctx, service, request)) })
}

// shardStream reports the frames of one KV.Watch call to its leg as a shared stream would.
type shardStream struct {
	leg    *leg
	arc    shardmap.Arc
	feed   *watchmux.Feed
	frames int
}

// run returns why the stream has ended. The leg may have no shard left by then.
func (s *shardStream) run(ctx context.Context, service kvv1.KVClient, request *kvv1.WatchRequest) error {
	c := newIdleTimeout(ctx)
	defer c.cancel(nil)
	opened := c.arm(watchmux.OpenTimeout)
	stream, err := service.Watch(c.ctx, request)
	if !opened() {
		return watchmux.ErrNoStream
	}
	for err == nil {
		var frame *kvv1.WatchFrame
		disarm := c.arm(watchIdleTimeout)
		frame, err = stream.Recv()
		if disarm(); err == nil && !s.accept(frame) {
			return context.Canceled
		}
	}
	if c.fired() {
		return watchmux.ErrSilent
	}
	return err
}

// accept returns false if the frame was the last one, or the watch has ended.
func (s *shardStream) accept(frame *kvv1.WatchFrame) bool {
	if frame.GetError() != nil {
		s.leg.Ended(s.arc, &kvv1.WatchEnded{Error: frame.Error, Record: frame.Record, Leader: frame.Leader, Version: s.feed.Progress()})
		return false
	}
	sets := frame.GetSets()
	if s.frames++; s.frames == 1 {
		version := frame.GetProgress()
		if len(sets) > 0 {
			version = min(version, sets[0].GetVersion()-1)
		}
		s.leg.Started(s.arc, version, s.feed)
	}
	for _, set := range sets {
		s.leg.Changed(s.arc, set, false)
	}
	s.feed.SetProgress(frame.GetProgress())
	if s.frames == 2 { // a replica sends the first frame even without a quorum
		s.leg.Confirmed(s.arc, s.feed)
	}
	return len(sets) == 0 || !s.leg.waitsForLoop() || s.leg.watch.awaitLoop()
}
