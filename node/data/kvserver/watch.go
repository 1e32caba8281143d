package kvserver

import (
	"cmp"
	"context"
	"slices"

	"google.golang.org/protobuf/proto"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/data/watchhub"
	"github.com/ringfort/ringfort/raftstore/state/scan"
	"github.com/ringfort/ringfort/shardmap"
)

// This file serves KV.Watch, as a stream of the hub that has one watch on one shard.

const (
	// watchBytes is about what a frame holds; one version's changes may pass it.
	watchBytes = 256 << 10
	// maxContentBytes keeps a frame or page of several items below gRPC's default limit of 4 MiB.
	maxContentBytes = 4<<20 - 128<<10
)

// hasRoom reports whether a frame of some size takes another event.
func hasRoom(frameBytes, eventBytes int) bool {
	return frameBytes == 0 || frameBytes < watchBytes && frameBytes+eventBytes <= maxContentBytes
}

// Watch implements kvv1.KVServer.
func (s *Server) Watch(r *kvv1.WatchRequest, rpc kvv1.KV_WatchServer) error {
	return s.serveStream(rpc.Context(), watchStream, s.limits.MaxWatches, func(call *serverStream) error {
		err := (&shardWatch{call: call, request: r, send: rpc.Send}).run()
		shard, slot := shardmap.ShardID(r.GetShard()), shardmap.Slot(min(r.GetSlots().GetFrom(), shardmap.Slots-1))
		if a, is := s.redirectAnswer(err, shard, slot); is {
			return call.guardSend(func() error {
				return rpc.Send(&kvv1.WatchFrame{Error: a.Error, Record: a.Record, Leader: a.Leader})
			})
		}
		return err
	})
}

// shardWatch is one Watch call under way.
type shardWatch struct {
	call     *serverStream
	request  *kvv1.WatchRequest
	send     func(*kvv1.WatchFrame) error
	started  bool
	position uint64 // every change up to it has been sent
}

func (w *shardWatch) run() error {
	stream := w.call.server.hub.NewStream(watchhub.EveryConfirmation, w.call.usage)
	defer stream.Close()
	if err := w.create(stream); err != nil {
		return err
	}
	for {
		batch, err := stream.Next(w.call.ctx)
		if err != nil {
			return watchAbandoned(err)
		}
		if err := w.call.pace(batch); err != nil {
			return err
		}
		if err := w.sendBatch(batch); err != nil {
			return err
		}
	}
}

func watchAbandoned(err error) error {
	return kverr.New(kverr.Deadline, "the watch was canceled or timed out: %w", err)
}

func (w *shardWatch) create(stream *watchhub.Stream) error {
	s, r := w.call.server, w.request
	slots, err := slotsOf(r.GetSlots())
	if err != nil {
		return err
	}
	keys, err := s.watchedRange(w.call.ctx, r.GetFrom(), r.GetTo())
	if err != nil {
		return err
	}
	shard := shardmap.ShardID(r.GetShard())
	group, err := s.localGroup(shard, slots.From)
	if err != nil {
		return err
	}
	if err := checkSlots(group.Record(), slots); err != nil {
		return err
	}
	request := watchhub.Request{
		Filter: watchhub.Filter{Ranges: keys, KeysOnly: r.GetKeysOnly(), Patches: r.GetPatches(), Previous: r.GetPrevious()},
		Arcs:   []watchhub.Arc{{Slots: slots, After: r.GetAfterVersion(), FromNow: r.GetFromNow()}},
	}
	return stream.Create([]watchhub.Request{request}, func(shardmap.Slot) watchhub.Location {
		return watchhub.Location{Shard: shard, Slots: slots, Replica: group}
	})
}

// watchedRange validates and authorizes the bounds of a watch, and returns the ranges of its stored keys.
func (s *Server) watchedRange(ctx context.Context, from, to []byte) (stored []watchhub.Range, _ error) {
	span := scan.Spec{Slots: shardmap.Arc{To: shardmap.SlotEnd}, From: from, To: to}
	if err := span.Validate(); err != nil {
		return nil, err
	}
	for _, part := range database.From(ctx).StoreRange(database.Range{From: string(from), To: string(to)}) {
		stored = append(stored, watchhub.Range(part))
	}
	return stored, s.authorizeRange(ctx, VerbWatch, from, to)
}

