package client

import (
	"slices"
	"testing"
)

// A node checks each range against a single grant, so two granted prefixes must not become one range.
func TestOnlyOverlappingRangesOfAWatchAreJoined(t *testing.T) {
	got := joinRanges([]keyRange{{"tenant2", "tenant3"}, {"tenant1", "tenant2"}, {"tenant2a", "tenant4"}, {"tenant4", ""}, {"u", "v"}})
	if want := []keyRange{{"tenant1", "tenant2"}, {"tenant2", "tenant4"}, {"tenant4", ""}}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
