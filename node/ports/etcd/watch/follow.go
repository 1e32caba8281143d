package watch

import (
	"sync"
	"time"

	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/mvcc"
	"github.com/ringfort/ringfort/node/data/executor"
)

// This file finds the events that a feed publishes.

const (
	// pollEvery applies while changes of the key do not arrive.
	pollEvery = time.Second
	// changesWait is how long the changes may take to bring events that have been compacted.
	changesWait = 3 * time.Second
	// checkEvery bounds how long a loss of writes can go unnoticed in a namespace that nobody uses.
	checkEvery = 30 * time.Second
)

// follower is the state of the goroutine that advances a feed.
type follower struct {
	*feed
	timer    *time.Timer
	notified bool          // the watch of the key works
	stuck    mvcc.Position // where a read has last met a compaction
}

// follow runs until the feed ends.
func (f *feed) follow(e Executor) {
	changes := make(chan executor.KeyNotice)
	var listening sync.WaitGroup
	defer listening.Wait()
	listening.Go(func() { f.listen(e, changes) })
	r := follower{feed: f, timer: time.NewTimer(pollEvery), stuck: mvcc.Position{Revision: -1}}
	defer r.timer.Stop()
	for f.life.Err() == nil {
		if err := r.step(changes); err != nil {
			f.end(err)
		}
	}
	f.wakeAll()
}

// listen passes on the changes of the key, and starts again after an interruption.
func (f *feed) listen(e Executor, to chan<- executor.KeyNotice) {
	for {
		for notice := range e.FollowStored(f.life, f.namespace.Key()) {
			select {
			case to <- notice:
			case <-f.life.Done():
				return
			}
		}
		if clock.Sleep(f.life, pollEvery) != nil {
			return
		}
	}
}

func (f *follower) step(changes <-chan executor.KeyNotice) error {
	asked := f.asked
	if f.at.Revision == 0 { // the first watcher waits for the watch of the key (EW4)
		asked = nil
	}
	select {
	case c := <-changes:
		return f.note(c)
	case <-asked:
		round := f.takeRound()
		revision, err := f.catchUp(false)
		if err == nil {
			round.finish(revision)
		}
		return err
	case <-f.timer.C:
		f.schedule()
		_, err := f.catchUp(f.stuck == f.at)
		return err
	case <-f.life.Done():
		return nil
	}
}

func (f *follower) schedule() {
	if f.notified && f.stuck != f.at {
		f.timer.Reset(checkEvery)
	} else {
		f.timer.Reset(pollEvery)
	}
}

func (f *follower) note(c executor.KeyNotice) error {
	if c.Kind != executor.Changed {
		f.notified = c.Kind == executor.Following
		f.schedule()
		_, err := f.catchUp(false)
		return err
	}
	change, err := collection.DecodeNamespaceChange(c.Patch)
	if err != nil { // the key no longer holds a namespace (EW5)
		return errReplaced
	}
	return f.apply(&change)
}

func (f *follower) apply(c *collection.NamespaceChange) error {
	revision := c.State.Revision
	if c.State.Importing || c.Replaces && revision != 1 { // EW5; the first write creates the default namespace
		return errReplaced
	}
	if revision < f.at.Revision && !c.Replaces {
		return nil
	}
	if c.Events == nil || f.at != (mvcc.Position{Revision: revision}) {
		_, err := f.catchUp(!c.Replaces) // after a creation, all events are still on their way
		return err
	}
	prevKV := f.needsPrevKV()
	if prevKV { // only the log has previous values, and a compaction takes them away in etcd too
		if _, err := f.catchUp(false); err != nil || f.at != (mvcc.Position{Revision: revision}) {
			return err
		}
	}
	f.publish(c.Events, prevKV, mvcc.Position{Revision: revision + 1})
	return nil
}

// catchUp publishes the log up to the current revision, and returns that. If the log has been compacted, it
// leaves the gap to the changes that are on their way (EW4), unless it may skip.
func (f *follower) catchUp(maySkip bool) (current int64, _ error) {
	if f.at.Revision == 0 {
		current, err := readRevision(f.life, f.namespace)
		if err == nil {
			f.skipTo(current + 1)
		}
		return current, err
	}
	for current == 0 || f.at.Revision <= current || f.at.Index > 0 {
		r := &mvcc.Events{Span: mvcc.Span{End: mvcc.Everything.End}, From: f.at, PrevKV: f.needsPrevKV()}
		page, err := readPage(f.life, f.namespace, r)
		if err != nil {
			return 0, err
		}
		if current == 0 {
			current = page.Revision
		}
		switch {
		case page.Revision < max(current, f.begun()):
			return 0, errReplaced
		case f.at.Revision >= page.Compacted:
			f.publish(page.Events, r.PrevKV, page.Position)
		case maySkip:
			f.skipTo(page.Compacted)
		default:
			f.awaitChanges()
			return current, nil
		}
	}
	return current, nil
}

// awaitChanges lets the timer skip the gap, unless the feed has advanced by then.
func (f *follower) awaitChanges() {
	if f.stuck != f.at {
		f.stuck = f.at
		f.timer.Reset(changesWait)
	}
}
