package kvserver

import (
	"context"
	"slices"
	"sync"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/data/watchhub"
	"github.com/ringfort/ringfort/node/limits/userlimit"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// watchPermissions is the state of a stream's permission checks.
type watchPermissions struct {
	// version is that of the permissions which the watches last passed. Only the sender uses it.
	version uint64
	// creating is held from the check of a new watch until it is registered, so that the check
	// after a change of permissions cannot miss it.
	creating sync.Mutex
}

// receive carries out the client's commands, and returns why there are no more.
func (w *sharedWatches) receive(ctx context.Context) error {
	for {
		if err := w.stream.AwaitRoom(ctx); err != nil {
			return err
		}
		commands, err := w.rpc.Recv()
		if err != nil {
			return err
		}
		if err := w.create(ctx, commands.GetCreates()); err != nil {
			return err
		}
		for _, id := range commands.GetCancels() {
			w.stream.Cancel(id)
		}
		for _, id := range slices.Compact(slices.Sorted(slices.Values(commands.GetPolls()))) {
			if err := w.stream.AwaitRoom(ctx); err != nil {
				return err
			}
			w.stream.Poll(id)
		}
	}
}

func (w *sharedWatches) create(ctx context.Context, creates []*kvv1.WatchCreate) error {
	admitted, refusal := w.call.usage.AdmitBatch(len(creates), func(int) userlimit.Cost { return userlimit.Cost{Requests: 1} })
	if refusal != nil {
		defer refusal.Wait(ctx) // delays the next commands
	}
	w.permissions.creating.Lock()
	defer w.permissions.creating.Unlock()
	requests := make([]watchhub.Request, len(creates))
	for i, c := range creates {
		arcs, err := watchedArcs(c)
		if err != nil {
			return err
		}
		requests[i] = watchhub.Request{ID: c.GetId(), Arcs: arcs}
		if i < admitted {
			requests[i].Filter, requests[i].Refusal = w.filter(c)
		} else {
			requests[i].Refusal = refusal
		}
	}
	return w.stream.Create(requests, w.server.locateForWatch)
}

func watchedArcs(c *kvv1.WatchCreate) ([]watchhub.Arc, error) {
	if len(c.GetArcs()) == 0 {
		return nil, kverr.New(kverr.Invalid, "watch %d names no slots", c.GetId())
	}
	arcs := make([]watchhub.Arc, len(c.GetArcs()))
	for i, a := range c.GetArcs() {
		slots, err := slotsOf(a.GetSlots())
		if err != nil {
			return nil, err
		}
		if i > 0 && slots.From < arcs[i-1].Slots.To {
			return nil, kverr.New(kverr.Invalid, "the slot ranges of watch %d overlap or are not in ascending order", c.GetId())
		}
		arcs[i] = watchhub.Arc{Slots: slots, After: a.GetAfterVersion(), FromNow: a.GetFromNow(), FromTime: a.GetFromTime()}
	}
	return arcs, nil
}

// filter validates and authorizes what a watch asks for.
func (w *sharedWatches) filter(c *kvv1.WatchCreate) (watchhub.Filter, error) {
	f := watchhub.Filter{KeysOnly: c.GetKeysOnly(), Patches: c.GetPatches(), Previous: c.GetPrevious(), Flushes: c.GetFlushes()}
	if n := len(c.GetRanges()); n == 0 || n > MaxWatchRanges {
		return f, kverr.New(kverr.Invalid, "the watch has %d key ranges; it needs at least one, and the limit is %d", n, MaxWatchRanges)
	}
	for _, kind := range c.GetKinds() {
		if _, known := kvv1.ChangeKind_name[int32(kind)]; !known || kind == kvv1.ChangeKind_CHANGE_KIND_UNSPECIFIED || kind == kvv1.ChangeKind_CHANGE_KIND_FLUSH {
			return f, kverr.New(kverr.Invalid, "the kind of change %d is not supported by this node", kind)
		}
		f.Kinds = f.Kinds.With(state.ChangeKind(kind))
	}
	for _, r := range c.GetRanges() {
		keys, err := w.server.watchedRange(w.call.ctx, r.GetFrom(), r.GetTo())
		if err != nil {
			return f, err
		}
		f.Ranges = append(f.Ranges, keys...)
	}
	return f, nil
}

// locateForWatch returns the local replica that has a slot, or else the slots to refuse with it.
func (s *Server) locateForWatch(slot shardmap.Slot) watchhub.Location {
	if g, ok := s.opts.Shards.LocalFor(slot); ok {
		if rec := g.Record(); rec.Arc.Contains(slot) {
			return watchhub.Location{Shard: rec.Shard, Slots: rec.Arc, Replica: g, Seams: sync.OnceValue(g.Seams)}
		}
	}
	if rec, ok := s.recordFor(slot, shardmap.Record{}); ok && rec.Arc.Contains(slot) {
		return watchhub.Location{Shard: rec.Shard, Slots: rec.Arc, Err: notHere(rec.Shard)}
	}
	return watchhub.Location{Slots: shardmap.Arc{From: slot, To: shardmap.SlotEnd},
		Err: kverr.New(kverr.Unavailable, "this node does not know which shard has slot %d; retry or use another node", slot)}
}
