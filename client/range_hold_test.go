package client

import (
	"fmt"
	"testing"

	"github.com/ringfort/ringfort/internal/keyrange"
)

func TestRG5_AHoldNamesASampleOfItsWritesWithTheLastConflict(t *testing.T) {
	for _, n := range []int{2, keyrange.MaxHoldWrites - 1, keyrange.MaxHoldWrites, 2*keyrange.MaxHoldWrites - 1, 15000} {
		var writes []Op
		for i := range n {
			writes = append(writes, OpPut(fmt.Sprint(i), nil))
		}
		keys := sampleOfWrites(writes, "1")
		least := min(n, keyrange.MaxHoldWrites/2)
		if len(keys) < least || len(keys) > min(n, keyrange.MaxHoldWrites) || string(keys[0]) != "1" {
			t.Errorf("of %d writes, the hold names %d, starting with %q", n, len(keys), keys[0])
		}
	}
	if keys := sampleOfWrites([]Op{OpPut("a", nil)}, "only read"); len(keys) != 1 || string(keys[0]) != "a" {
		t.Errorf("the hold names %q", keys)
	}
}
