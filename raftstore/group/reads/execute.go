package reads

import (
	"math"
	"slices"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/group/applied"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/shardmap"
)

// execute answers reads of one group from one view.
func (rd *Reader) execute(calls []*readCall) {
	// An index from after a freeze does not say how far the shard's keys are: they may have
	// gone on in the neighbour. One from before it does, and then it is not seen here.
	frozen := rd.applied.Frozen()
	ready := calls[:0]
	for _, c := range calls {
		if frozen != nil && c.proven() {
			rd.drop(c, frozen)
			continue
		}
		if !c.move(phaseWaiting, phaseBusy) {
			continue
		}
		if len(c.Keys) == 0 { // it wants to know only that it may be served now
			c.Served = c.served()
			c.move(phaseBusy, phaseAnswered)
			rd.backlog.remove(c)
			c.progress.copyTo(&c.Timeline)
			c.Done(nil, 0, nil)
			continue
		}
		ready = append(ready, c)
	}
	if len(ready) == 0 {
		return
	}
	l, err := rd.openLookup()
	if err == nil {
		defer l.close()
	}
	if rd.engine.Failed() {
		err = kverr.New(kverr.Unavailable, "shard %d: the node has failed", rd.shard)
	}
	answered := ready[:0]
	for _, c := range ready {
		var values []replica.Value
		if err == nil {
			l.now, l.slots = rd.dueFrom(c), l.view.Record.Arc
			if c.checked {
				l.slots = c.arc
			}
			values, err = l.read(c.Keys, c.MaxBytes)
		}
		if err == nil && c.Commands != nil && len(l.due) == 0 {
			var tooExpensive bool
			tooExpensive, err = l.query(c, values)
			if tooExpensive {
				rd.runAsExpensive(c)
				continue
			}
		}
		if err == nil && len(l.due) > 0 && !c.led { // R6: only the leader can remove the keys
			answered = append(answered, c)
			c.refuse(phaseBusy, rd.role.Unavailable())
			continue
		}
		if err == nil && len(l.due) > 0 {
			c.expensive = false // it returns to an ordinary worker
			rd.expireThenRead(c, l.due)
			continue
		}
		answered = append(answered, c)
		if err != nil {
			c.refuse(phaseBusy, rd.refusalOf(c, err))
			continue
		}
		rd.answer(c, values, l.view.Record, l.view.Position.Index, l.view.Position.LastVersion)
	}
	rd.backlog.remove(answered...)
}

// dueFrom is the shard time from which a key's deadline has come for a read; 0
// for one that shows what is applied, whatever the deadlines say.
func (rd *Reader) dueFrom(c *readCall) uint64 {
	if c.Spread && !c.led {
		return c.spreadDueFrom()
	}
	if c.Level != replica.Linearizable || c.repeated {
		return 0
	}
	if !c.led && c.leaderClock != 0 {
		return c.leaderClock
	}
	return rd.role.ShardNow()
}

// expireThenRead has due keys' expiry applied and then runs the read once more: a key is
// gone when its expiry is applied, not before, and a leader's linearizable read
// does not show one that is due. Where there is no disk space even for that, it
// does: reads go on, and what nobody can expire is there for everybody.
func (rd *Reader) expireThenRead(c *readCall, due []state.Op) {
	if held := rd.applied.Locks().Holders(due); len(held) > 0 { // a locked key cannot expire
		if rd.putBack(c) {
			rd.runAfter(c, held)
		}
		return
	}
	c.repeated = true
	c.move(phaseBusy, phaseWaiting) // its deadline counts again
	rd.cleanup.Expire(due, c.Deadline, func(err error) {
		switch kverr.KindOf(err) {
		case kverr.None, kverr.NoSpace:
		case kverr.Deadline:
			// It was proposed for a read that had less time, or met a lock. Whoever has time
			// left looks again.
			c.repeated = false
		default:
			rd.drop(c, err)
			return
		}
		rd.run([]*readCall{c})
	})
}

// lookup reads keys from one view: an iterator, which shows one moment of the state for
// as long as it is open (see View). A snapshot of Pebble's would too, but who closes one
// runs the compaction picker and waits while the manifest is synced.
type lookup struct {
	reader *Reader
	view   applied.PointView
	slots  shardmap.Arc // what the current read may see of the record's arc
	now    uint64       // shard time by which keys are due; 0: none is
	due    []state.Op   // sweeps of what the last read found due
	buf    []byte
}

func (rd *Reader) openLookup() (*lookup, error) {
	view, err := rd.applied.OpenPoint()
	if err != nil {
		return nil, err
	}
	return &lookup{reader: rd, view: view}, nil
}

// close ends the view. Its error is that of a read, which was told.
func (l *lookup) close() { _ = l.view.Close() }

// sharedValueBytes is the size from which a read copies a value only once, however often it names the key.
const sharedValueBytes = 16 << 10

func (l *lookup) read(keys [][]byte, maxBytes int) ([]replica.Value, error) {
	bytes := 0
	values := make([]replica.Value, len(keys))
	var copied map[string]state.Value
	l.due = nil
	for i, k := range keys {
		slot := state.SlotFor(l.view.Record.Shard, k)
		if !l.view.Record.Arc.Contains(slot) || !l.slots.Contains(slot) {
			values[i].WrongShard = true
			continue
		}
		room := math.MaxInt
		if bytes > 0 && maxBytes > 0 {
			room = maxBytes - bytes
		}
		val, found := copied[string(k)]
		if !found {
			var err error
			if val, found, err = l.get(slot, k, room); err != nil {
				return nil, err
			}
		}
		if !found {
			continue
		}
		if l.now != 0 && val.Due(l.now) {
			l.due = append(l.due, state.Op{Kind: state.OpSweep, Key: k, Deadline: val.Expires})
		}
		values[i] = replica.Value{Found: true, Version: val.Version, Expires: val.Expires, Ephemeral: val.Ephemeral, Collection: val.Collection, Data: val.Data}
		if !fits(val, room) {
			values[i].Data, values[i].Omitted = nil, true
		}
		bytes += len(values[i].Data)
		if len(values[i].Data) >= sharedValueBytes && i+1 < len(keys) {
			if copied == nil {
				copied = make(map[string]state.Value)
			}
			copied[string(k)] = val
		}
	}
	return values, nil
}

// fits reports whether a value may be returned in so many bytes. A command needs the head of its collection.
func fits(val state.Value, room int) bool { return val.Collection || len(val.Data) <= room }

// get reads one key, through the row cache. Data that does not fit is not copied, so only its length is valid.
func (l *lookup) get(slot shardmap.Slot, key []byte, room int) (val state.Value, found bool, err error) {
	rd := l.reader
	if val, found = rd.applied.Rows().Get(l.view.Position.Index, key); found {
		return val, true, nil
	}
	l.buf = state.DataKey(l.buf[:0], slot, key)
	raw, found, err := l.view.Peek(l.buf)
	if err != nil {
		rd.engine.ReadFailed(err)
		return val, false, kverr.New(kverr.Internal, "shard %d: read: %w", rd.shard, err)
	}
	if !found {
		return val, false, nil
	}
	if val, err = state.DecodeValue(raw); err != nil {
		return val, false, kverr.New(kverr.Internal, "shard %d: stored value: %w", rd.shard, err)
	}
	if fits(val, room) {
		val.Data = slices.Clone(val.Data)
		rd.applied.Rows().Add(l.view.Position.Index, key, val)
	}
	return val, true, nil
}
