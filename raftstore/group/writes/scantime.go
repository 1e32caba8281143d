package writes

// ScanTime is the shard time by which a scan may hide expired keys, if it reads everything that is committed
// when this returns. It never passes the time of an entry in flight, which could still replace or prolong a key
// that the scan has reported as gone (EV1).
func (w *Writer) ScanTime() uint64 {
	now := w.role.ShardNow()
	t := w.role.Leadership()
	if t == nil {
		return now
	}
	// An entry passes through these stages in this order, so it cannot be missed.
	if stamping := t.Stamping.Load(); stamping != 0 {
		now = min(now, stamping)
	}
	return w.proposals.earliestStamp(t.Term, now)
}

// earliestStamp returns the lowest shard time among the open proposals of a term, or limit if that is lower.
func (t *Proposals) earliestStamp(term, limit uint64) uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, p := range t.mu.open {
		if p.term == term {
			limit = min(limit, p.stamp)
		}
	}
	return limit
}
