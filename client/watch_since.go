package client

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/wake"
)

// Since starts a watch with the changes made at or after t, in shard time. A time in the future acts like
// [FromNow]. The watch first delivers one [Progress] with its starting position.
//
// If the history of any shard does not reach back to t, the watch fails with [ErrCompacted] instead, and
// [Error.RetainedSince] says how far it does. With [WithResync], such a shard gets a [Reset].
// The watch never replays a change that is older than the setting history-keep allows.
func Since(t time.Time) WatchOption { return watchOption(func(c *watchConfig) { c.since = &t }) }

// startSince turns the time of Since into a starting position. A version is never below the shard time of
// its change, but nodes refuse a position that the shard has not reached.
func (w *watch) startSince(ctx context.Context, now Token, report func(Changes) bool) (err error) {
	w.start, w.started = now, true
	w.start.ranges = slices.Clone(w.start.ranges)
	before := uint64(max(w.since.UnixMicro(), 1) - 1)
	for i, r := range w.start.ranges {
		w.start.ranges[i].version = min(r.version, before)
	}
	if !w.resync {
		_, err = w.runProbe(ctx, w.start, report)
	}
	return err
}

// probe is the state of a watch that only finds out whether every shard accepts it. It discards changes.
type probe struct {
	shortest *Error // the refusal of the shard with the shortest history
}

// runProbe returns the position of a watch from start, or from now if that is zero. It reports stalls.
func (w *watch) runProbe(ctx context.Context, start Token, report func(Changes) bool) (position Token, _ error) {
	p := w.client.blankWatch(ctx)
	p.watchConfig, p.selection, p.probe = w.watchConfig, w.selection, new(probe)
	p.start, p.started, p.keysOnly, p.stalls = start, !start.IsZero(), true, true
	p.open(ctx)
	err := p.loop(func(ch Changes, _ error) bool {
		if ch.Kind != Progress {
			return report(ch)
		}
		position = ch.Token.flat()
		return false
	})
	p.end()
	switch {
	case position.IsZero():
		return position, err
	case p.probe.shortest != nil:
		return position, p.probe.shortest
	}
	return position, nil
}

// probed notes that a shard has accepted or refused the position of a probe.
func (t *shardWatch) probed(refusal *Error) {
	w, p := t.watch, t.watch.probe
	if refusal != nil && (p.shortest == nil || refusal.RetainedSince.After(p.shortest.RetainedSince)) {
		p.shortest = refusal
	}
	if t.unprobed {
		t.unprobed = false
		w.missing -= t.arc.Len()
		wake.Up(w.wake)
	}
}

// noteFloor remembers the longest history among the replicas that have refused the position.
func (o *outage) noteFloor(refusal error) {
	if e, ok := errors.AsType[*kverr.Error](refusal); ok && e.Floor != 0 && (o.floor == 0 || e.Floor < o.floor) {
		o.floor = e.Floor
	}
}

// failCompacted ends the watch. A probe waits for its other shards, so that its error holds for all.
func (t *shardWatch) failCompacted() {
	w, err := t.watch, t.failure(ErrCompacted)
	if w.since != nil && t.outage.floor != 0 {
		err.RetainedSince = shardInstant(t.outage.floor + 1)
		err.Err = kverr.New(kverr.Compacted, "the history reaches back only to %s", err.RetainedSince.UTC().Format(time.RFC3339Nano))
	}
	if !t.unprobed {
		w.stopLocked(err)
		return
	}
	t.endOutage()
	t.probed(err)
}
