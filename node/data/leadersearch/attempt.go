package leadersearch

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// checkEvery is how often attempts are looked at, once they are half that old. A leader that hands
	// its shard over usually answers sooner, which leaves nothing in doubt.
	checkEvery = 50 * time.Millisecond
	// restingCheckEvery applies if all watches can wait for news from local replicas.
	restingCheckEvery = time.Second
	// followUpFor is how long the search goes on after an attempt has run out of time. Callers with short
	// deadlines would otherwise never learn anything.
	followUpFor = time.Second
)

// Target is whom an attempt waits for.
type Target struct {
	Node shardmap.NodeID
	// Shard is what the node is expected to lead. The attempt ends if another node leads it and this one
	// is silent. Without a shard, silence alone ends it.
	Shard shardmap.ShardID
	// Repeatable says that nothing is lost with the response. Such an attempt ends as soon as another node
	// leads a later term, even if this one still responds.
	Repeatable bool
	// Blocking says that the node may rightly take any time, so that waiting is no sign of trouble.
	Blocking bool
}

type watch struct {
	Target
	term  uint64 // the newest that was known at the start
	began time.Time
	leave func()
}

// Attempt returns the context for one call, which also ends once waiting for the target is futile.
// The caller must call done when the call has returned, and before it cancels ctx.
func (t *Tracker) Attempt(ctx context.Context, target Target) (_ context.Context, done func()) {
	attempt, cancel := context.WithCancel(ctx)
	w := t.add(target, cancel)
	return attempt, func() {
		t.remove(w, ctx.Err() != nil)
		cancel()
	}
}

// Watch calls leave once waiting for the target is futile. If the target has no shard, that may be
// before Watch returns. leave must not block, and may still be called just after stop.
func (t *Tracker) Watch(target Target, leave func()) (stop func()) {
	w := t.add(target, leave)
	return func() { t.remove(w, false) }
}

func (t *Tracker) add(target Target, leave func()) *watch {
	w := &watch{Target: target, term: t.learned(target.Shard).Term, began: time.Now(), leave: leave}
	if target.Shard == 0 && t.Silent(target.Node) {
		leave()
		return w
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.watches[w] = struct{}{}
	t.loopLocked()
	return w
}

func (t *Tracker) remove(w *watch, timedOut bool) (wasWatched bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	_, wasWatched = t.watches[w]
	delete(t.watches, w)
	if wasWatched && timedOut {
		t.timedOut[w.Target] = time.Now()
	}
	return wasWatched
}

func (t *Tracker) loopLocked() {
	if !t.looping && t.life.Err() == nil {
		t.looping = true
		t.running.Go(t.loop)
	} else if t.resting {
		t.resting = false
		wake.Up(t.wake)
	}
}

// loop checks the watches until there are none.
func (t *Tracker) loop() {
	for pause := checkEvery; pause > 0; pause = t.check(time.Now()) {
		select {
		case <-time.After(pause):
		case <-t.wake:
		case <-t.life.Done():
			return
		}
	}
}

// check returns the time until the next check, or 0 if none is needed.
func (t *Tracker) check(now time.Time) time.Duration {
	t.mu.Lock()
	maps.DeleteFunc(t.timedOut, func(_ Target, at time.Time) bool { return now.Sub(at) > followUpFor })
	watches, timedOut := slices.Collect(maps.Keys(t.watches)), slices.Collect(maps.Keys(t.timedOut))
	t.looping = len(watches)+len(timedOut) > 0
	t.resting = t.looping && len(timedOut) == 0 && !slices.ContainsFunc(watches, func(w *watch) bool { return !w.Blocking || now.Sub(w.began) < checkEvery })
	looping, resting := t.looping, t.resting
	t.mu.Unlock()
	if !looping {
		return 0
	}
	for _, target := range timedOut {
		t.investigate(target)
	}
	pause := checkEvery
	for _, w := range watches {
		if now.Sub(w.began) < checkEvery/2 {
			if t.learned(w.Shard).Term > w.term { // It may be futile as soon as it is old enough.
				pause = checkEvery / 2
			}
			continue
		}
		if t.investigate(w.Target) {
			resting = false
		}
		if t.futile(w) && t.remove(w, false) {
			w.leave()
		}
	}
	if resting {
		return restingCheckEvery
	}
	return pause
}

// investigate finds out whether a target still responds and leads, and reports whether that takes probes.
// Only a node with a replica hears of an election without asking.
func (t *Tracker) investigate(target Target) (probes bool) {
	leader, here := t.opts.Local(target.Shard)
	if t.opts.Ask == nil || here && target.Blocking && leader.Node == target.Node {
		return false
	}
	if here && t.hasJustResponded(target.Node) { // a probe could only show that it is not silent
		return true
	}
	t.probe(target.Node, probeEvery)
	if target.Shard != 0 && !here && t.inDoubt(t.learned(target.Shard).Node, target.Shard) {
		for _, r := range t.opts.Replicas(target.Shard) {
			t.probe(r.Node, checkEvery/2)
		}
	}
	return true
}

func (t *Tracker) futile(w *watch) bool {
	if w.Shard == 0 {
		return t.Silent(w.Node)
	}
	leader := t.Leader(w.Shard)
	if leader.Node == "" || leader.Node == w.Node {
		return false
	}
	return w.Repeatable && leader.Term > w.term || t.Silent(w.Node)
}
