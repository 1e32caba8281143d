package controller

import (
	"errors"
	"testing"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// formingLeader leads a system shard that does not have its first entries yet.
type formingLeader struct{ fakeLeader }

func (*formingLeader) Map() *shardmap.Map { return nil }

func TestNoCommandRunsBeforeTheClusterHasAMap(t *testing.T) {
	leader := new(formingLeader)
	if _, err := New(Config{}, leader, leader).Lead(); !errors.Is(err, kverr.NotInitialized) {
		t.Errorf("got %v, want NotInitialized", err)
	}
}
