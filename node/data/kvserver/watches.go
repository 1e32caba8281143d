package kvserver

import (
	"context"
	"errors"
	"io"
	"runtime"
	"slices"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/data/watchhub"
	"github.com/ringfort/ringfort/shardmap"
)

// This file serves kv.v1.Watches and sends its events. watchcommands.go reads its commands.

const (
	// MaxWatchRanges bounds the key ranges of one watch.
	MaxWatchRanges = 256
	// watchQueueBytes is what may wait for one stream before its watches read from the history.
	watchQueueBytes = 1 << 20
	// watchMemoryShare lets the watches themselves take a quarter of MaxClientMemory.
	watchMemoryShare = 4
)

func (s *Server) newHub() *watchhub.Hub {
	return watchhub.New(watchhub.Options{
		Self: s.opts.Self, MaxWatches: s.limits.MaxNodeWatches, MaxStreamWatches: s.limits.MaxStreamWatches,
		MaxWatchBytes: s.limits.MaxClientMemory / watchMemoryShare, QueueBytes: watchQueueBytes,
		Memory: s.memory, History: s.opts.History, Budget: s.budget, Cores: runtime.GOMAXPROCS(0),
		Leads:    func(shard shardmap.ShardID) bool { return s.Leader(shard).Node == s.opts.Self },
		NoMemory: func() error { return s.noteRefusal(watchStream, s.refuseForMemory()) },
		AtLimit:  func(format string, args ...any) error { return s.atLimit(watchStream, format, args...) },
	})
}

// Watches returns the kv.v1.Watches service, which Register includes.
func (s *Server) Watches() kvv1.WatchesServer { return watchesService{server: s} }

type watchesService struct {
	kvv1.UnimplementedWatchesServer
	server *Server
}

// Stream implements kvv1.WatchesServer.
func (service watchesService) Stream(rpc kvv1.Watches_StreamServer) error {
	s := service.server
	return s.serveStream(rpc.Context(), sharedWatchStream, s.limits.MaxStreams, func(call *serverStream) error {
		w := &sharedWatches{call: call, server: s, rpc: rpc, db: database.From(call.ctx), stream: s.hub.NewStream(watchhub.Heartbeat, call.usage)}
		w.permissions.version = s.permissionsVersion()
		defer w.stream.Close()
		ctx, end := context.WithCancelCause(call.ctx)
		defer end(nil)
		call.readers.Go(func() { end(w.receive(ctx)) })
		if err := w.sendAll(ctx); !errors.Is(err, io.EOF) {
			return err
		}
		return nil
	})
}

// sharedWatches is one Watches.Stream call under way.
type sharedWatches struct {
	call        *serverStream
	server      *Server
	rpc         kvv1.Watches_StreamServer
	stream      *watchhub.Stream
	db          database.Number
	permissions watchPermissions
}

func (w *sharedWatches) sendAll(ctx context.Context) error {
	limits := &w.server.limits
	err := w.send(&kvv1.WatchEvents{Limits: &kvv1.WatchLimits{
		MaxWatchesPerNode: uint32(limits.MaxNodeWatches), MaxWatchesPerStream: uint32(limits.MaxStreamWatches), MaxRangesPerWatch: MaxWatchRanges,
	}})
	for err == nil {
		batch, ended := w.stream.Next(ctx)
		if ended != nil {
			return context.Cause(ctx)
		}
		if err := w.call.pace(batch); err != nil {
			return err
		}
		err = w.sendBatch(batch)
	}
	return err
}

func (w *sharedWatches) send(frame *kvv1.WatchEvents) error {
	return w.call.guardSend(func() error { return w.rpc.Send(frame) })
}

// sendBatch sends at least one frame. The last one has the progress.
func (w *sharedWatches) sendBatch(batch *watchhub.Batch) error {
	for rest := batch.Events; ; {
		n := 0
		for size := 0; n < len(rest) && hasRoom(size, rest[n].Bytes()); n++ {
			size += rest[n].Bytes()
		}
		if err := w.server.hub.CheckPurged(rest[:n]); err != nil {
			return err
		}
		frame := &kvv1.WatchEvents{Events: w.wireEvents(rest[:n])}
		if n == len(rest) {
			for _, p := range batch.Progress {
				frame.Progress = append(frame.Progress, &kvv1.WatchProgress{Feed: p.Feed, Version: p.Version})
			}
		}
		// This comes last, so that a recording that loses its permission gets no rename without a source.
		if err := w.reauthorize(); err != nil {
			return err
		}
		if err := w.send(frame); err != nil {
			return err
		}
		w.server.countSent(rest[:n])
		if rest = rest[n:]; len(rest) == 0 {
			return nil
		}
	}
}

func (w *sharedWatches) wireEvents(events []watchhub.Event) []*kvv1.WatchEvent {
	messages := make([]*kvv1.WatchEvent, len(events))
	memory := make([]struct { // one allocation for the frame
		event kvv1.WatchEvent
		slots kvv1.Arc
	}, len(events))
	for i := range events {
		e, m := &events[i], &memory[i].event
		m.Ids, m.Slots, m.Set = e.IDs, &memory[i].slots, w.server.showSet(w.call.ctx, w.db, e.Set)
		m.Slots.From, m.Slots.To = uint32(e.Slots.From), uint32(e.Slots.To)
		switch {
		case e.Err != nil:
			m.Ended = w.server.watchEnded(e)
		case e.Polled:
			m.Position = e.Version
		case e.Set == nil:
			m.Started = &kvv1.WatchStarted{Shard: uint64(e.Shard), Feed: e.Feed, Version: e.Version}
			w.server.counters.sharedWatchesStarted.Add(uint64(len(e.IDs)))
		}
		messages[i] = m
	}
	return messages
}

func (s *Server) watchEnded(e *watchhub.Event) *kvv1.WatchEnded {
	if a, is := s.redirectAnswer(e.Err, e.Shard, e.Slots.From); is {
		return &kvv1.WatchEnded{Error: a.Error, Record: a.Record, Leader: a.Leader, Version: e.Version}
	}
	return &kvv1.WatchEnded{Error: s.failure(e.Shard, e.Err), Version: e.Version}
}

// reauthorize checks the stream's watches again if the permissions have changed. It ends the whole
// stream after a refusal, because a queued set may combine the changes of several watches.
func (w *sharedWatches) reauthorize() error {
	version := w.server.permissionsVersion()
	if version == w.permissions.version {
		return nil
	}
	w.permissions.creating.Lock()
	defer w.permissions.creating.Unlock()
	w.permissions.version = version
	if slices.ContainsFunc(w.stream.Ranges(), w.denied) {
		return &kverr.Error{Kind: kverr.Unavailable, Node: string(w.server.opts.Self),
			Message: "the permission for one of this stream's watches was revoked; create the watches again"}
	}
	return nil
}

func (w *sharedWatches) denied(stored watchhub.Range) bool {
	r := w.db.LoadRange(database.Range(stored))
	return w.server.authorizeRange(w.call.ctx, VerbWatch, []byte(r.From), []byte(r.To)) != nil
}

func (s *Server) permissionsVersion() uint64 {
	if s.opts.PermissionsVersion == nil {
		return 0
	}
	return s.opts.PermissionsVersion()
}
