package leadersearch

import (
	"context"
	"slices"
	"time"

	"github.com/ringfort/ringfort/shardmap"
)

const (
	// probeEvery is how often a node that keeps attempts waiting is asked what it leads.
	probeEvery = 200 * time.Millisecond
	// refreshEvery is how often it is asked for the callers of Leaderships.
	refreshEvery = time.Second
	// probeTimeout ends a probe, so that the next one can use a new connection.
	probeTimeout = 2 * time.Second
	// rememberFor is how long a silent node is probed after anybody has last asked about it.
	rememberFor = time.Minute
)

// probe is what asking one node has shown.
type probe struct {
	sent    time.Time
	pending bool // there has been neither a response nor an error since then
	wanted  time.Time
	leads   []shardmap.LeaderHint // by its latest response
}

// probe asks a node what it leads, unless that is under way or was done within some time.
func (t *Tracker) probe(node shardmap.NodeID, every time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.probes[node]
	if p == nil {
		p = new(probe)
		t.probes[node] = p
	}
	p.wanted = time.Now()
	if p.pending || time.Since(p.sent) < every || t.opts.Ask == nil || t.life.Err() != nil {
		return
	}
	p.sent, p.pending = p.wanted, true
	t.running.Go(func() {
		for again := true; again; {
			again = t.ask(node, p)
		}
	})
}

// ask reports whether the node is still silent and of interest. One that refuses connections is not
// silent, because calls to it fail by themselves.
func (t *Tracker) ask(node shardmap.NodeID, p *probe) (again bool) {
	deadline := time.Now().Add(probeTimeout)
	ctx, cancel := context.WithDeadline(t.life, deadline)
	defer cancel()
	leads, err := t.opts.Ask(ctx, node)
	for _, hint := range leads {
		t.Learn(hint)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	p.leads = leads
	p.pending = err != nil && time.Until(deadline) <= 0 && time.Since(p.wanted) < rememberFor
	return p.pending
}

// Leaderships returns what a node has last said that it leads, and asks it again in the background.
func (t *Tracker) Leaderships(node shardmap.NodeID) []shardmap.LeaderHint {
	t.probe(node, refreshEvery)
	t.mu.Lock()
	defer t.mu.Unlock()
	if p := t.probes[node]; p != nil { // ForgetNodes may have come in between.
		return p.leads
	}
	return nil
}

// Responded notes that a node has answered a call. That spares a busy node, whose calls are all slow, the
// probes that would make it busier.
func (t *Tracker) Responded(node shardmap.NodeID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.responded[node] = time.Now()
}

// hasJustResponded uses the age at which attempts are first looked at. A node that falls silent is
// therefore probed as soon as if an attempt had begun with its last response.
func (t *Tracker) hasJustResponded(node shardmap.NodeID) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return time.Since(t.responded[node]) < checkEvery/2
}

// unanswered returns the age of the probe that a node has not answered, if there is one.
func (t *Tracker) unanswered(node shardmap.NodeID) (age time.Duration, pending bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.probes[node]
	if p == nil || !p.pending {
		return 0, false
	}
	p.wanted = time.Now()
	return p.wanted.Sub(p.sent), true
}

// Silent reports whether a node has left a probe unanswered for half the election timeout. It knows that
// only of nodes that have kept an attempt waiting.
func (t *Tracker) Silent(node shardmap.NodeID) bool {
	age, pending := t.unanswered(node)
	return pending && age >= t.opts.ElectionTimeout()/2
}

// inDoubt reports whether a node is late with a probe, or has not said that it leads a shard.
func (t *Tracker) inDoubt(node shardmap.NodeID, shard shardmap.ShardID) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.probes[node]
	if p == nil || p.pending && time.Since(p.sent) >= checkEvery {
		return true
	}
	return !slices.ContainsFunc(p.leads, func(h shardmap.LeaderHint) bool { return h.Shard == shard })
}
