package writes

// ScanTime is the shard time by which a scan may hide expired keys, if it reads everything that is committed
// when this returns. It never passes the time of an entry in flight, which could still replace or prolong a key
// that the scan has reported as gone (EV1). It stands still under a hold that delays expirations.
func (w *Writer) ScanTime() uint64 {
	now := w.role.ShardNow()
	t := w.role.Leadership()
	if t == nil { // a check may have been confirmed just before the leadership ended
		return max(now, w.scanTime.Load())
	}
	if holds := w.applied.Locks().Holds(); holds.Active() {
		now -= min(now, uint64(holds.ExpirationDelay(w.applied.Current().Record.Arc).Microseconds()))
	}
	// An entry passes through these stages in this order, so it cannot be missed.
	if stamping := t.Stamping.Load(); stamping != 0 {
		now = min(now, stamping)
	}
	return w.RaiseScanTime(w.proposals.earliestStamp(t.Term, now))
}

// RaiseScanTime notes that keys may have been hidden by a time, and returns the latest such time. A check must
// not use an earlier one, or it would miss such a key (EV1).
func (w *Writer) RaiseScanTime(now uint64) uint64 {
	for {
		latest := w.scanTime.Load()
		if now <= latest || w.scanTime.CompareAndSwap(latest, now) {
			return max(now, latest)
		}
	}
}

// ResetScanTime begins a leadership at the time of its first entry, which follows the scans of earlier leaders.
func (w *Writer) ResetScanTime() { w.scanTime.Store(w.applied.Current().ShardTime) }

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
