package output

import (
	"testing"

	"github.com/ringfort/ringfort/shardmap"
)

func TestMissingSlotsAreSortedAndJoined(t *testing.T) {
	got := NewPartialError([]shardmap.Arc{{From: 30, To: 40}, {From: 10, To: 20}, {From: 0, To: 10}}).Error()
	if want := "the result is partial: slots 0-19, 30-39 could not be read"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
