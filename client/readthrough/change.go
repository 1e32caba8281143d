package readthrough

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/ringfort/ringfort/client"
)

const (
	// MaxChangeKeys is the most keys of one call of [CacheOf.Change].
	MaxChangeKeys = 10_000
	// cancelGrace keeps a mark live after a cancellation, because the commit of a canceled statement is
	// most likely to arrive just then.
	cancelGrace = time.Second
)

// Change is the safe way to write to the origin. It marks the keys, calls change, and then invalidates
// them, whatever change returns and however ctx ends. While a key is marked, reads load it without
// storing it. The function must commit before it returns.
//
// Once Change has returned nil, no new read in any process returns an old value, unless MaxStale allows
// it. If the process dies, or change fails or panics, a commit may still be on its way. The keys are
// then cached for only [ConfigOf.InDoubtTTL] at a time, until [InDoubtPeriod] has passed. An
// error that rules out such a commit avoids that; see [Rejected].
//
// If the keys cannot be marked, Change returns the client's error and does not call change. It returns
// an error of change as it is. If the keys cannot be invalidated, the error also matches [ErrUnconfirmed].
func (c *CacheOf[K, V]) Change(ctx context.Context, keys []K, change func(context.Context) error) error {
	return c.change(ctx, keys, func() (*result, error) { return nil, change(ctx) })
}

// ChangeAndStore is like Change for one key, and caches the value that change returns, which saves the
// next read its load. That value must be what the loader would return after the commit. It is not stored
// if another change or an invalidation of the key has overlapped this one, or if it takes five seconds.
func (c *CacheOf[K, V]) ChangeAndStore(ctx context.Context, key K, change func(context.Context) (V, error)) (value V, err error) {
	err = c.change(ctx, []K{key}, func() (*result, error) {
		var err error
		if value, err = change(ctx); err != nil {
			return nil, err
		}
		r := c.encode(key, value)
		if r.err != nil { // The change is made, and the next read reports this.
			c.warn("a changed value could not be stored", c.cfg.KeyText(key), r.err)
			return nil, nil
		}
		return &r, nil
	})
	return value, err
}

// change is one call of Change or ChangeAndStore.
type change struct {
	keys   []string
	marks  []*mark
	notice []byte // replaces the entries, so that readers need not look at the marks
	number int    // among the changes of its last key; see marks.begin

	stored    *result   // the new value of its only key, if that is known
	doubtFrom time.Time // zero unless a commit may still arrive
}

func (c *CacheOf[K, V]) change(ctx context.Context, keys []K, run func() (*result, error)) (err error) {
	ch, err := c.beginChange(ctx, keys)
	if err != nil {
		return fmt.Errorf("readthrough: the change was not made, because its keys under %q could not be marked: %w", c.cfg.Prefix, err)
	}
	stopRenewing := spawn(context.WithoutCancel(ctx), func(ctx context.Context) {
		for pause(ctx, markTTL/renewalsPerTTL) {
			// A mark that lapses leaves its key in doubt, which is safe.
			inParallel(len(ch.marks), func(i int) { _, _ = ch.marks[i].update(ctx) })
		}
	})
	settled := false
	defer func() { // also after a panic
		stopRenewing()
		if !settled {
			c.counters.inDoubt.Add(1)
			ch.doubtFrom = c.client.ShardTime()
			if ctx.Err() != nil || isCancellation(err) {
				ch.doubtFrom = ch.doubtFrom.Add(cancelGrace)
			}
		}
		if failure := c.endChange(ctx, ch); failure != nil {
			err = errors.Join(err, fmt.Errorf("readthrough: %w: %w", ErrUnconfirmed, failure))
		}
	}()
	c.counters.changes.Add(1)
	ch.stored, err = run()
	settled = err == nil || isRejection(err) && !isCancellation(err)
	return err
}

func (c *CacheOf[K, V]) beginChange(ctx context.Context, keys []K) (*change, error) {
	if len(keys) > MaxChangeKeys {
		return nil, fmt.Errorf("%w: it has %d keys, and the limit is %d; divide it into several changes", client.ErrTooLarge, len(keys), MaxChangeKeys)
	}
	if c.flights.closed() {
		return nil, ErrClosed
	}
	texts, err := c.textsOf(keys)
	if err = cmp.Or(err, ctx.Err()); err != nil {
		return nil, err
	}
	ch := &change{keys: texts, marks: make([]*mark, len(texts)), notice: []byte(changingStart + rand.Text())}
	for i, key := range texts {
		ch.marks[i], ch.number = c.marks.begin(key)
	}
	errs := make([]error, len(texts))
	inParallel(len(texts), func(i int) {
		_, errs[i] = ch.marks[i].update(ctx, client.OpPut(c.cfg.Prefix+texts[i], ch.notice, client.WithTTL(markTTL)))
	})
	if err := cmp.Or(errs...); err != nil {
		// Marks that stay do no harm, so the caller does not wait for their removal.
		c.flights.start(context.Background(), func(ctx context.Context) {
			_ = c.endMarks(ctx, ch)
		})
		return nil, err
	}
	return ch, nil
}

// endChange invalidates the keys of a change that has run (RT10).
func (c *CacheOf[K, V]) endChange(ctx context.Context, ch *change) error {
	defer c.failures.forget(ch.keys...)
	return c.endMarks(context.WithoutCancel(ctx), ch)
}

// endMarks gives each request the client's timeout.
func (c *CacheOf[K, V]) endMarks(ctx context.Context, ch *change) error {
	errs := make([]error, len(ch.keys))
	inParallel(len(ch.keys), func(i int) {
		m, key := ch.marks[i], c.cfg.Prefix+ch.keys[i]
		m.finish(ch.doubtFrom)
		defer c.marks.release(m)
		if ch.stored != nil && m.ranAlone(ch.number) && c.storeChanged(ctx, ch) {
			return
		}
		deleted, err := m.update(ctx, client.OpDelete(key))
		if err != nil {
			c.warn("a mark could not be removed, so its key will be cached only briefly", ch.keys[i], err)
		}
		switch {
		case deleted:
		case errors.Is(err, client.ErrUnavailable), errors.Is(err, client.ErrTimeout):
			errs[i] = err
		default: // A plain delete works even without room in the cluster.
			_, errs[i] = c.client.Delete(ctx, key)
		}
	})
	return cmp.Or(errs...)
}

// storeChanged replaces the notice of a change with the new value. Any other change or invalidation that
// has begun or ended meanwhile has removed that notice, and one that is still running is in the mark.
func (c *CacheOf[K, V]) storeChanged(ctx context.Context, ch *change) bool {
	key, r := c.cfg.Prefix+ch.keys[0], *ch.stored
	r.ttl -= time.Duration(c.jitterOf(uint64(c.client.ShardTime().UnixMicro()), ch.keys[0]) * float64(r.ttl))
	stored, err := ch.marks[0].removeIfOnlyOwn(ctx, client.ValueIs(key, ch.notice), c.putAnswer(key, r))
	if err != nil {
		c.warn("a changed value could not be stored", ch.keys[0], err)
	}
	return stored
}
