package watchhub

import (
	"context"
	"slices"
	"sync"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/node/limits/userlimit"
	"github.com/ringfort/ringfort/shardmap"
)

// Event concerns the pieces that some watches have for one arc. With Set it has their next changes,
// with Err it ends or refuses them, with Polled it has only their position, and otherwise it starts
// them. Its contents are shared and must not be changed.
type Event struct {
	IDs   []uint64
	Slots shardmap.Arc
	// Version is the position of the pieces after the event, or 0 if they were refused.
	Version uint64
	Polled  bool

	Shard shardmap.ShardID // of a start or an end
	Feed  uint64           // of a start
	Err   error

	Set      *kvv1.ChangeSet
	SetBytes int
	// Deliveries counts each change once for every watch that wants it.
	Deliveries int

	inPage bool // its keys and values are charged as part of a page
}

const eventOverhead = 128

// Bytes is about how much memory the event takes.
func (e *Event) Bytes() int { return eventOverhead + 8*len(e.IDs) + e.SetBytes }

// Progress says that all pieces on a feed have had every change up to a version.
type Progress struct{ Feed, Version uint64 }

// Batch is what a stream sends next. Progress applies after Events.
type Batch struct {
	Events   []Event
	Progress []Progress
}

// Reporting says when a stream reports progress.
type Reporting bool

const (
	// Heartbeat returns a batch once a second, even an empty one, with the feeds that have advanced.
	Heartbeat Reporting = false
	// EveryConfirmation reports a feed as soon as it is confirmed, whether or not it has advanced.
	EveryConfirmation Reporting = true
)

// spareEvents is the largest queue whose memory is kept for reuse.
const spareEvents = 64

// Stream has the watches of one client, and the events that wait to be sent to it. One goroutine
// calls Next, Ranges and finally Close. Another one may call the other methods, also after Close.
type Stream struct {
	hub       *Hub
	usage     *userlimit.User
	memory    *clientmem.Pool // the user's share, for events
	reporting Reporting
	index     index         // of this stream's watches, for cursors that are behind
	wake      chan struct{} // Next has something to do
	drained   chan struct{} // Next has emptied the queue
	pacer     pacer

	// These belong to the caller of Next.
	heartbeat <-chan time.Time
	batch     Batch

	mu         sync.Mutex
	closed     bool
	watches    map[uint64]*watch
	cursors    map[cursorID]*cursor
	nextCursor cursorID
	behind     []*cursor // in the order of their turns
	pager      pager
	charged    int // for watches and cursors

	queue           []Event
	queued, sending int // bytes in queue and in batch
	due             []*subscription
	reportNow       bool // they do not wait for the heartbeat
}

// NewStream returns a stream without watches. They will count for a user, who may be nil.
func (h *Hub) NewStream(reporting Reporting, usage *userlimit.User) *Stream {
	s := &Stream{
		hub: h, reporting: reporting, wake: make(chan struct{}, 1), drained: make(chan struct{}, 1),
		watches: make(map[uint64]*watch), cursors: make(map[cursorID]*cursor), pacer: newPacer(),
		usage: usage, memory: usage.Memory(h.opts.Memory),
	}
	if reporting == Heartbeat {
		s.heartbeat = time.Tick(ProgressEvery)
	}
	return s
}

// Next waits for something to send. The batch stays valid, and charged, until the next call. The only
// error is that of the context.
func (s *Stream) Next(ctx context.Context) (*Batch, error) {
	s.releaseBatch()
	s.pacer.wait(ctx)
	for beat := false; ctx.Err() == nil; {
		if c := s.nextTurn(); c != nil {
			s.catchUp(c)
		}
		select {
		case <-s.heartbeat:
			beat = true
		case <-s.wake: // take covers it
		default:
		}
		ready, behind := s.take(beat)
		if ready {
			return &s.batch, nil
		}
		if !behind {
			select {
			case <-s.heartbeat:
				beat = true
			case <-s.wake:
			case <-ctx.Done():
			}
		}
	}
	return nil, ctx.Err()
}

// wakeLocked tells Next of work that must not wait.
func (s *Stream) wakeLocked() {
	s.pacer.interruptLocked()
	wake.Up(s.wake)
}

// nextTurn returns the cursor that catches up next, if any.
func (s *Stream) nextTurn() *cursor {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.turnPageLocked()
	if len(s.behind) == 0 {
		return nil
	}
	return s.behind[0]
}

