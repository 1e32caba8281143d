package etcdimport

import (
	"context"
	"errors"
	"fmt"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/mvcc"
)

// Options describe one import.
type Options struct {
	Source  Source
	Cluster *admin.Cluster
	Name    string
	Limits  *adminv1.NamespaceLimits
	// QuietFor is how long the source must be unchanged. With 0, the import does not wait for its writers.
	QuietFor time.Duration
	Timeout  time.Duration // of one request
	Progress Progress
}

// Progress is told what an import is doing.
type Progress interface {
	// Phase begins a new count of keys or events.
	Phase(what string)
	Add(n int)
	Note(format string, args ...any)
}

// Result says how far an import has come, also if it has failed.
type Result struct {
	// Created says that the namespace exists, and Opened that it serves clients.
	Created, Opened bool
	// Behind says that the source had changed again when the namespace was opened.
	Behind              bool
	Revision, Compacted int64
	Keys, Leases        int
}

// maxStarts bounds how often the source may take away what the copy needs.
const maxStarts = 5

var errLeaseReplaced = errors.New("the source has granted a lease again with another TTL")

// Run imports a namespace.
func Run(ctx context.Context, o Options) (r Result, _ error) {
	source, err := o.Source.connect(ctx, o.Timeout)
	if err != nil {
		return r, err
	}
	defer source.client.Close()
	for starts := 1; ; starts++ {
		c := &copier{Options: o, source: source, history: history{source: source}, target: target{cluster: o.Cluster, name: o.Name, timeout: o.Timeout}}
		err := c.run(ctx, &r)
		if starts == maxStarts || !errors.Is(err, mvcc.ErrCompacted) && !errors.Is(err, errLeaseReplaced) {
			return r, err
		}
		o.Progress.Note("%v; starting again", err)
	}
}

// copier is one attempt, from an empty namespace.
type copier struct {
	Options
	source  *source
	history history
	target  target

	compacted int64 // as in mvcc.State
	keys      int
	unchecked bool            // a put has been copied since the last verification
	leases    map[int64]int64 // the TTLs in the copy
}

// revision returns the last one that has been read from the source.
func (c *copier) revision() int64 { return c.history.next - 1 }

func (c *copier) run(ctx context.Context, r *Result) (err error) {
	defer c.history.close()
	if err := c.create(ctx, r); err != nil {
		return err
	}
	if err := c.copyOldest(ctx); err != nil {
		return err
	}
	if err := c.converge(ctx); err != nil {
		return err
	}
	opened, err := c.target.open(ctx, c.revision(), c.compacted)
	if err != nil {
		return err
	}
	if opened.Compacted > max(c.compacted, 0) {
		c.Progress.Note("a removed namespace had this name, so the revisions before %d are compacted; the source is at %d; restart the clients of the removed one", opened.Compacted, c.revision())
	}
	*r = Result{Created: true, Opened: true, Revision: opened.Revision, Compacted: max(opened.Compacted, 0), Keys: c.keys, Leases: len(c.leases)}
	r.Behind, err = c.behind(ctx)
	return err
}

// create raises the quota that the cluster gives a new namespace if the source needs more. It leaves a quota
// alone that somebody has chosen.
func (c *copier) create(ctx context.Context, r *Result) error {
	existed, err := c.target.exists(ctx)
	if err != nil {
		return err
	}
	quota, err := c.target.create(ctx, c.Limits)
	if err != nil {
		return err
	}
	r.Created = true
	if existed || quota == 0 || c.Limits != nil && c.Limits.MaxBytes != nil {
		return nil
	}
	needed, err := c.source.neededQuota(ctx)
	if err != nil { // etcd may tell its size only to root
		c.Progress.Note("the size of the source is unknown, so the namespace has the cluster's quota for new ones: %v", err)
	}
	if needed <= quota {
		return nil
	}
	return c.target.setQuota(ctx, needed)
}

