package readthrough

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
)

const (
	// maxDepth ends a recursion that keeps finding new keys. Its loads would outlive every caller.
	maxDepth = 1000
	// maxListedClaims bounds the size of a claim.
	maxListedClaims = 128
)

// call is one call of a loader. Its context carries it to the nested reads.
type call struct {
	cache   *flights
	prefix  string
	keys    []string
	claimID string // empty if the result is not to be stored
	permit  *permit
	parent  *call // whose nested read has started it
	depth   int

	ended       atomic.Bool
	sawNotFound atomic.Bool     // a nested Get has returned ErrNotFound
	awaited     map[*flight]int // guarded by waitGraph.mu
}

type callKey struct{}

func withCall(ctx context.Context, c *call) context.Context {
	return context.WithValue(ctx, callKey{}, c)
}

// callOf returns nil outside a loader.
func callOf(ctx context.Context) *call {
	c, _ := ctx.Value(callKey{}).(*call)
	return c
}

// noteNotFound tells the loader's call, if there is one, when a nested read returns ErrNotFound.
func noteNotFound(ctx context.Context, err error) {
	if !errors.Is(err, ErrNotFound) {
		return
	}
	if outer := callOf(ctx); outer != nil {
		outer.sawNotFound.Store(true)
	}
}

// checkCycle fails if the call is part of a load of the key that it wants to read. A batch that contains
// the key proves nothing, because it may need the key for one of its others.
func (c *call) checkCycle(cache *flights, key string) error {
	if c != nil && c.depth >= maxDepth {
		return fmt.Errorf("%w: loads are nested %d deep", ErrCycle, maxDepth)
	}
	for first := c; first != nil && !first.ended.Load(); first = first.parent {
		if first.cache != cache || len(first.keys) > 1 || first.keys[0] != key {
			continue
		}
		path := []string{first.String()}
		for step := c; step != first.parent; step = step.parent {
			path = append(path, step.String())
		}
		slices.Reverse(path)
		return fmt.Errorf("%w: %s", ErrCycle, strings.Join(path, " -> "))
	}
	return nil
}

func (c *call) String() string {
	name := strconv.Quote(c.prefix + c.keys[0])
	if len(c.keys) > 1 {
		return "a batch with " + name
	}
	return name
}

// waitGraph finds the waits that would deadlock. Calls wait for flights, and a flight waits for its call
// or for a claim, which lists the claims that its own call waits for.
//
// A read that must not wait loads its key again. That either succeeds, if only batching had tied the
// loads together, or leads to a cycle within one chain of calls.
type waitGraph struct {
	mu      sync.Mutex
	byClaim map[string][]*call
}

// waits is global, because loaders may read any cache of the process.
var waits = waitGraph{byClaim: make(map[string][]*call)}

// blockers is what a flight waits for. It is guarded by waitGraph.mu.
type blockers struct {
	call   *call
	claims []string
	// avoidsChains is set if a batch or a repeated load needs the flight. Batches tie unrelated keys
	// together, so their chains of waits can pass through every process and outlast LoadTimeout.
	avoidsChains bool
}

func (g *waitGraph) begin(c *call, flights []*flight) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, f := range flights {
		f.blockers = blockers{call: c}
	}
	if c.claimID != "" {
		g.byClaim[c.claimID] = append(g.byClaim[c.claimID], c)
	}
}

func (g *waitGraph) end(c *call) {
	g.mu.Lock()
	defer g.mu.Unlock()
	c.ended.Store(true)
	g.byClaim[c.claimID] = slices.DeleteFunc(g.byClaim[c.claimID], func(other *call) bool { return other == c })
	if len(g.byClaim[c.claimID]) == 0 {
		delete(g.byClaim, c.claimID)
	}
}

// awaitFlight records a wait until leaveFlight, or returns false if it would deadlock. The call may be nil.
func (g *waitGraph) awaitFlight(c *call, f *flight) bool {
	if c == nil {
		return true
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if reachable(f.blockers.call)[c] {
		return false
	}
	c.awaited[f]++
	if len(c.keys) > 1 || c.claimID == "" {
		f.blockers.avoidsChains = true
	}
	return true
}

func (g *waitGraph) leaveFlight(c *call, f *flight) {
	if c == nil {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if c.awaited[f]--; c.awaited[f] == 0 {
		delete(c.awaited, f)
	}
}

// awaitClaims replaces the claims that a flight waits for, or returns false if one of them waits for it
// or they form a chain that it avoids.
func (g *waitGraph) awaitClaims(f *flight, ids []string) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if f.blockers.avoidsChains && len(ids) > 1 {
		return false
	}
	var own []*call
	for _, id := range ids {
		own = append(own, g.byClaim[id]...)
	}
	f.blockers.claims = ids
	for c := range reachable(own...) {
		if c.awaited[f] > 0 {
			return false
		}
	}
	return true
}

// claimsAwaitedBy lists the claims that the load with an ID waits for, directly or not.
func (g *waitGraph) claimsAwaitedBy(id string) (ids []string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for c := range reachable(g.byClaim[id]...) {
		for f := range c.awaited {
			ids = append(ids, f.blockers.claims...)
		}
	}
	slices.Sort(ids)
	ids = slices.Compact(ids)
	return ids[:min(len(ids), maxListedClaims)]
}

// reachable returns the running calls among the given ones and all that these wait for.
func reachable(from ...*call) map[*call]bool {
	seen := make(map[*call]bool)
	for todo := slices.Clone(from); len(todo) > 0; todo = todo[1:] {
		if c := todo[0]; c != nil && !seen[c] && !c.ended.Load() {
			seen[c] = true
			for f := range c.awaited {
				todo = append(todo, f.blockers.call)
			}
		}
	}
	return seen
}
