package rangedelete

import (
	"sync"
	"sync/atomic"

	"github.com/ringfort/ringfort/shardmap"
)

// Width returns how many shards to use at once. Two for each node keep all nodes busy, far below their
// limit of scans. The upper bound limits the memory for pages and batches.
func Width(nodes int) int { return min(max(2*nodes, 6), 32) }

// Divide splits slots at the boundaries of a map's shards. It loses none if the map is incomplete.
func Divide(m *shardmap.Map, slots shardmap.Arc) (parts []shardmap.Arc) {
	for slots.Valid() {
		part := slots
		if shard, known := m.Lookup(slots.From); known {
			part.To = min(part.To, shard.Arc.To)
		}
		parts, slots.From = append(parts, part), part.To
	}
	return parts
}

// runParts calls del for each part, with up to width calls at once, and returns their errors. After an error
// it begins no more parts, and the calls in progress should return nil as soon as they see stopped.
//
// Under a rate limit or on a full disk, concurrent batches can time out where a single one would not. If
// all errors are of that kind, it therefore continues with one part at a time.
func runParts[Part any](parts []Part, width int, del func(part Part, stopped func() bool) error, overloaded func(error) bool) (errs []error) {
	var (
		workers sync.WaitGroup
		next    atomic.Int64
		failed  atomic.Bool
	)
	results, finished := make([]error, len(parts)), make([]bool, len(parts))
	for range min(width, len(parts)) {
		workers.Go(func() {
			for !failed.Load() {
				i := int(next.Add(1)) - 1
				if i >= len(parts) {
					return
				}
				stopped := false
				results[i] = del(parts[i], func() bool {
					stopped = failed.Load()
					return stopped
				})
				if finished[i] = results[i] == nil && !stopped; !finished[i] {
					failed.Store(true)
				}
			}
		})
	}
	workers.Wait()
	var rest []Part
	retry := min(width, len(parts)) > 1
	for i, err := range results {
		if err != nil {
			errs, retry = append(errs, err), retry && overloaded(err)
		}
		if !finished[i] {
			rest = append(rest, parts[i])
		}
	}
	if errs != nil && retry {
		return runParts(rest, 1, del, overloaded)
	}
	return errs
}
