package backup

import (
	"context"
	"sync"
	"time"

	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/database"
)

// Sizes are the lengths of a key and of a value or element, as max-key-bytes and max-value-bytes count them.
type Sizes struct {
	Key   int `json:"key"`
	Value int `json:"value"`
}

// Within reports whether neither size exceeds its limit.
func (s Sizes) Within(limits Sizes) bool { return s.Key <= limits.Key && s.Value <= limits.Value }

// known is false for the sizes of packs from release 0.4.0 and earlier. No key is empty.
func (s Sizes) known() bool { return s.Key > 0 }

func (s *Sizes) raise(to Sizes) { s.Key, s.Value = max(s.Key, to.Key), max(s.Value, to.Value) }

// sizesOf measures a record or a change. A patch counts as a whole, which is an upper bound for its elements.
func sizesOf(key, value []byte) Sizes {
	return Sizes{len(database.Key(stored(string(key)))), len(value)}
}

// RequiredLimits returns the limits of a target, raised as far as RestoreSelected needs. It reads the packs
// unless the manifest and the segments show that the limits suffice.
func (p *Past) RequiredLimits(ctx context.Context, from Storage, keys Keys, only Selection, limits Sizes, rules collection.Rules, progress func(int)) (Sizes, error) {
	if p.knownToFit(Sizes{limits.Key - only.growth(), limits.Value}) {
		return limits, nil
	}
	g := &gauge{rules: rules, largest: limits}
	_, err := p.RestoreSelected(ctx, from, keys, only, g, progress)
	return g.largest, err
}

func (p *Past) knownToFit(limits Sizes) bool {
	fit := func(packs []Pack, largest Sizes) bool {
		return len(packs) == 0 || largest.known() && largest.Within(limits)
	}
	for _, r := range p.Ranges {
		if !fit(r.Packs, r.Largest) {
			return false
		}
	}
	for _, s := range p.steps {
		if !fit(s.Packs, s.Largest) {
			return false
		}
	}
	return true
}

// gauge is a CollectionTarget that only measures what it is given.
type gauge struct {
	rules   collection.Rules // of the target
	mu      sync.Mutex
	largest Sizes
}

func (g *gauge) measure(key string, valueBytes int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.largest.raise(Sizes{len(database.Key(stored(key))), valueBytes})
}

func (g *gauge) Put(_ context.Context, key string, value []byte, _ time.Duration) error {
	g.measure(key, len(value))
	return nil
}

func (g *gauge) Patch(_ context.Context, key string, patch collection.Patch, _ time.Duration, _ uint64) (uint64, error) {
	g.measure(key, g.rules.ValueLimitFor(patch.Largest()))
	return 0, nil
}

func (*gauge) Delete(context.Context, string) error { return nil }
