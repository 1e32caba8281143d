package logging

import (
	"errors"
	"log/slog"
	"strings"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/shardmap"
)

// repeatsPerMinute is how many lines of one kind all groups of a node log a minute, and
// at once. A peer that is away has each group say the same several times a second.
const repeatsPerMinute = 10

// Limiter bounds how many lines of each kind are logged. The kinds are raft's
// messages without what differs from one time to the next.
type Limiter struct {
	mu    sync.Mutex
	kinds map[string]*repeated
}

type repeated struct {
	pace    *rate.Limiter
	leftOut int
}

// allow says whether a line may be logged, and how many of its kind were not since the
// last one that was.
func (r *Limiter) allow(line string) (leftOut int, ok bool) {
	_, kind, _ := strings.Cut(line, ": ") // after the group's name
	kind, _, _ = strings.Cut(kind, "=")
	r.mu.Lock()
	defer r.mu.Unlock()
	k := r.kinds[kind]
	if k == nil {
		if r.kinds == nil {
			r.kinds = make(map[string]*repeated)
		}
		k = &repeated{pace: rate.NewLimiter(rate.Every(time.Minute/repeatsPerMinute), repeatsPerMinute)}
		r.kinds[kind] = k
	}
	if !k.pace.Allow() {
		k.leftOut++
		return 0, false
	}
	leftOut, k.leftOut = k.leftOut, 0
	return leftOut, true
}

// CommandFault logs that a command on a collection has failed internally (CO5).
func (r *Limiter) CommandFault(logger *slog.Logger, shard shardmap.ShardID, index uint64, err error) {
	const message = "a command on a collection failed internally and had no effect"
	args := []any{"shard", shard, "index", index, "err", err}
	if panicked, ok := errors.AsType[*collection.PanicError](err); ok {
		args = append(args, "stack", string(panicked.Stack))
	}
	if _, allowed := r.allow(message); allowed {
		logger.Error(message, args...)
	}
}
