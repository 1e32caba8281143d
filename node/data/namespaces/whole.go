package namespaces

import (
	"context"
	"errors"
	"time"

	"github.com/ringfort/ringfort/internal/backoff"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/mvcc"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/limits/userlimit"
)

// This file has the requests that may take many commands.

// Scan passes all pages of a scan to visit. They are from one revision, and each has the Revision of the first.
func (n Namespace) Scan(ctx context.Context, scan *mvcc.Scan, visit func(page *mvcc.Response) error) error {
	var revision int64
	for more := true; more; {
		page, err := n.Do(ctx, scan)
		if err != nil {
			return err
		}
		if revision == 0 {
			revision = page.Revision
		}
		page.Revision = revision
		more = scan.Advance(&page)
		if err := visit(&page); err != nil {
			return err
		}
		n.Serializable = false // another replica may not have reached the revision
	}
	return nil
}

// Range reads a range of any size.
func (n Namespace) Range(ctx context.Context, r *mvcc.Range) (mvcc.Response, error) {
	for {
		all, err := n.collect(ctx, r)
		if !errors.Is(err, mvcc.ErrCompacted) || r.Revision > 0 { // otherwise the caller did not choose that revision
			return all, err
		}
	}
}

// collect charges the memory for what it keeps of the pages. The user pays for what it drops, since the port
// sees only the response.
func (n Namespace) collect(ctx context.Context, r *mvcc.Range) (all mvcc.Response, err error) {
	memory := n.Memory
	n.Memory = nil
	read, held := 0, 0
	err = n.Scan(ctx, r.Scan(), func(page *mvcc.Response) error {
		read += page.Size()
		all.Revision = page.Revision
		all.Count += page.Count
		known := len(all.KVs)
		all.KVs = r.Append(all.KVs, page.KVs)
		if r.Limit > 0 && (r.Sorts() || r.Filters()) { // earlier keys may have gone
			known, held = 0, 0
		}
		for i := known; i < len(all.KVs); i++ {
			held += all.KVs[i].Size()
		}
		if memory == nil {
			return nil
		}
		return memory.Cover(held)
	})
	if err != nil {
		all = mvcc.Response{}
	}
	r.Shape(&all)
	access.From(ctx).Usage.Charge(userlimit.Cost{Bytes: max(read-all.Size(), 0)})
	return all, err
}

// Delete deletes a range of any size in one revision. If the previous values do not fit into the memory, it
// deletes nothing.
func (n Namespace) Delete(ctx context.Context, r *mvcc.Delete) (deleted mvcc.Response, err error) {
	read := &mvcc.Range{Span: r.Span, CountOnly: !r.PrevKV}
	if r.PrevKV && len(r.End) > 0 { // a single key takes one step, which returns its value
		if deleted, err = n.Range(ctx, read); err != nil {
			return mvcc.Response{}, err
		}
	}
	res, err := n.Do(ctx, r)
	if err != nil || !res.More {
		return res, err
	}
	read.Revision = res.Revision - 1
	var readErr error
	if deleted.Revision != read.Revision { // it was not read, or other writes came between
		deleted, readErr = n.readDeleted(ctx, read, deleted.Size())
	}
	deleted.Revision = res.Revision
	return deleted, n.inDoubt(errors.Join(readErr, despiteOverload(ctx, n.finish)))
}

// readDeleted reads what a deletion that has begun removes. It is too late to refuse what exceeds the reserved bytes.
func (n Namespace) readDeleted(ctx context.Context, r *mvcc.Range, reserved int) (res mvcc.Response, err error) {
	memory := n.Memory
	n.Memory = nil
	err = despiteOverload(ctx, func(ctx context.Context) (err error) {
		res, err = n.Range(ctx, r)
		return err
	})
	if memory != nil {
		memory.Adjust(max(res.Size()-reserved, 0))
	}
	return res, err
}

// overloadAttempts makes a deletion that has begun wait for about a minute. The executor retries within each.
const overloadAttempts = 12

// despiteOverload repeats the rest of a deletion while the node has no room for it.
func despiteOverload(ctx context.Context, work func(context.Context) error) error {
	for attempt := 1; ; attempt++ {
		err := work(ctx)
		if kverr.KindOf(err) != kverr.Overloaded || attempt == overloadAttempts || ctx.Err() != nil {
			return err
		}
	}
}

// Revoke revokes a lease with any number of keys.
func (n Namespace) Revoke(ctx context.Context, id int64) (mvcc.Response, error) {
	res, err := n.Do(ctx, &mvcc.Revoke{ID: id})
	if err != nil || !res.More {
		return res, err
	}
	return mvcc.Response{Revision: res.Revision}, n.inDoubt(despiteOverload(ctx, n.finish))
}

var purgeBackoff = backoff.Policy{First: 10 * time.Millisecond, Longest: 200 * time.Millisecond}

// AwaitFreed waits until the leader has freed the space of a compaction to a revision.
func (n Namespace) AwaitFreed(ctx context.Context, revision int64) error {
	for attempt := 1; ; attempt++ {
		res, err := n.Do(ctx, &mvcc.Status{})
		if err != nil || res.State.Purged(revision) {
			return err
		}
		if err := clock.Sleep(ctx, purgeBackoff.Pause(attempt)); err != nil {
			return err
		}
	}
}

// inDoubt describes an error that follows the start of a deletion, which the next write would finish.
func (n Namespace) inDoubt(err error) error {
	if err == nil {
		return nil
	}
	return kverr.New(kverr.OutcomeUnknown, "a deletion in namespace %s has begun, but its result is not known: %v", n.name, err)
}
