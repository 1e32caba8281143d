package transport

import (
	"time"

	"github.com/hashicorp/raft"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/shardmap"
)

// Raft tells a follower of a commit with the next append, which a quiet shard sends after 100 to 200 ms.
// This file sends that append early to followers that have readers (docs/design/ports.md).

const (
	// announceFor is how long a follower is assumed to have readers after it has asked for a read index.
	// A watched replica asks at least every two seconds. A new leader assumes that all have just asked.
	announceFor = 3 * time.Second
	// announceDelay is how long an announcement waits for a next entry, which would replace it.
	announceDelay = 2 * time.Millisecond
)

// announcement is what a leader has yet to tell one follower. The follower's lock guards it.
type announcement struct {
	committed   uint64 // the latest committed entry of the leader's own term
	committedAt time.Time
	awaited     uint64 // the highest read index that the follower was given
	askedAt     time.Time
	sent        uint64 // the highest commit index in any append to the follower
	timer       *time.Timer
}

// NoteCommitted reports that the entry with this index and term is committed. It does not block.
//
// Raft's commit index would not do: once this replica is deposed, that may refer to entries of another
// leader, while a follower still has the ones that they replace (S6).
func (g *Group) NoteCommitted(index, term uint64) {
	g.updateAnnouncements(func(f *follower) {
		if f.progress.Term == term {
			f.announcement.committed, f.announcement.committedAt = index, time.Now()
		}
	})
}

// noteReader records that a node reads from its replica of a group, and may wait for an index.
func (n *Network) noteReader(node shardmap.NodeID, group, awaited uint64) {
	n.mu.RLock()
	g := n.mu.groups[group]
	n.mu.RUnlock()
	if g == nil {
		return
	}
	g.updateAnnouncements(func(f *follower) {
		if a := &f.announcement; f.node == node {
			a.awaited, a.askedAt = max(a.awaited, awaited), time.Now()
		}
	})
}

// updateAnnouncements calls update for each follower under its lock, and schedules what is due then.
func (g *Group) updateAnnouncements(update func(*follower)) {
	g.leadership.Lock()
	defer g.leadership.Unlock()
	for _, f := range g.leadership.followers {
		f.mu.Lock()
		update(f)
		f.mu.Unlock()
		g.scheduleAnnouncement(f)
	}
}

func (g *Group) scheduleAnnouncement(f *follower) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.needsAnnouncementLocked() {
		return
	}
	a := &f.announcement
	delay := announceDelay - time.Since(a.committedAt)
	if a.awaited > a.sent {
		delay = 0
	}
	if a.timer == nil {
		a.timer = time.AfterFunc(delay, func() { g.announce(f) })
	} else {
		a.timer.Reset(delay)
	}
}

func (f *follower) needsAnnouncementLocked() bool {
	a := &f.announcement
	canApply := f.cancelled == nil && f.progress.Acked >= a.committed && !f.progress.Deferring
	return a.committed > a.sent && canApply && time.Since(a.askedAt) < announceFor
}

// announce sends the empty append. It ignores failures and the answer, because Raft still sends its own.
func (g *Group) announce(f *follower) {
	if g.ctx.Err() != nil || !g.net.begin() {
		return
	}
	defer g.net.workers.Done()
	m := &peerv1.Message{Group: g.id, From: uint64(g.replica), To: uint64(f.replica), Append: f.takeAnnouncement()}
	if m.Append == nil {
		return
	}
	if _, err := g.maySend(m); err != nil {
		return
	}
	if l, err := g.net.link(f.node, peerv1.Lane_LANE_LOG); err == nil {
		_, _ = l.submit(m, &call{expire: g.net.heartbeatTimeout(), finish: func(*peerv1.Message, error) {}})
	}
}

// takeAnnouncement returns the append that is due, or nil. It names the committed entry as the previous
// one, so a follower either has that entry and all before it, or rejects the append (S6).
func (f *follower) takeAnnouncement() *peerv1.AppendEntries {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.needsAnnouncementLocked() {
		return nil
	}
	index, term := f.announcement.committed, f.progress.Term
	f.announcement.sent = index
	return &peerv1.AppendEntries{
		Protocol: uint32(raft.ProtocolVersionMax), Term: term, Needed: f.progress.Needed,
		PrevIndex: index, PrevTerm: term, LeaderCommit: index,
	}
}
