package client

import (
	"cmp"
	"context"
	"slices"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/shardmap"
)

// The parts of a reset are bounded by number and, roughly, by bytes.
const (
	resetItems = 512
	resetBytes = 256 << 10
)

// startReset replaces the lost changes of the arc with what it holds now. The scan has its own
// time limit, so the outage ends here.
func (t *shardWatch) startReset() {
	t.endOutage()
	r := &reset{watch: t.watch, shard: t, arc: t.arc, shown: make(shownVersions, len(t.watch.ranges))}
	t.watch.spawnLocked(r.run)
}

// reset gives out one Reset for each range of the watch, in a goroutine of its own.
type reset struct {
	watch   *watch
	shard   *shardWatch
	arc     shardmap.Arc // that of shard, which only this goroutine changes
	shown   shownVersions
	oldest  uint64 // of the snapshots; the watch continues from there
	omitted error  // names a collection that was left out
}

func (r *reset) run() {
	w := r.watch
	var err error
	for ranges := w.rangesIn(r.arc); len(ranges) > 0 && err == nil; {
		var whole bool
		if whole, err = r.send(ranges[0], len(ranges) == 1); whole {
			ranges = ranges[1:]
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if err != nil {
		w.stopLocked(err)
		return
	}
	r.shard.version, r.shard.shown, r.shard.incomplete = r.oldest, r.shown, false
	r.shard.seek()
}

// send gives out the Reset of one range. whole is false if the scan was interrupted and something
// has changed since: a part of an older snapshot and one of a newer have no common position. Then
// the Reset has to begin again.
func (r *reset) send(index int, final bool) (whole bool, err error) {
	w := r.watch
	ctx, cancel := context.WithCancel(w.ctx)
	defer cancel()
	st := r.newScan(ctx, w.ranges[index])
	part, size := Changes{Kind: Reset, First: true}, 0
	if len(w.ranges) > 1 {
		part.keys = &w.ranges[index]
	}
	for !st.done {
		page, err := st.receive()
		if err != nil {
			return false, err
		}
		r.locked(func() { r.shard.served(st.retry.probe.try.shard) })
		if st.served.ShardVersion != st.version {
			return false, nil
		}
		for _, received := range page.GetItems() {
			item := st.item(received)
			switch {
			case !w.contains(item.Key):
			case item.Collection != nil && w.needsValues():
				r.omitted = omittedCollection(item.Key, item.Collection.Type)
			default:
				part.Items, size = append(part.Items, item), size+len(item.Key)+len(item.Value)
			}
			if len(part.Items) >= resetItems || size >= resetBytes {
				if err := r.flush(part, st.version, 0); err != nil {
					return false, err
				}
				part.Items, part.First, size = nil, false, 0
			}
		}
	}
	if r.shown[index], part.Last = st.version, true; r.oldest == 0 || st.version < r.oldest {
		r.oldest = st.version
	}
	if !final {
		return true, r.flush(part, st.version, 0)
	}
	return true, r.flush(part, st.version, r.oldest)
}

func (r *reset) newScan(ctx context.Context, keys keyRange) *shardReader {
	w := r.watch
	s := &scan{client: w.client, verb: verbWatch, ctx: ctx, keys: Keys{from: keys.from, to: keys.to}}
	s.report, s.bySlot, s.keysOnly = new(ScanReport), true, w.keysOnly
	s.used = optAnyType
	st := s.newShardReader(r.arc)
	st.onSplit = func() { r.handRest(st.arc.To) }
	st.retry.timeout = watchUnreachableTimeout
	if w.stalls {
		st.retry.onFailure = func(cause error) {
			if w.client.now()-*st.retry.lastProgress >= stallAfter {
				r.locked(func() { r.shard.stall(callError(&st.retry.probe, ErrUnavailable, cause)) })
			}
		}
	}
	return st
}

// handRest leaves the slots from at on to another shard watch, because they belong to another
// shard. That one resets them too if this Reset has begun.
func (r *reset) handRest(at shardmap.Slot) {
	r.locked(func() {
		if rest := r.shard.split(at); rest != nil {
			rest.seek()
		}
		r.arc = r.shard.arc
	})
}

// flush hands one part to the loop and waits for it. position is 0 unless the part is the very last.
func (r *reset) flush(part Changes, snapshot, position uint64) error {
	part.Version, part.arc = snapshot, r.arc
	d := delivery{arc: r.arc, kind: Reset, version: position, reset: &part}
	if position != 0 {
		d.err = r.omitted
	}
	r.locked(func() {
		if !r.watch.stopped {
			r.shard.incomplete = true
			r.watch.pushLocked(d)
		}
	})
	if !r.watch.awaitLoop() {
		return cmp.Or(r.watch.interrupted(), errStop)
	}
	return nil
}

func (r *reset) locked(f func()) {
	r.watch.mu.Lock()
	defer r.watch.mu.Unlock()
	f()
}

// shownVersions has, for each range of a watch, the version of the snapshot that its last Reset
// showed. The watch continues from the oldest, and must not repeat what the others included.
type shownVersions []uint64

// after reports whether some Reset has shown a state after version.
func (s shownVersions) after(version uint64) bool { return len(s) > 0 && slices.Max(s) > version }

// omitFrom returns the set without the changes that were shown.
func (s shownVersions) omitFrom(set *kvv1.ChangeSet, keys *selection) *kvv1.ChangeSet {
	if !s.after(set.Version - 1) {
		return set
	}
	changes := slices.DeleteFunc(slices.Clone(set.Changes), func(c *kvv1.Change) bool {
		i, ok := keys.rangeOf(string(c.Key))
		return ok && set.Version <= s[i]
	})
	return &kvv1.ChangeSet{Version: set.Version, Changes: changes, TxnId: set.TxnId, TxnSlots: set.TxnSlots}
}
