package kvtest

import (
	"context"
	"errors"
	"slices"
	"sync"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
)

// watchesService injects faults into the shared watch streams of the node's server.
type watchesService struct {
	kvv1.UnimplementedWatchesServer
	server *Server
}

func (w watchesService) Stream(rpc kvv1.Watches_StreamServer) error {
	ctx, end := context.WithCancelCause(rpc.Context())
	st := &watchStream{
		Watches_StreamServer: rpc, server: w.server, ctx: ctx, end: end,
		commands: make(chan *kvv1.WatchCommands), delayed: make(map[uint64]bool), dropped: make(map[uint64]bool),
	}
	w.server.running.Go(st.receive)
	err := w.server.node.Watches().Stream(st)
	st.sending.Lock() // nothing may be sent after the handler has returned
	defer st.sending.Unlock()
	if end(nil); errors.Is(context.Cause(ctx), errLost) {
		return errLost
	}
	return err
}

// watchStream is a client's stream as the node sees it: without the watches that are refused or
// still delayed.
type watchStream struct {
	kvv1.Watches_StreamServer
	server   *Server
	ctx      context.Context
	end      context.CancelCauseFunc
	commands chan *kvv1.WatchCommands
	sending  sync.Mutex

	mu      sync.Mutex
	delayed map[uint64]bool // the ids that got a fault and have not been canceled
	dropped map[uint64]bool // the ids whose first change breaks the stream
}

func (st *watchStream) Context() context.Context { return st.ctx }

func (st *watchStream) Recv() (*kvv1.WatchCommands, error) {
	select {
	case frame := <-st.commands:
		return frame, nil
	case <-st.ctx.Done():
		return nil, context.Cause(st.ctx)
	}
}

func (st *watchStream) receive() {
	for {
		frame, err := st.Watches_StreamServer.Recv()
		if err != nil {
			st.end(err)
			return
		}
		frame.Creates = slices.DeleteFunc(frame.Creates, st.intercept)
		st.mu.Lock()
		for _, id := range frame.Cancels {
			delete(st.delayed, id)
		}
		st.mu.Unlock()
		st.forward(frame)
	}
}

func (st *watchStream) forward(frame *kvv1.WatchCommands) {
	select {
	case st.commands <- frame:
	case <-st.ctx.Done():
	}
}

// intercept reports whether a fault keeps a create from the node, at least for now.
func (st *watchStream) intercept(create *kvv1.WatchCreate) bool {
	faults := st.server.faults.inject(Watch, func(m *Match) bool {
		return slices.ContainsFunc(create.Ranges, func(r *kvv1.WatchRange) bool { return m.fitsRange(r.From, r.To) })
	})
	st.mu.Lock()
	defer st.mu.Unlock()
	if faults.drop {
		st.dropped[create.Id] = true
	}
	if faults.delay == nil && faults.refusal == nil {
		return false
	}
	st.delayed[create.Id] = true
	st.server.running.Go(func() { st.serve(create, faults) })
	return true
}

func (st *watchStream) serve(create *kvv1.WatchCreate, faults injected) {
	st.server.wait(st.ctx, faults.delay)
	st.mu.Lock()
	wanted := st.delayed[create.Id]
	st.mu.Unlock()
	switch {
	case !wanted:
	case faults.refusal == nil:
		st.forward(&kvv1.WatchCommands{Creates: []*kvv1.WatchCreate{create}})
	default:
		frame := new(kvv1.WatchEvents)
		for _, arc := range create.Arcs {
			ended := &kvv1.WatchEnded{Error: faults.refusal.Error}
			frame.Events = append(frame.Events, &kvv1.WatchEvent{Ids: []uint64{create.Id}, Slots: arc.Slots, Ended: ended})
		}
		_ = st.Send(frame) // it fails when the stream is over
	}
}

func (st *watchStream) Send(frame *kvv1.WatchEvents) error {
	st.mu.Lock()
	for _, event := range frame.Events {
		if event.Set != nil && slices.ContainsFunc(event.Ids, func(id uint64) bool { return st.dropped[id] }) {
			st.end(errLost)
		}
	}
	st.mu.Unlock()
	st.sending.Lock()
	defer st.sending.Unlock()
	if st.ctx.Err() != nil {
		return context.Cause(st.ctx)
	}
	return st.Watches_StreamServer.Send(frame)
}