// copyOldest copies the oldest revision that the source can read, and perhaps some later events.
func (c *copier) copyOldest(ctx context.Context) error {
	c.Progress.Phase("copying")
	c.compacted = -1
	head, err := c.source.revision(ctx)
	if err != nil || head == 1 {
		c.history.next = 2
		return err
	}
	c.history.next = 1 // which has no events, so that every compaction that matters refuses the watch
	events, err := c.history.read(ctx)
	if !errors.Is(err, mvcc.ErrCompacted) {
		return errors.Join(err, c.target.add(ctx, events...))
	}
	c.compacted = c.history.compacted
	if events, err = c.eventsOfCompacted(ctx, head); err != nil {
		return err
	}
	watched := len(events) > 0 && events[0].ModRevision == c.compacted
	for kv, err := range c.source.keys(ctx, c.compacted) {
		if err == nil && (kv.ModRevision < c.compacted || !watched) {
			err = c.target.add(ctx, kv)
		}
		if err != nil {
			return err
		}
		c.Progress.Add(1)
	}
	return c.target.add(ctx, events...)
}

// compactedWait is how long a watch may take to show that the compacted revision has events.
const compactedWait = 3 * time.Second

// eventsOfCompacted reads the first events, from the compacted revision on. Only a watch has the order and
// the deletions of that revision. After a restore it has no events, and older versions of etcd drop its
// deletions, so the watch may be silent if it is also the last one.
func (c *copier) eventsOfCompacted(ctx context.Context, head int64) ([]mvcc.KeyValue, error) {
	c.history.next = c.compacted
	if head > c.compacted {
		return c.history.read(ctx)
	}
	limited, cancel := context.WithTimeout(ctx, compactedWait)
	defer cancel()
	events, err := c.history.read(limited)
	if err != nil && limited.Err() != nil {
		c.history.next++
		return nil, ctx.Err()
	}
	return events, err
}

// converge returns when the copy is verified, and the source has not changed meanwhile.
func (c *copier) converge(ctx context.Context) error {
	if _, err := c.catchUp(ctx); err != nil {
		return err
	}
	if c.QuietFor == 0 {
		return c.verify(ctx)
	}
	for {
		if err := c.awaitQuiet(ctx); err != nil {
			return err
		}
		err := c.verify(ctx)
		if err != nil && !errors.Is(err, mvcc.ErrCompacted) { // only a later revision can have been compacted
			return err
		}
		c.unchecked = err != nil
		behind, lookErr := c.needsAnotherRound(ctx)
		if lookErr != nil || !behind {
			return errors.Join(err, lookErr)
		}
		c.Progress.Note("the source has changed during the verification")
	}
}

// needsAnotherRound copies what has happened during a verification. Deletions alone need no other one, because
// leases keep expiring after the writers have stopped, and a large source would then never be quiet for long enough.
func (c *copier) needsAnotherRound(ctx context.Context) (bool, error) {
	changed, err := c.catchUp(ctx)
	if err != nil || changed && c.unchecked {
		return changed, err
	}
	return c.behind(ctx)
}

// catchUp replays the history up to the source's current revision, and reports whether there was any.
func (c *copier) catchUp(ctx context.Context) (changed bool, _ error) {
	head, err := c.source.revision(ctx)
	if err != nil {
		return false, err
	}
	if head < c.revision() {
		return false, kverr.New(kverr.Conflict, "the source has gone back from revision %d to %d; check that all its endpoints belong to one cluster",
			c.revision(), head)
	}
	for c.revision() < head {
		changed = true
		expected := c.history.next
		events, err := c.history.read(ctx)
		if err != nil {
			return false, err
		}
		if events[0].ModRevision != expected { // a compaction has dropped a deletion
			return false, sourceError(mvcc.ErrCompacted)
		}
		if err := c.target.add(ctx, events...); err != nil {
			return false, err
		}
		for _, e := range events {
			if e.Version == 0 {
				c.keys--
			} else {
				c.unchecked = true
			}
		}
		c.Progress.Add(len(events))
	}
	return changed, c.target.flush(ctx)
}

const pollInterval = 100 * time.Millisecond

// awaitQuiet follows the source until it has been unchanged for QuietFor.
func (c *copier) awaitQuiet(ctx context.Context) error {
	c.Progress.Note("copied up to revision %d; stop the writers of the source now: the import follows it until it has been unchanged for %v",
		c.revision(), c.QuietFor)
	c.Progress.Phase(fmt.Sprintf("waiting for %v without writes", c.QuietFor))
	for since := time.Now(); time.Since(since) < c.QuietFor; {
		if err := sleep(ctx, pollInterval); err != nil {
			return err
		}
		changed, err := c.catchUp(ctx)
		if err != nil {
			return err
		}
		if changed {
			since = time.Now()
		}
	}
	return nil
}
