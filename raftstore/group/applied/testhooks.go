// This file exports what tests/gate needs. Product code must not use it; see docs/design/structure.md.

package applied

const (
	ViewAge  = viewAge
	ViewIdle = viewIdle
)

// Unchanged reports whether the replica is still as it was at the mark.
func (m Mark) Unchanged() bool { return m.unchanged() }
