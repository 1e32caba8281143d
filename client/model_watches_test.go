package client

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/shardmap"
)

// onBothWatchServices runs a test in two bubbles: with a stream for each shard, and with shared streams.
func onBothWatchServices(t *testing.T, test func(*testing.T, modelMaker)) {
	t.Run("KV.Watch", func(t *testing.T) { bubble(t, func(t *testing.T) { test(t, newModel) }) })
	t.Run("Watches.Stream", func(t *testing.T) { bubble(t, func(t *testing.T) { test(t, withSharedWatches) }) })
}

// withSharedWatches returns a model whose nodes serve watches only on shared streams.
func withSharedWatches(t *testing.T, nodes, shards int) *model {
	m := newModel(t, nodes, shards)
	for _, n := range m.w.nodes {
		n.watch, n.watches = nil, m.sharedWatches
	}
	return m
}

type fakeWatches struct {
	kvv1.UnimplementedWatchesServer
	node *fakeNode
}

func (f fakeWatches) Stream(st kvv1.Watches_StreamServer) error {
	f.node.waitThawed()
	if f.node.watches == nil {
		return f.UnimplementedWatchesServer.Stream(st)
	}
	return f.node.watches(f.node, st)
}

// modelWatches is one call of Watches.Stream. It serves each piece with model.watch, so the hooks of
// modelStreams apply: a status from them ends the piece, and any other error the whole stream.
type modelWatches struct {
	model  *model
	node   *fakeNode
	ctx    context.Context
	end    context.CancelCauseFunc
	frames chan *kvv1.WatchEvents

	mu     sync.Mutex
	pieces []*modelPiece // that have not ended
	feeds  uint64
}

func (m *model) sharedWatches(n *fakeNode, st kvv1.Watches_StreamServer) error {
	w := &modelWatches{model: m, node: n, frames: make(chan *kvv1.WatchEvents)}
	w.ctx, w.end = context.WithCancelCause(st.Context())
	defer w.end(nil)
	go func() { w.end(w.receive(st)) }()
	heartbeat := time.Tick(time.Second)
	for frame := (&kvv1.WatchEvents{Limits: &kvv1.WatchLimits{}}); ; {
		n.waitThawed()
		if err := st.Send(frame); err != nil {
			return err
		}
		select {
		case frame = <-w.frames:
		case <-heartbeat:
			frame = &kvv1.WatchEvents{}
		case <-w.ctx.Done():
			return context.Cause(w.ctx)
		}
	}
}

func (w *modelWatches) receive(st kvv1.Watches_StreamServer) error {
	for {
		commands, err := st.Recv()
		if err != nil {
			return err
		}
		w.node.waitThawed()
		for _, create := range commands.GetCreates() {
			for _, arc := range create.GetArcs() {
				for _, r := range w.model.divideWatch(create, arc) {
					go w.addPiece(create.GetId(), r).run()
				}
			}
		}
		w.removePieces(func(p *modelPiece) bool { return slices.Contains(commands.GetCancels(), p.id) })
	}
}

// divideWatch returns a request for each shard of an arc. The model knows only watches of one range.
func (m *model) divideWatch(create *kvv1.WatchCreate, arc *kvv1.WatchArc) (requests []*kvv1.WatchRequest) {
	m.mu.Lock()
	defer m.mu.Unlock()
	keys := create.GetRanges()[0]
	for from := arc.GetSlots().GetFrom(); from < arc.GetSlots().GetTo(); {
		record := m.shardOf(shardmap.Slot(from)).record
		to := min(arc.GetSlots().GetTo(), uint32(record.Arc.To))
		requests = append(requests, &kvv1.WatchRequest{
			Shard: uint64(record.Shard), Slots: &kvv1.Arc{From: from, To: to}, From: keys.GetFrom(), To: keys.GetTo(),
			AfterVersion: arc.GetAfterVersion(), FromNow: arc.GetFromNow(), KeysOnly: create.GetKeysOnly(),
		})
		from = to
	}
	return requests
}

func (w *modelWatches) addPiece(id uint64, r *kvv1.WatchRequest) *modelPiece {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, p := range w.pieces {
		if held := p.request.Slots; p.id == id && held.From < r.Slots.To && r.Slots.From < held.To {
			w.model.w.t.Errorf("watch %d asks for the slots %v while it has %v", id, r.Slots, held)
		}
	}
	w.feeds++
	p := &modelPiece{stream: w, id: id, feed: w.feeds, request: r}
	p.ctx, p.cancel = context.WithCancel(w.ctx)
	w.pieces = append(w.pieces, p)
	return p
}

func (w *modelWatches) removePieces(which func(*modelPiece) bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.pieces = slices.DeleteFunc(w.pieces, func(p *modelPiece) bool {
		if which(p) {
			p.cancel()
		}
		return which(p)
	})
}

func (w *modelWatches) send(frame *kvv1.WatchEvents) error {
	select {
	case w.frames <- frame:
		return nil
	case <-w.ctx.Done():
		return w.ctx.Err()
	}
}

// modelPiece turns the frames of model.watch into the events of a shared stream.
type modelPiece struct {
	grpc.ServerStream // for the methods that model.watch does not call
	stream            *modelWatches
	id, feed          uint64
	request           *kvv1.WatchRequest
	ctx               context.Context
	cancel            context.CancelFunc

	started bool
	ended   kvv1.WatchEnded // what to report if it ends now
}

func (p *modelPiece) Context() context.Context { return p.ctx }

func (p *modelPiece) run() {
	err := p.stream.model.watch(p.stream.node, p.request, p)
	if p.ctx.Err() != nil {
		return
	}
	if _, isStatus := status.FromError(err); !isStatus {
		p.stream.end(err)
		return
	}
	if err != nil {
		p.ended.Error = wire.ErrorToProto(wire.ErrorFromStatus(err, wire.Unsent))
	}
	p.stream.removePieces(func(other *modelPiece) bool { return other == p })
	_ = p.stream.send(&kvv1.WatchEvents{Events: []*kvv1.WatchEvent{{Ids: []uint64{p.id}, Slots: p.request.Slots, Ended: &p.ended}}})
}

func (p *modelPiece) Send(frame *kvv1.WatchFrame) error {
	if frame.Error != nil {
		p.ended.Error, p.ended.Record = frame.Error, frame.Record
		return nil
	}
	out := new(kvv1.WatchEvents)
	if p.started { // a replica starts a piece even without a quorum, but reports no progress then
		out.Progress = []*kvv1.WatchProgress{{Feed: p.feed, Version: frame.Progress}}
	} else {
		out.Events = []*kvv1.WatchEvent{{Started: &kvv1.WatchStarted{Shard: p.request.Shard, Feed: p.feed, Version: p.start(frame)}}}
	}
	for _, set := range frame.Sets {
		out.Events = append(out.Events, &kvv1.WatchEvent{Set: set})
	}
	for _, e := range out.Events {
		e.Ids, e.Slots = []uint64{p.id}, p.request.Slots
	}
	p.started, p.ended.Version = true, frame.Progress
	return p.stream.send(out)
}

// start returns the version after which the changes in the first frame follow.
func (p *modelPiece) start(first *kvv1.WatchFrame) uint64 {
	switch {
	case !p.request.FromNow:
		return p.request.AfterVersion
	case len(first.Sets) > 0:
		return first.Sets[0].Version - 1
	}
	return first.Progress
}
