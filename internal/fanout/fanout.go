// Package fanout makes one call for each node, replica or shard, concurrently, and waits for all
// calls. A failure never stops the other calls, and results are in the order of the items.
package fanout

import (
	"math"
	"sync"
)

// Limit is how many calls may be in progress. It must be positive.
type Limit int

const (
	// Bounded is the usual limit. A call may have to wait for the timeouts of unreachable nodes, so
	// each call needs a timeout of its own.
	Bounded Limit = 32
	// AtOnce starts all calls immediately, so only the number of items bounds them. It is for calls
	// that share a deadline or must not wait behind unreachable nodes, such as keep-alives.
	AtOnce Limit = math.MaxInt
)

// Each calls a function with each item and its index.
func Each[T any](limit Limit, items []T, call func(int, T)) {
	var calls sync.WaitGroup
	slots := make(chan struct{}, min(int(limit), len(items)))
	for i, item := range items {
		slots <- struct{}{}
		calls.Go(func() {
			defer func() { <-slots }()
			call(i, item)
		})
	}
	calls.Wait()
}

// Map returns the result of each call.
func Map[T, R any](limit Limit, items []T, call func(T) R) []R {
	results := make([]R, len(items))
	Each(limit, items, func(i int, item T) { results[i] = call(item) })
	return results
}

// Try returns the result and the error of each call.
func Try[T, R any](limit Limit, items []T, call func(T) (R, error)) ([]R, []error) {
	results, errs := make([]R, len(items)), make([]error, len(items))
	Each(limit, items, func(i int, item T) { results[i], errs[i] = call(item) })
	return results, errs
}
