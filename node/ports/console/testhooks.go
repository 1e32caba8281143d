// This file exports what tests/gate needs. Product code must not use it; see docs/design/structure.md.

package console

// Routes returns the patterns of all pages and forms.
func Routes() (patterns []string) {
	for _, r := range routes {
		patterns = append(patterns, r.pattern)
	}
	return patterns
}
