package raftstore

// scanTime is the shard time by which a scan may hide expired keys, if it reads everything that is committed
// when this returns. It never passes the time of an entry in flight, which could still replace or prolong a key
// that the scan has reported as gone (EV1).
func (g *Group) scanTime() uint64 {
	now := g.shardNow()
	t := g.leadership.Load()
	if t == nil {
		return now
	}
	// An entry passes through these stages in this order, so it cannot be missed.
	if stamping := t.stamping.Load(); stamping != 0 {
		now = min(now, stamping)
	}
	return g.proposals.earliestStamp(t.term, now)
}

// scanExpiry returns the time by which a scan hides expired keys, given a leader's scanTime or 0, and the
// locked keys that it must not hide. Call it before opening the view. A lock from before that time is then
// either in the result or resolved in the view, and a later one has expired its keys first (EV1).
func (g *Group) scanExpiry(leaderTime uint64) (now uint64, locked map[string]bool) {
	now = max(leaderTime, g.applied.Load().shardTime)
	return now, g.locks.LockedKeys()
}

// earliestStamp returns the lowest shard time among the open proposals of a term, or limit if that is lower.
func (t *proposalTable) earliestStamp(term, limit uint64) uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, p := range t.mu.open {
		if p.term == term {
			limit = min(limit, p.stamp)
		}
	}
	return limit
}
