package transport

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/raftstore/group/electiontimer"
)

// What a shard costs in which nothing happens.

// beat is the time between two heartbeats to a follower: short enough for one to be lost
// before the follower looks for another leader.
func (n *Network) beat() time.Duration { return n.timing.Load().Pace / 3 }

// SetTiming replaces Options.HeartbeatTimeout.
func (n *Network) SetTiming(t electiontimer.Timing) { n.timing.Store(&t) }

// heartbeatTimeout is how long this node currently waits for other replicas.
func (n *Network) heartbeatTimeout() time.Duration { return n.timing.Load().Wait }

// awaitBeat delays a heartbeat until the node's next beat, which is the same for all groups:
// theirs then travel together, and the processor sleeps in between. One that is late already
// is not delayed. It returns what ends the call that follows.
//
// Nobody sends heartbeats on raft's behalf: each is a call of the raft that leads. So a leader
// that has ended, is muted or hangs keeps no follower, as if there were no beats.
func (g *Group) awaitBeat(f *follower) (stop <-chan struct{}, err error) {
	stop, _, err = f.ready()
	if err != nil {
		return nil, err
	}
	if wait := f.untilBeat(g.net.beat(), time.Since(g.net.started)); wait > 0 {
		timer := time.NewTimer(wait)
		defer timer.Stop()
		select {
		case <-timer.C:
		case <-stop:
			return nil, errInterrupted()
		case <-g.closed:
			return nil, errGroupClosed(g.id)
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.beaten = time.Now()
	return f.stop, f.cancelled
}

// untilBeat is how long a heartbeat waits that raft sends now, at a time on which all groups
// agree.
func (f *follower) untilBeat(beat, now time.Duration) time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.reachable != nil || time.Since(f.beaten) >= beat { // an append waits for its answer, or it is late
		return 0
	}
	return beat - now%beat
}

// restWhileKnown answers an append that would tell the follower nothing: it has no entries,
// the follower has those before it, and has said that it has committed as much. Raft makes
// such an append every 100 to 200 ms, to tell followers what is committed.
//
// While all is committed, the call rests here until the log has a new entry: then only can
// there be something to tell. It also goes on when a follower has forgotten what is
// committed, because it has restarted, or is in a newer term.
//
// Raft takes the answer for a sign of life, so the follower must have given one lately.
func (g *Group) restWhileKnown(f *follower, args *raft.AppendEntriesRequest) (known bool, err error) {
	told := g.news.next() // before the follower and the log are asked, or news could be missed
	if !f.knows(args, 2*g.net.beat()) {
		return false, nil
	}
	if g.log == nil || args.LeaderCommitIndex < args.PrevLogEntry {
		return true, nil
	}
	if last, err := g.log.LastIndex(); err != nil || last != args.PrevLogEntry {
		return true, nil
	}
	stop, _, err := f.ready()
	if err != nil {
		return false, err
	}
	select {
	case <-told:
		return f.knows(args, 2*g.net.beat()), nil
	case <-stop:
		return false, errInterrupted()
	case <-g.closed:
		return false, errGroupClosed(g.id)
	}
}

func (f *follower) knows(args *raft.AppendEntriesRequest, heardWithin time.Duration) bool {
	if len(args.Entries) > 0 {
		return false
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	p := &f.progress
	return f.cancelled == nil && f.reachable == nil && f.matches && !p.Declines() && p.Acked >= args.PrevLogEntry &&
		min(p.Committed, f.committed) >= args.LeaderCommitIndex && time.Since(p.LastContact) < heardWithin
}

// Log is what a Group must know of its replica's log.
type Log interface {
	LastIndex() (uint64, error)
	// Synced returns nil if the entries up to index are durable, and otherwise what is closed
	// when they are.
	Synced(index uint64) <-chan struct{}
}

// SetLog lets raft's appends rest while the log has no new entries, and wait for entries that
// are not synced. Stored must be called after each change of the log. Call SetLog before raft
// is started; without it nothing rests, and all entries count as synced.
func (g *Group) SetLog(log Log) { g.log = log }

// Stored says that the log may have new entries.
func (g *Group) Stored() { g.news.tell() }

// news wakes all that wait for it.
type news struct {
	mu   sync.Mutex
	wait chan struct{} // nil while nobody waits
}

func (n *news) next() <-chan struct{} {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.wait == nil {
		n.wait = make(chan struct{})
	}
	return n.wait
}

func (n *news) tell() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.wait != nil {
		close(n.wait)
		n.wait = nil
	}
}
