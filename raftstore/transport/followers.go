package transport

import (
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// leadership is what a replica sends as the leader of one term. Raft's replicators
// and heartbeats of an earlier term may still run; what they send is stopped
// here, since an old heartbeat keeps a follower from voting and an old append
// keeps its replicator from ending.
type leadership struct {
	sync.Mutex
	minTerm   uint64 // leaderships of earlier terms are over
	term      uint64 // of the followers' records
	followers map[raft.ServerID]*follower
	removed   map[raft.ServerID]bool // from the members while it leads
}

// follower is what the leader of a term knows of one follower.
//
// It also keeps raft's backoff short. After each append that fails raft sleeps, twice
// as long each time, up to 10.24 s, and nothing wakes it: a follower that was down for
// a minute would get nothing for ten seconds after it is back. So an append that
// follows a failed one waits here until the follower has answered a heartbeat, which
// raft sends at least every half heartbeat timeout. An outage then costs raft one or
// two failures, however long it lasts and whether the follower's node refuses
// connections, refuses messages or hangs.
type follower struct {
	node    shardmap.NodeID
	replica shardmap.ReplicaID
	rate    appendRate

	mu        sync.Mutex
	progress  Progress
	cancelled error         // set when nothing may be sent to it any more in this term
	stop      chan struct{} // closed by Interrupt, which puts a new one here, and when cancelled is set
	reachable chan struct{} // not nil after a failed append: closed when a heartbeat is answered
	committed uint64        // how far it has committed, by its latest answer in the term
	beaten    time.Time     // when the latest heartbeat was sent
	heartbeat openHeartbeat
	storing   time.Time // when it last answered one in place of its raft, see acceptHeartbeat
	matches   bool      // its log is known to match, so requests need no probe

	announcement announcement
	speed        snapshotSpeed
}

// Progress is what a leader's transport knows of one follower in its term.
type Progress struct {
	Term uint64
	// Acked is the highest index up to which the follower's log is known to be the
	// leader's (Raft's matchIndex), Committed the highest commit index it got with that.
	Acked, Committed uint64
	// Moved is when one of the two last rose; at first, when the record was made.
	Moved time.Time
	// LastContact is when the follower last answered in the term, a heartbeat or an
	// append; zero before.
	LastContact time.Time
	// LastAppend is when raft last handed over an append that is no heartbeat.
	LastAppend time.Time
	// Waiting: such an append is outstanding or delayed. Snapshot: a snapshot is being
	// sent or waits for its turn; that has its own limits.
	Waiting, Snapshot bool
	// SnapshotSent is how much of the latest snapshot was sent, and SnapshotBytes how much that
	// is in all, as it was estimated.
	SnapshotSent, SnapshotBytes uint64
	// SnapshotRate is the recent bytes per second of that transfer.
	SnapshotRate uint64
	// NoSpace: the follower's disk had no room for the last entries, or snapshot. It
	// makes no progress until space is freed there.
	NoSpace bool
	// WriteStall: it declined the last entries because its database cannot keep up.
	WriteStall bool
	// LowSpace: its disk is short of space, so it would refuse puts as a leader.
	LowSpace bool
	// WriteBudget is the bytes per second that it can absorb, by its latest answer; 0 is no limit.
	WriteBudget uint64
	// Deferring says that it has a backlog of committed entries, of about BacklogBytes after Applied.
	Deferring             bool
	Applied, BacklogBytes uint64
	// Needed is what SetNeeded has set.
	Needed bool
	// Failures counts what had no answer, snapshots too.
	Failures uint64
}

// Declines reports whether the follower makes no progress for a reason that it has given.
func (p Progress) Declines() bool { return p.NoSpace || p.WriteStall }

// FollowerProgress is the record of a follower, if this replica leads, or led last,
// and has sent it anything in its term.
func (g *Group) FollowerProgress(id raft.ServerID) (Progress, bool) {
	g.leadership.Lock()
	f := g.leadership.followers[id]
	g.leadership.Unlock()
	if f == nil {
		return Progress{}, false
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.progress, true
}

// Followers calls fn with the record of each follower that this replica has sent
// anything to in the term it leads, or led last. fn must not block.
func (g *Group) Followers(fn func(raft.ServerID, Progress)) {
	g.leadership.Lock()
	defer g.leadership.Unlock()
	for id, f := range g.leadership.followers {
		f.mu.Lock()
		progress := f.progress
		f.mu.Unlock()
		fn(id, progress)
	}
}

// Interrupt ends, with an error, the outstanding and delayed calls to a follower, so
// that raft starts its replication again.
func (g *Group) Interrupt(id raft.ServerID) {
	g.leadership.Lock()
	f := g.leadership.followers[id]
	g.leadership.Unlock()
	if f == nil {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.cancelled == nil {
		close(f.stop)
		f.stop = make(chan struct{})
	}
}

// CancelUpTo says that this replica's leaderships of terms up to term are over:
// nothing of them is sent any more, and their calls end.
func (g *Group) CancelUpTo(term uint64) {
	g.leadership.Lock()
	defer g.leadership.Unlock()
	g.leadership.startLocked(term + 1)
}

// startLocked ends what belongs to terms before this one.
func (l *leadership) startLocked(term uint64) {
	if term <= l.minTerm {
		return
	}
	l.minTerm = term
	if l.term >= term {
		return
	}
	for id, f := range l.followers {
		f.cancelCalls(errDeposed(l.term))
		delete(l.followers, id)
	}
}

// SetMembers says who is in the current configuration: calls to others end. Raft
// stops replicating to a removed member only when the call it is in has ended.
func (g *Group) SetMembers(member func(raft.ServerID) bool) {
	g.leadership.Lock()
	defer g.leadership.Unlock()
	for id, f := range g.leadership.followers {
		if !member(id) {
			f.cancelCalls(errRemoved(id))
			delete(g.leadership.followers, id)
			g.leadership.removed[id] = true
		}
	}
	maps.DeleteFunc(g.leadership.removed, func(id raft.ServerID, _ bool) bool { return member(id) })
}

// follower is the record for something that the leader of term sends.
func (g *Group) follower(id raft.ServerID, term uint64) (*follower, error) {
	g.leadership.Lock()
	defer g.leadership.Unlock()
	g.leadership.startLocked(term)
	if term < g.leadership.minTerm {
		return nil, errDeposed(term)
	}
	if g.leadership.followers == nil || term > g.leadership.term {
		g.leadership.term, g.leadership.followers, g.leadership.removed = term, make(map[raft.ServerID]*follower), make(map[raft.ServerID]bool)
	}
	if g.leadership.removed[id] { // raft sends once more before it stops, and nobody would end that call
		return nil, errRemoved(id)
	}
	f := g.leadership.followers[id]
	if f == nil {
		node, replica, err := ParseServerID(string(id))
		if err != nil {
			return nil, err
		}
		f = &follower{node: node, replica: replica, stop: make(chan struct{}), progress: Progress{Term: term, Moved: time.Now()}}
		f.announcement.askedAt = time.Now()
		g.leadership.followers[id] = f
	}
	return f, nil
}

func (f *follower) cancelCalls(why error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.cancelled = why
	close(f.stop)
}

// ready returns what ends a call that starts now, and what it must wait for first.
func (f *follower) ready() (stop, reachable <-chan struct{}, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.stop, f.reachable, f.cancelled
}

// awaitReachable delays an append until the follower answers heartbeats, and returns
// what ends the call that follows. beforeWait is called before it waits.
func (g *Group) awaitReachable(f *follower, beforeWait func()) (stop <-chan struct{}, err error) {
	f.mu.Lock()
	f.progress.LastAppend, f.progress.Waiting = time.Now(), true
	f.mu.Unlock()
	for {
		stop, reachable, err := f.ready()
		if err != nil || reachable == nil {
			return stop, err
		}
		beforeWait()
		select {
		case <-reachable:
		case <-stop:
			if _, _, err := f.ready(); err != nil {
				return nil, err
			}
			return nil, errInterrupted()
		case <-g.closed:
			return nil, errGroupClosed(g.id)
		}
	}
}

// appendFailed notes that an append had no answer: the next one waits for a heartbeat.
func (f *follower) appendFailed() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.progress.Waiting = false
	f.progress.Failures++
	f.matches = false // it may come back with another disk
	if f.reachable == nil {
		f.reachable = make(chan struct{})
	}
}

func (f *follower) setNoSpace(declined bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.progress.NoSpace = declined
}

// noteDeclined notes whether, and why, the follower declined an append, and reports whether it did.
func (f *follower) noteDeclined(err error) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.progress.NoSpace, f.progress.WriteStall = kverr.KindOf(err) == kverr.NoSpace, errors.Is(err, errWriteStall)
	return f.progress.Declines()
}

// noteAnswer notes what an answer says beside raft's fields. It reports whether the follower
// needs an append although there may be no entry for it: it has forgotten what is committed, as
// it does when it restarts, or it is in a newer term. Raft learns of that by appends only, and
// as long as it leads on, the follower has no leader.
func (f *follower) noteAnswer(a *peerv1.AppendEntriesResult) (needsAppend bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.progress.LowSpace, f.progress.Applied = a.GetLowSpace(), a.GetApplied()
	f.progress.WriteBudget = a.GetWriteBudget()
	f.progress.Deferring, f.progress.BacklogBytes = a.GetDeferring(), a.GetBacklogBytes()
	switch {
	case a.GetTerm() > f.progress.Term:
		f.committed = 0 // nothing is known of it
		return true
	case a.GetTerm() < f.progress.Term:
		return false
	}
	f.matches = f.matches && !a.GetNeedsProbe()
	needsAppend = a.GetCommitted() < f.committed
	f.committed = a.GetCommitted()
	return needsAppend || a.GetNeedsProbe()
}

func (f *follower) setSnapshot(sending bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.progress.Snapshot = sending
}

// snapshotBegins notes that a snapshot of about so many bytes is sent from its beginning.
func (f *follower) snapshotBegins(bytes uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.progress.SnapshotSent, f.progress.SnapshotBytes = 0, bytes
	f.speed = snapshotSpeed{}
}

func (f *follower) snapshotSent(bytes int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.noteSentLocked(f.progress.SnapshotSent + uint64(bytes))
}

// appendAnswered notes an answer of the given term. If the follower accepted the append,
// its log is the leader's up to acked, and it was told to commit up to committed.
func (f *follower) appendAnswered(term uint64, accepted bool, acked, committed uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.progress.Waiting = false
	f.contactLocked(term)
	if accepted && (acked > f.progress.Acked || committed > f.progress.Committed) {
		f.progress.Acked = max(f.progress.Acked, acked)
		f.progress.Committed = max(f.progress.Committed, committed)
		f.progress.Moved = time.Now()
	}
}

// heartbeatAnswered lets a delayed append go on, whatever the answer says: the
// replica's main loop runs. An answer from its transport does not show that.
func (f *follower) heartbeatAnswered(resp *raft.AppendEntriesResponse, storing bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if storing {
		f.storing = time.Now()
		return
	}
	f.contactLocked(resp.Term)
	if f.reachable != nil {
		close(f.reachable)
		f.reachable = nil
	}
}

func (f *follower) contactLocked(term uint64) {
	if term == f.progress.Term {
		f.progress.LastContact = time.Now()
	}
}

// forgetContact is for a follower that just did not answer.
func (g *Group) forgetContact(id raft.ServerID) {
	g.leadership.Lock()
	f := g.leadership.followers[id]
	g.leadership.Unlock()
	if f != nil {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.progress.LastContact = time.Time{}
	}
}

func errDeposed(term uint64) error {
	return kverr.New(kverr.NotLeader, "leadership for term %d has ended", term)
}

func errRemoved(id raft.ServerID) error {
	return kverr.New(kverr.Closed, "replica %s is no longer a member", id)
}

func errInterrupted() error {
	return kverr.New(kverr.Unavailable, "the call was cancelled to restart replication to this follower")
}

// noSpacePause is how soon entries are offered again to a follower without room.
const noSpacePause = 500 * time.Millisecond

// EntriesFunc answers whether this node's disk takes entries with so many bytes of
// data. It is called from the goroutine that reads a stream and must not block.
type EntriesFunc func(group uint64, bytes int) bool

// OnEntries sets who decides whether appends with entries are accepted; until then
// all are. The sender of a refused one sends it again until there is room. Appends
// without entries, heartbeats among them, are always accepted.
func (n *Network) OnEntries(f EntriesFunc) { n.entries.Store(&f) }

// SetLowSpace sets what answers to leaders say about this node's disk: that it is short
// of space, so that no leadership is handed to it.
func (n *Network) SetLowSpace(low bool) { n.lowSpace.Store(low) }

// SetWriteBudget sets how many bytes per second this replica's answers ask its leader to stay
// within. 0 means no limit.
func (g *Group) SetWriteBudget(bytesPerSecond uint64) { g.writeBudget.Store(bytesPerSecond) }

// errWriteStall says that a follower has declined entries because its database cannot keep up.
var errWriteStall = errors.New("the replica's database cannot keep up with the writes")

// Declining reports whether this replica refuses entries or snapshots for lack of disk
// space or in a write stall: it did so when they last came.
func (g *Group) Declining() bool {
	return time.Since(time.Unix(0, g.declined.Load())) < 4*noSpacePause
}

// appendWhenRoom sends an append that is no heartbeat, again and again while the
// follower declines it. To raft each refusal would be a failure, and after
// some of them it sleeps for up to 10.24 s; so the follower would wait that long
// after it has room again.
func (g *Group) appendWhenRoom(f *follower, target raft.ServerAddress,
	args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	// An append that waits for an outage to end must not keep megabytes of entries in
	// memory. To raft, one without entries had none to send, and it goes on from there.
	stop, err := g.awaitReachable(f, func() { args.Entries = nil })
	if err != nil {
		return err
	}
	bytes := trimEntries(args, f.rate.bytes())
	r := route{lane: peerv1.Lane_LANE_LOG, connectTimeout: appendConnectTimeout, stop: stop,
		limit: g.net.heartbeatTimeout() + f.rate.transferTime(bytes)}
	r.extend = func() bool { return f.isStoring(g.net.heartbeatTimeout()) }
	for {
		sent := time.Now()
		err := g.guardedAppend(f, target, r, args, resp)
		if !f.noteDeclined(err) {
			if err == nil {
				f.rate.answered(time.Since(sent), g.net.heartbeatTimeout())
			} else if bytes > 0 {
				f.rate.failed()
			}
			return err
		}
		if len(args.Entries) > 1 { // one may find room where all do not
			args.Entries = args.Entries[:1]
		}
		pause := time.NewTimer(noSpacePause)
		select {
		case <-pause.C:
		case <-stop:
			pause.Stop()
			return errInterrupted()
		case <-g.closed:
			pause.Stop()
			return errGroupClosed(g.id)
		}
	}
}
