package client

import (
	"context"
	"sync"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/shardmap"
)

// Session provides read-your-writes and monotonic reads on any replica. It records the
// versions that its reads and writes have observed, so that later reads return nothing
// older. Pass it to calls with [WithSession] and [InSession].
//
// A Session is safe for concurrent use and cheap enough to create per user or per request.
type Session struct {
	mu      sync.Mutex
	cluster string         // of the first answer
	ranges  []versionRange // immutable
}

// NewSession returns an empty session.
func NewSession() *Session { return &Session{} }

// Token returns an immutable snapshot of the versions that the session has observed.
func (s *Session) Token() Token {
	s.mu.Lock()
	defer s.mu.Unlock()
	return Token{cluster: s.cluster, ranges: s.ranges}
}

// Merge advances the session to include everything that t has observed. The token may come
// from another process. Merge returns [ErrBadToken] if it belongs to another cluster.
func (s *Session) Merge(t Token) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if t.IsZero() {
		return nil
	}
	if s.cluster != "" && s.cluster != t.cluster {
		return badToken("session", "the token belongs to cluster %s, but the session belongs to %s", t.cluster, s.cluster)
	}
	s.cluster = t.cluster
	for _, m := range t.flat().ranges {
		s.raiseLocked(shardmap.Arc{From: m.from, To: m.to}, m.version)
	}
	return nil
}

// saw notes a version that was seen of the shard that has the arc.
func (s *Session) saw(cluster string, arc shardmap.Arc, version uint64) {
	if version == 0 || arc.From >= shardmap.Slots {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cluster == "" {
		s.cluster = cluster
	}
	if s.cluster == cluster {
		s.raiseLocked(arc, version)
	}
}

func (s *Session) raiseLocked(arc shardmap.Arc, version uint64) {
	arc.To = min(arc.To, shardmap.Slots)
	if m, ok := findRange(s.ranges, arc.From); ok && m.to >= arc.To && m.version >= version {
		return // by far the most frequent case
	}
	s.ranges = bounded(raised(s.ranges, arc, version), maxSessionRanges)
}

func (s *Session) at(slot shardmap.Slot) uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	m, _ := findRange(s.ranges, slot)
	return m.version
}

func (s *Session) clusterID() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.cluster
}

// clusterBound reports whether the options have a session or token, which belong to a
// cluster.
func (p *params) clusterBound() bool { return p.session != nil || p.token != nil }

// checkSessions makes sure that the session and token of the options are of this cluster.
// For that the client has to know its cluster, so it may have to connect first. All calls
// share their options, so it checks once.
func (d *driver) checkSessions(ctx context.Context) {
	var problem *Error
	looked := false
	for _, c := range d.calls {
		if !c.clusterBound() || c.finished {
			continue
		}
		if !looked {
			d.limit(ctx)
			looked, problem = true, d.client.checkCluster(ctx, c.params)
		}
		c.setMinVersion(problem)
	}
}

// setMinVersion ends the call if there is a problem, and otherwise looks up which version
// the read has to reflect.
func (c *call) setMinVersion(problem *Error) {
	if problem != nil {
		own := *problem
		own.Op, own.Key = c.verb.String(), string(c.key)
		c.fail(&own)
		return
	}
	if c.hasMinVersions() {
		c.minVersion = c.minVersionAt(shardmap.SlotOf(c.key))
	}
}

func (p *params) hasMinVersions() bool { return p.inSession || p.token != nil }

// minVersionAt is the version of a slot that a read at level Session must reflect.
func (p *params) minVersionAt(slot shardmap.Slot) uint64 {
	switch {
	case p.inSession:
		return p.session.at(slot)
	case p.token != nil:
		return p.token.at(slot)
	}
	return 0
}

// checkCluster returns why the session or the token do not belong to this cluster.
func (c *Client) checkCluster(ctx context.Context, p *params) *Error {
	cluster := c.topology.cluster()
	if cluster == "" {
		if err := c.awaitHello(ctx); err != nil {
			return err
		}
		cluster = c.topology.cluster()
	}
	if p.token != nil && p.token.cluster != cluster {
		return badToken("", "the token belongs to cluster %q, but the client is connected to %q", p.token.cluster, cluster)
	}
	if p.session != nil {
		if of := p.session.clusterID(); of != "" && of != cluster {
			return badToken("", "the session belongs to cluster %q, but the client is connected to %q", of, cluster)
		}
	}
	return nil
}

// updateSession notes in the call's session what an answer reflects. For a write that was
// applied that is the write itself: its shard may have gone on, but the caller has not seen
// more.
func (c *call) updateSession(client *Client, a *kvv1.Answer) {
	if c.multiSlot {
		for _, v := range a.GetVersions() {
			if from, to := v.GetArc().GetFrom(), min(v.GetArc().GetTo(), shardmap.Slots); from < to {
				c.session.saw(client.topology.cluster(), shardmap.Arc{From: shardmap.Slot(from), To: shardmap.Slot(to)}, v.GetVersion())
			}
		}
		return
	}
	version := a.GetShardVersion()
	if v := a.GetVersion(); c.isWrite() && a.GetError() == nil && v != 0 || version == 0 {
		version = v
	}
	c.session.saw(client.topology.cluster(), c.arc(a), version)
}
