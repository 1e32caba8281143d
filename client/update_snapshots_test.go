package client

import (
	"slices"
	"testing"
)

func TestALongRunWidensItsReadsOnlyWithinTheirPrefixes(t *testing.T) {
	got := spansByPrefix(singleKeys([]string{"acct/001", "acct/002", "config", "k17", "k28", "lone/1"}))
	var bounds [][2]string
	for _, span := range got {
		from, to := span.Bounds()
		bounds = append(bounds, [2]string{from, to})
	}
	want := [][2]string{{"config", "config\x00"}, {"acct/", "acct0"}, {"k", "l"}, {"lone/1", "lone/1\x00"}}
	if !slices.Equal(bounds, want) {
		t.Errorf("got %q, want %q", bounds, want)
	}
}
