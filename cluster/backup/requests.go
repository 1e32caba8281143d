package backup

import (
	"cmp"
	"context"
	"sync/atomic"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"
	"golang.org/x/time/rate"

	"github.com/ringfort/ringfort/cluster/backup/locations"
)

const (
	// readingBytes bounds the objects that eachObject has in memory. A larger one is read alone.
	readingBytes = 16 << 20
	// longStep is the number of objects from which a step reports its progress.
	longStep = 200
)

// Progress shows a step that handles many objects. add must be safe for concurrent use.
type Progress func(what string, objects int) (add func(int), finish func())

type progressKey struct{}

// WithProgress returns a context whose long reads and deletes of a location are reported, one step at a time.
func WithProgress(ctx context.Context, show Progress) context.Context {
	return context.WithValue(ctx, progressKey{}, show)
}

type sharesKey struct{}

// sharedBy returns a context in which so many concurrent calls of eachObject divide its limits.
func sharedBy(ctx context.Context, calls int) context.Context {
	return context.WithValue(ctx, sharesKey{}, calls)
}

// eachObject calls fn for several items at a time until it fails, because each call waits for a round trip to the
// store. size returns the memory that a call needs. Unless what is empty, it names the step for Progress.
func eachObject[T any](ctx context.Context, what string, items []T, size func(T) int64, fn func(ctx context.Context, i int, item T) error) error {
	add := func(int) {}
	if show, _ := ctx.Value(progressKey{}).(Progress); show != nil && what != "" && len(items) >= longStep {
		var finish func()
		add, finish = show(what, len(items))
		defer finish()
	}
	all, running := errgroup.WithContext(ctx)
	shares, _ := ctx.Value(sharesKey{}).(int)
	shares = max(1, shares)
	all.SetLimit(max(1, locations.ObjectsAtOnce/shares))
	capacity := int64(readingBytes / shares)
	room := semaphore.NewWeighted(capacity)
	var failed atomic.Bool
	for i, item := range items {
		bytes := min(max(0, size(item)), capacity)
		_ = room.Acquire(context.Background(), bytes) // it cannot fail
		// A directory ignores ctx. A short step still finishes, because Follow does its work after the end of ctx.
		if failed.Load() || i >= longStep && ctx.Err() != nil {
			return cmp.Or(all.Wait(), ctx.Err())
		}
		all.Go(func() error {
			defer room.Release(bytes)
			err := fn(running, i, item)
			if err != nil {
				failed.Store(true)
			}
			add(1)
			return err
		})
	}
	return all.Wait()
}

func sizeOfObject(o locations.Object) int64 { return o.Bytes }

func noSize[T any](T) int64 { return 0 }

// WaitForBytes waits until a limit allows so many bytes.
func WaitForBytes(ctx context.Context, limit *rate.Limiter, size int) error {
	for size > 0 && limit.Limit() != rate.Inf {
		n := min(size, limit.Burst())
		if err := limit.WaitN(ctx, n); err != nil {
			return err
		}
		size -= n
	}
	return nil
}