func (w *shardWatch) sendBatch(batch *watchhub.Batch) error {
	for events := batch.Events; len(events) > 0; {
		var err error
		if events[0].Set != nil {
			events, err = w.sendSets(events)
		} else {
			events, err = events[1:], w.sendControl(&events[0])
		}
		if err != nil {
			return err
		}
	}
	for _, progress := range batch.Progress {
		if err := w.sendFrame(nil, progress.Version); err != nil {
			return err
		}
	}
	return nil
}

// sendSets sends the first sets in one frame, and returns the other events.
func (w *shardWatch) sendSets(events []watchhub.Event) ([]watchhub.Event, error) {
	var sets []*kvv1.ChangeSet
	db := database.From(w.call.ctx)
	for size := 0; len(sets) < len(events) && events[len(sets)].Set != nil && hasRoom(size, events[len(sets)].SetBytes); {
		size += events[len(sets)].SetBytes
		set, err := w.adapt(w.call.server.showSet(w.call.ctx, db, events[len(sets)].Set))
		if err != nil && len(sets) == 0 {
			return nil, err
		}
		if err != nil {
			break // the earlier sets are sent first
		}
		sets = append(sets, set)
	}
	n := len(sets)
	if err := w.call.server.hub.CheckPurged(events[:n]); err != nil {
		return nil, err
	}
	if err := w.sendFrame(sets, sets[n-1].Version); err != nil {
		return nil, err
	}
	w.call.server.countSent(events[:n])
	return events[n:], nil
}

// adapt returns a set in a form that the client cannot misread, or an error if there is none.
func (w *shardWatch) adapt(set *kvv1.ChangeSet) (*kvv1.ChangeSet, error) {
	isCollection := func(c *kvv1.Change) bool { return c.Kind == kvv1.ChangeKind_CHANGE_KIND_COLLECTION }
	switch i := slices.IndexFunc(set.Changes, isCollection); {
	case i < 0 || w.request.GetAnyType():
		return set, nil
	case !w.request.GetKeysOnly():
		// The error names a key, so it needs the same permission as a frame.
		denied := w.call.server.authorizeRange(w.call.ctx, VerbWatch, w.request.GetFrom(), w.request.GetTo())
		return nil, cmp.Or(denied, wire.CollectionInRange(set.Changes[i].Key, set.Changes[i].CollectionType))
	}
	set = proto.CloneOf(set) // streams share their sets
	for _, c := range set.Changes {
		if isCollection(c) {
			c.Kind = kvv1.ChangeKind_CHANGE_KIND_PUT
		}
	}
	return set, nil
}

// sendControl handles the start or the end of the watch, and returns the reason for the end.
func (w *shardWatch) sendControl(e *watchhub.Event) error {
	switch {
	case e.Err == nil:
		w.started = true
		return w.sendFrame(nil, e.Version)
	case w.started && kverr.KindOf(e.Err) == kverr.WrongShard: // the client continues elsewhere from here
		if err := w.sendFrame(nil, e.Version); err != nil {
			return err
		}
	}
	return e.Err
}

// sendFrame sends one frame, if the caller may still see it. There is at least one each second.
func (w *shardWatch) sendFrame(sets []*kvv1.ChangeSet, upTo uint64) error {
	if err := w.call.server.authorizeRange(w.call.ctx, VerbWatch, w.request.GetFrom(), w.request.GetTo()); err != nil { // it may be gone by now
		return err
	}
	w.position = max(w.position, upTo)
	return w.call.guardSend(func() error { return w.send(&kvv1.WatchFrame{Sets: sets, Progress: w.position}) })
}

// countSent counts the changes in events that have been sent.
func (s *Server) countSent(events []watchhub.Event) {
	changes, bytes := 0, 0
	for i := range events {
		changes, bytes = changes+events[i].Deliveries, bytes+events[i].SetBytes
	}
	s.counters.watchChanges.Add(uint64(changes))
	s.counters.watchBytes.Add(uint64(bytes))
}
