package access

import (
	"slices"

	"github.com/ringfort/ringfort/internal/database"
)

// Permits reports whether a caller may make calls that need an administrative right. It is
// for deciding what to offer the caller, so a negative answer is neither counted nor logged as a refusal.
func (g *Gate) Permits(c *Caller, right Right) bool {
	if g.identify(c) != nil {
		return false
	}
	t, free := g.free(c)
	if free || t == nil {
		return free
	}
	may := c.by(t).grants
	return may != nil && may.rights.has(right) || !g.enforces(t, c)
}

// MayWrite is like MayRead, for writing a key.
func (g *Gate) MayWrite(c *Caller, key []byte) bool {
	t, allowed := g.allows(c, Write, key)
	return allowed || t != nil && !g.enforces(t, c)
}

// ReadablePrefixes returns, in order, the prefixes that confine a caller's reads. It returns nothing for
// a caller who may read all keys or none.
func (g *Gate) ReadablePrefixes(c *Caller, db database.Number) []string {
	t := g.table.Load()
	if t == nil || g.MayRead(c, db.Bound(nil)) {
		return nil
	}
	if may := c.by(t).grants; may != nil {
		return slices.Clone(may.read[db])
	}
	return nil
}
