package metrics

import (
	"fmt"
	"testing"

	"github.com/ringfort/ringfort/internal/testing/released"
)

// TestMetricsAreStillThere: dashboards and alerts rely on their names and labels.
func TestMetricsAreStillThere(t *testing.T) {
	var now []string
	for _, s := range newCatalog(nobody()).sections {
		_, _, labels, entries := s.facts()
		for _, e := range entries {
			now = append(now, fmt.Sprintf("%s %s %v", e.name, e.kind, labels))
		}
	}
	released.Check(t, "released.txt", now)
}