func (s *Stream) releaseBatch() {
	clear(s.batch.Events)
	if s.batch.Events, s.batch.Progress = s.batch.Events[:0], s.batch.Progress[:0]; cap(s.batch.Events) > spareEvents {
		s.batch.Events = nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.memory.Adjust(-s.sending)
	s.sending = 0
}

// take moves the queue to the batch. The progress is taken at the same moment, so that it cannot pass
// a change that is still queued (WH2).
func (s *Stream) take(beat bool) (ready, behind bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if beat || s.reportNow || s.reporting == EveryConfirmation {
		s.takeProgressLocked()
	}
	s.batch.Events, s.queue = s.queue, s.batch.Events
	s.sending, s.queued = s.queued, 0
	behind = len(s.behind) > 0 || s.pager.canTurn()
	s.pacer.tookLocked(behind)
	wake.Up(s.drained)
	return beat || len(s.batch.Events) > 0 || len(s.batch.Progress) > 0, behind
}

func (s *Stream) takeProgressLocked() {
	s.reportNow = false
	for _, c := range slices.Concat(s.behind, s.pager.waiting) {
		c.sub.confirmed = min(c.sub.confirmed, c.version)
	}
	for _, sub := range s.due {
		if sub.dropped { // WH2: the client would apply its progress to the pieces of the newer one
			continue
		}
		sub.due, sub.reported = false, sub.confirmed
		s.batch.Progress = append(s.batch.Progress, Progress{sub.feed.id, sub.confirmed})
	}
	clear(s.due)
	s.due = s.due[:0]
}

// confirm notes that a feed, which must be locked, is current at a version.
func (s *Stream) confirm(sub *subscription, version uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.reporting == Heartbeat && !sub.started && version == sub.reported {
		return
	}
	sub.started = false
	s.markDueLocked(sub, version)
	if s.reporting == EveryConfirmation {
		wake.Up(s.wake)
	}
}

func (s *Stream) markDueLocked(sub *subscription, version uint64) {
	sub.confirmed = version
	if !sub.due {
		sub.due, s.due = true, append(s.due, sub)
	}
}

// deliver queues a set for the live pieces that want it. The feed must be locked.
func (s *Stream) deliver(m *matcher, g group, fanOut int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return
	}
	selections := m.selectFor(g.sub.live, g.hits)
	for i := range selections {
		e, ok := m.event(&selections[i])
		if !ok {
			continue
		}
		if !s.holdLocked(s.chargeFor(&e)) {
			s.fallBehindLocked(g.sub, &selections[i], e.Version)
			continue
		}
		s.pushLocked(e)
		s.pacer.queuedLocked(fanOut)
	}
}

// chargeFor returns what an event takes of the client memory.
func (s *Stream) chargeFor(e *Event) int {
	if e.inPage {
		return s.capCharge(e.Bytes() - e.SetBytes + changeOverhead*len(e.Set.Changes))
	}
	return s.capCharge(e.Bytes())
}

// capCharge limits the charge for a set or a page. They cannot be divided, so one that the pool could never
// hold would stop its watches for good. It counts as half of the pool, which admits one at a time.
func (s *Stream) capCharge(bytes int) int { return int(min(int64(bytes), s.memory.Limit()/2)) }

// holdLocked charges an event if the queue has room. An empty queue has room for any size.
func (s *Stream) holdLocked(bytes int) bool {
	held := s.queued + s.sending
	return (held == 0 || held+bytes <= s.hub.opts.QueueBytes) && s.memory.Hold(bytes, held)
}

func (s *Stream) noMemory() error {
	if s.memory.ShareFull() {
		return s.memory.Refusal()
	}
	return s.hub.opts.NoMemory()
}

// pushLocked queues an event that has been charged.
func (s *Stream) pushLocked(e Event) {
	s.queue = append(s.queue, e)
	s.queued += s.chargeFor(&e)
	wake.Up(s.wake)
}

// pushControlLocked queues a start, an end or a position, which cannot be refused. AwaitRoom bounds
// how many of them a client that does not read can ask for.
func (s *Stream) pushControlLocked(e Event) {
	s.memory.Adjust(s.chargeFor(&e))
	s.pushLocked(e)
	s.pacer.interruptLocked()
}

// AwaitRoom waits until the queue is within its limit. It must be called before each Create.
func (s *Stream) AwaitRoom(ctx context.Context) error {
	for {
		s.mu.Lock()
		full := s.queued > s.hub.opts.QueueBytes
		s.mu.Unlock()
		if !full {
			return nil
		}
		select {
		case <-s.drained:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (s *Stream) reserveLocked(bytes int) error {
	err := s.hub.reserve(bytes)
	if err == nil {
		s.charged += bytes
	}
	return err
}

func (s *Stream) chargeLocked(bytes int) {
	s.charged += bytes
	s.hub.adjust(bytes)
}

// Close removes the watches and releases all memory. Feeds forget the stream at their next tick.
func (s *Stream) Close() {
	s.mu.Lock()
	watches, behind := s.watches, s.behind
	s.chargeLocked(-s.charged)
	s.memory.Adjust(-s.queued - s.sending - s.pager.charged)
	if s.pager.cancel != nil {
		s.pager.cancel()
	}
	s.pager = pager{}
	for _, c := range s.cursors { // a round may keep them, and through them the stream, a while longer
		c.watches = nil
	}
	s.index.root.Store(nil)
	s.closed, s.queued, s.sending = true, 0, 0
	s.watches, s.cursors, s.behind, s.queue, s.batch = nil, nil, nil, nil, Batch{}
	s.mu.Unlock()

	for _, c := range behind {
		c.detach()
	}
	for _, w := range watches { // without the lock, which feeds may be waiting for
		s.hub.index.remove(w)
		s.hub.pieces.Add(-int64(len(w.pieces)))
	}
	s.uncount(len(watches))
}
