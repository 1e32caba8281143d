// This file exports what tests/gate needs. Product code must not use it; see docs/design/structure.md.

package writes

// ErrLate returns the error of a write that has waited too long.
func (w *Writer) ErrLate(urgent bool) error { return w.errLate(&writeCall{urgent: urgent}) }
