package groups

import (
	"testing"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/group/grouptest"
)

func TestALeadershipEndsOnceAndStopsServingFirst(t *testing.T) {
	grouptest.Run(t, func(t *testing.T, r *grouptest.Replica) {
		led, calls := r.Role().Leadership(), 0
		stopped := func() {
			if calls++; led.Ready() || r.Role().Serves() {
				t.Error("the replica still serves")
			}
			select {
			case <-led.Done():
				t.Error("the waiters were woken too early")
			default:
			}
		}
		if first, second := r.Role().End(led, stopped), r.Role().End(led, stopped); !first || second || calls != 1 {
			t.Errorf("End returned %t and then %t, with %d calls", first, second, calls)
		}
		if err := r.Role().PollUntil(t.Context(), led, func() bool { return false }); kverr.KindOf(err) != kverr.NotLeader {
			t.Errorf("a waiter got %v, want NotLeader", err)
		}
	})
}
