package restores

import (
	"context"
	"sync"

	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/database"
)

// RequiredLimits returns the limits of a target, raised as far as Restore needs. It reads the packs
// unless the manifest and the segments show that the limits suffice.
func RequiredLimits(ctx context.Context, p *backup.Past, from locations.Storage, keys backup.Keys, only Selection, limits backup.Sizes, rules collection.Rules, progress func(int)) (backup.Sizes, error) {
	if knownToFit(p, backup.Sizes{Key: limits.Key - only.growth(), Value: limits.Value}) {
		return limits, nil
	}
	g := &gauge{rules: rules, largest: limits}
	_, err := Restore(ctx, p, from, keys, g, RestoreOptions{Only: only, Progress: progress})
	return g.largest, err
}

func knownToFit(p *backup.Past, limits backup.Sizes) bool {
	fit := func(packs []backup.Pack, largest backup.Sizes) bool {
		return len(packs) == 0 || largest.Known() && largest.Within(limits)
	}
	for _, r := range p.Ranges {
		if !fit(r.Packs, r.Largest) {
			return false
		}
	}
	for _, s := range p.Steps {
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
	largest backup.Sizes
}

func (g *gauge) measure(key string, valueBytes int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.largest.Raise(backup.Sizes{Key: len(database.Key(backup.StoredKey(key))), Value: valueBytes})
}

func (g *gauge) Put(_ context.Context, key string, value []byte, _ Expiry) error {
	g.measure(key, len(value))
	return nil
}

func (g *gauge) Patch(_ context.Context, key string, patch collection.Patch, _ Expiry, _ uint64) (uint64, error) {
	g.measure(key, g.rules.ValueLimitFor(patch.Largest()))
	return 0, nil
}

func (*gauge) Delete(context.Context, string) error { return nil }
