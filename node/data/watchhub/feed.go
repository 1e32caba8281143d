package watchhub

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// takeBytes is about how much is read from a change buffer at a time.
const takeBytes = 256 << 10

var (
	errCutOff = errors.New("this replica cannot confirm that it is in contact with its shard's leader; watch another replica")
	errUnused = kverr.New(kverr.Unavailable, "the replica is no longer watched")
)

// feed dispatches the changes in one change buffer. A shard gets a new buffer, and so a new feed,
// when its slots change.
type feed struct {
	hub     *Hub
	id      uint64
	replica Replica
	shard   shardmap.ShardID
	slots   shardmap.Arc

	// upTo is the position of all live cursors. It changes only while mu is held.
	upTo atomic.Uint64

	mu      sync.Mutex
	reader  Reader
	unpin   func()
	applied bool // there were changes since the last tick
	subs    map[*Stream]*subscription
	anyLive bool      // one of them may be live
	waiting []*cursor // for the next round
	inRound bool
	err     error // why it has ended
}

// subscription is what one stream has on one feed.
type subscription struct {
	feed  *feed
	group int // a hint for matcher.groupHits; guarded by the feed's lock
	// mayBeLive is false while no piece is live, so that streams that catch up do not slow the feed down.
	// The feed's lock guards it.
	mayBeLive bool

	// The stream's lock guards the rest.
	live   *cursor
	behind int // cursors

	confirmed, reported uint64
	due                 bool // confirmed has yet to be reported
	started             bool // a piece has started since the last confirmation
	dropped             bool // the stream may have a newer subscription to the feed
}

func newFeed(h *Hub, replica Replica, reader Reader) *feed {
	record := reader.Record()
	f := &feed{
		hub: h, id: h.serial.Add(1), replica: replica, shard: record.Shard, slots: record.Arc,
		reader: reader, unpin: func() {}, subs: make(map[*Stream]*subscription),
	}
	f.upTo.Store(reader.UpTo())
	f.pinLocked()
	return f
}

// pinLocked retains the changes after the feed's position. The reader's own retention would let go of
// changes as it takes them, before a cursor that falls behind can retain them.
func (f *feed) pinLocked() {
	unpin := f.unpin
	defer unpin()
	f.unpin = func() {}
	if pin, err := f.reader.Fork(f.upTo.Load()); err == nil { // otherwise the next Take fails too
		f.unpin = pin.Retain()
	}
}

var alreadyReady = func() chan struct{} { c := make(chan struct{}); close(c); return c }()

func (f *feed) run() {
	tick := time.NewTicker(ProgressEvery)
	defer tick.Stop()
	var check currencyCheck
	f.mu.Lock()
	defer f.mu.Unlock()
	for f.err == nil {
		ready := f.reader.Ready() // before looking, so that nothing is missed
		if f.advanceLocked() {
			ready = alreadyReady
		}
		if f.err != nil {
			return
		}
		f.mu.Unlock()
		select {
		case <-ready:
			f.mu.Lock()
		case <-tick.C:
			f.mu.Lock()
			f.tickLocked(&check)
		case err := <-check.result:
			f.mu.Lock()
			f.checkedLocked(&check, err)
		case <-f.hub.life.Done():
			f.mu.Lock()
			f.endLocked(errUnused)
		}
	}
}

// advanceLocked dispatches the next changes, and reports whether there were any.
func (f *feed) advanceLocked() bool {
	if f.err != nil {
		return false
	}
	entries, err := f.reader.Take(takeBytes)
	if len(entries) > 0 {
		m := newMatcher()
		for _, rest := range entries {
			f.hub.reads.noteWrites(rest)
			for f.anyLive && len(rest) > 0 {
				first, later := cutVersion(rest)
				m.set.reset(first, f.slots)
				f.dispatchLocked(m)
				rest = later
			}
		}
		m.release()
		f.applied = true
	}
	if upTo := f.reader.UpTo(); f.upTo.Swap(upTo) != upTo {
		f.pinLocked()
	}
	if f.hub.filesMayHave(err) { // the watches find out when they start again, on a new feed
		err = kverr.New(kverr.Unavailable, "this replica of shard %d has moved ahead of its watches; resume them from their positions", f.shard)
	}
	if err != nil {
		f.endLocked(err)
	}
	return len(entries) > 0
}

// advanceToLocked dispatches up to a version, as far as the replica has applied it.
func (f *feed) advanceToLocked(version uint64) {
	for f.upTo.Load() < version && f.advanceLocked() {
	}
}

func (f *feed) dispatchLocked(m *matcher) {
	if m.set.flushes {
		f.endAtFlushLocked(&m.set)
	}
	m.hits = f.hub.index.match(m.set.keys, m.hits[:0])
	groups := m.groupHits(f.subs)
	for _, g := range groups {
		g.sub.live.stream.deliver(m, g, len(groups))
	}
}

// currencyCheck finds out whether a replica is current. One without changes may be idle or cut off,
// and one with changes may still be far behind (P11).
type currencyCheck struct {
	result <-chan error // nil while no round is in progress
	since  time.Time    // of the first round that has not succeeded
	// busy says that the latest tick has seen changes, and has therefore reported the position already.
	busy bool
}

func (f *feed) tickLocked(check *currencyCheck) {
	if f.err != nil {
		return
	}
	check.busy = f.applied
	f.applied, f.anyLive = false, false
	for s, sub := range f.subs {
		if s.dropIfUnused(sub) {
			delete(f.subs, s)
		}
		f.anyLive = f.anyLive || sub.mayBeLive
	}
	switch {
	case f.reader.Record().Arc != f.slots:
		f.endLocked(f.moved())
	case len(f.subs) == 0 && !f.inRound:
		f.endLocked(errUnused)
	case len(f.subs) == 0:
		*check = currencyCheck{}
	default:
		if check.busy {
			f.reportLocked()
		}
		f.beginCheckLocked(check)
	}
}

func (f *feed) beginCheckLocked(check *currencyCheck) {
	if check.result != nil {
		return
	}
	check.result = f.reader.Confirm(ProgressEvery, MaxUnconfirmed)
	if check.since.IsZero() {
		check.since = time.Now()
	}
}

func (f *feed) checkedLocked(check *currencyCheck, err error) {
	check.result = nil
	switch {
	case err == nil:
		check.since = time.Time{}
		if !check.busy {
			f.advanceLocked()
			f.reportLocked()
		}
	case time.Since(check.since) >= MaxUnconfirmed: // before that, there may be an election
		cause := fmt.Errorf("%w: %w", errCutOff, err)
		f.endLocked(&kverr.Error{Kind: kverr.Unavailable, Shard: uint64(f.shard), Node: string(f.hub.opts.Self), Err: cause, Message: cause.Error()})
	}
}

// reportLocked lets the streams report the feed's position.
func (f *feed) reportLocked() {
	for s, sub := range f.subs {
		s.confirm(sub, f.upTo.Load())
	}
}

// endLocked ends the live pieces. Cursors that are behind first read what the buffer has for them.
func (f *feed) endLocked(why error) {
	if f.err != nil {
		return
	}
	f.err = why
	f.unpin()
	for s, sub := range f.subs {
		s.endLive(sub, why)
	}
	clear(f.subs)
}

// failure returns why the feed has ended, or nil.
func (f *feed) failure() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.err
}

func (f *feed) moved() error {
	e := kverr.New(kverr.WrongShard, "the slot range of shard %d has changed", f.shard)
	e.Shard = uint64(f.shard)
	return e
}
