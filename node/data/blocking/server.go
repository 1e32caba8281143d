package blocking

import (
	"context"
	"sync"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/peers"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/shardmap"
)

// TicketBytes estimates the memory of a ticket on either node, apart from its key.
const TicketBytes = 768

var errLinkEnded = kverr.New(kverr.Unavailable, "this node is stopping, or the caller was silent or belongs to another cluster")

// ServerOptions configure a Server. All are required.
type ServerOptions struct {
	Self   shardmap.NodeID
	Map    func() *shardmap.Map
	Group  func(shardmap.Slot) (*group.Group, bool)
	Memory *clientmem.Pool
}

// Server keeps the queues of the keys that this node leads. Nodes without a Redis port need one too.
type Server struct {
	peerv1.UnimplementedBlockingServer
	opts    ServerOptions
	life    context.Context
	stop    context.CancelFunc
	running sync.WaitGroup

	mu    sync.Mutex // also guards all sessions, feeds, queues and entries
	feeds map[shardmap.ShardID]*feed
}

// NewServer returns a server, which has no goroutines until it is used.
func NewServer(opts ServerOptions) *Server {
	s := &Server{opts: opts, feeds: make(map[shardmap.ShardID]*feed)}
	s.life, s.stop = context.WithCancel(context.Background())
	return s
}

// Close drops all tickets and ends all links.
func (s *Server) Close() {
	s.mu.Lock()
	s.stop()
	s.mu.Unlock()
	s.running.Wait()
}

// goLocked starts a goroutine unless the server is closed.
func (s *Server) goLocked(f func()) {
	if s.life.Err() == nil {
		s.running.Go(f)
	}
}

// Wait implements peerv1.BlockingServer.
func (s *Server) Wait(stream peerv1.Blocking_WaitServer) error {
	ctx, end := context.WithCancelCause(s.life)
	defer end(nil)
	from := s.newSession()
	defer from.close()
	apply := func(r *peerv1.WaitRequest) error {
		if r.ClusterId != s.opts.Map().ClusterID() {
			return errLinkEnded
		}
		return from.apply(r.Tickets)
	}
	send := func(batch []*peerv1.WaitNotice) error { return stream.Send(&peerv1.WaitResponse{Notices: batch}) }
	s.mu.Lock()
	s.goLocked(func() { peers.Receive(stream.Recv, apply, end) })
	s.goLocked(func() { end(from.out.Drain(ctx, send)) })
	s.mu.Unlock()
	<-ctx.Done()
	return errLinkEnded
}

// session is the server's end of a link.
type session struct {
	server  *Server
	out     *peers.Outbox[*peerv1.WaitNotice]
	entries map[uint64]*entry // nil once it is closed
}

func (s *Server) newSession() *session {
	return &session{server: s, out: newOutbox[*peerv1.WaitNotice](), entries: make(map[uint64]*entry)}
}

// apply fails once the session is closed.
func (s *session) apply(tickets []*peerv1.WaitTicket) error {
	s.server.mu.Lock()
	defer s.server.mu.Unlock()
	if s.entries == nil {
		return errLinkEnded
	}
	now := time.Now()
	for _, t := range tickets {
		old := s.entries[t.Id]
		if old != nil {
			old.removeLocked()
		}
		if len(t.Key) > 0 && !s.admitLocked(t, now) {
			s.out.Push(&peerv1.WaitNotice{Id: t.Id, Status: dropped})
		}
		if e := s.entries[t.Id]; e != nil && old != nil { // the only ticket of a queue returns to a new one
			e.queue.history = old.queue.history
		}
	}
	return nil
}

func (s *session) admitLocked(t *peerv1.WaitTicket, now time.Time) bool {
	e := &entry{WaitTicket: t, session: s, since: now.Add(-time.Duration(t.AgeUs) * time.Microsecond)}
	f := s.server.feedLocked(t.Key)
	if f == nil || t.Type > uint32(collection.Stream) || !s.server.opts.Memory.Hold(e.size(), clientmem.Allowance) {
		return false
	}
	s.entries[t.Id] = e
	f.queueLocked(t.Key, audienceOf(t)).addLocked(e)
	return true
}

func (s *session) close() {
	s.server.mu.Lock()
	defer s.server.mu.Unlock()
	for _, e := range s.entries {
		e.removeLocked()
	}
	s.entries = nil
}
