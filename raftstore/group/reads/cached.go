package reads

import "github.com/ringfort/ringfort/raftstore/state/replica"

// answerCached answers a read at once if the row cache has all of its keys. The cache has none
// outside the arc of its index (R2).
func (rd *Reader) answerCached(c *readCall) (answered bool) {
	applied := rd.applied.Current()
	if c.checked && c.arc != applied.Record.Arc {
		return false
	}
	if applied.Lineage.Frozen() || applied.Restoring || rd.applied.Excising() || rd.engine.Failed() || !c.move(phaseWaiting, phaseBusy) {
		return false
	}
	values := rd.cached(applied.Index, c)
	if values == nil {
		return !rd.putBack(c)
	}
	rd.backlog.remove(c)
	rd.answer(c, values, applied.Record, applied.Index, applied.Version)
	return true
}

// cached is the values of a read at an index, or nil. It leaves a key that is due to execute, which has
// it removed or refuses the read (R8).
func (rd *Reader) cached(index uint64, c *readCall) (values []replica.Value) {
	r := c.Read
	if r.Commands != nil {
		return nil
	}
	bytes := 0
	for i, key := range r.Keys {
		v, known := rd.applied.Rows().Get(index, key)
		if bytes += len(v.Data); !known || r.MaxBytes > 0 && bytes > r.MaxBytes {
			return nil
		}
		if v.Expires != 0 && v.Due(rd.dueFrom(c)) {
			return nil
		}
		if i == 0 {
			values = make([]replica.Value, len(r.Keys))
		}
		values[i] = replica.Value{Found: true, Version: v.Version, Expires: v.Expires, Ephemeral: v.Ephemeral, Data: v.Data}
	}
	return values
}

// CachedVersion returns the applied version of a key, if this replica leads and has it in memory. It
// leaves out keys with a TTL, because the next entry may find them expired.
func (rd *Reader) CachedVersion(key []byte) (version uint64, known bool) {
	if !rd.role.Serves() {
		return 0, false
	}
	v, known := rd.applied.Rows().Get(rd.applied.Current().Index, key)
	return v.Version, known && v.Expires == 0
}
