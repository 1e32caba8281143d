package restoresteps

import (
	"errors"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

const testLease = 10 * time.Second

var allSlots = shardmap.Arc{To: shardmap.Slots}

// twoParts is a record with the steps 0 and 1, and the last step 2.
type twoParts struct {
	*testing.T
	record
}

func newTwoParts(t *testing.T) *twoParts {
	steps, err := newSteps(allSlots, []uint32{64, shardmap.Slots}, false)
	if err != nil {
		t.Fatal(err)
	}
	return &twoParts{t, record{SharedRestore: &adminv1.SharedRestore{State: running, Steps: steps}, now: time.Unix(1e9, 0)}}
}

func (r *twoParts) pass(d time.Duration) {
	r.now = r.now.Add(d)
	r.noteLeases()
}

func (r *twoParts) wantClaim(holder string, want int) {
	r.Helper()
	if got, err := r.claim(holder, uint64(testLease.Microseconds())); got != want || err != nil {
		r.Fatalf("%s got step %d, want %d: %v", holder, got, want, err)
	}
	r.version++ // as if it was saved
}

func (r *twoParts) want(err, want error) {
	r.Helper()
	if !errors.Is(err, want) {
		r.Fatalf("got %v, want %v", err, want)
	}
}

func (r *twoParts) tell(holder string, step uint32, done bool, reopen ...uint32) error {
	return r.report(&adminv1.ReportRestoreStepRequest{Holder: holder, Step: step, LeaseUs: uint64(testLease.Microseconds()), Done: done, Reopen: reopen})
}

func TestBK9_AStepIsTakenOverOnlyAfterItsLease(t *testing.T) {
	r := newTwoParts(t)
	r.wantClaim("a", 0)
	r.wantClaim("a", 0) // the response was lost
	r.wantClaim("b", 1)
	r.pass(testLease - time.Microsecond)
	r.wantClaim("c", -1)
	r.pass(time.Microsecond)
	r.want(r.tell("b", 1, false), nil)
	r.wantClaim("c", 0)
	r.wantClaim("d", -1)
	r.want(r.tell("a", 0, false), kverr.Conflict)
	r.want(r.tell("a", 0, true), kverr.Conflict)
	if !r.Steps[0].Resumed || r.Steps[1].Resumed {
		t.Errorf("only the first step has had two attempts: %v", r.Steps)
	}

	_, err := r.abandon()
	r.want(err, nil)
	r.want(r.tell("c", 0, false), kverr.Conflict)
}

func TestBK9_EveryTakeoverRaisesTheFence(t *testing.T) {
	r := newTwoParts(t)
	r.wantClaim("a", 0)
	first := r.Steps[0].Fence
	r.wantClaim("a", 0)
	if !r.holds(first) {
		t.Error("a repeated claim has changed the fence")
	}
	r.want(r.report(&adminv1.ReportRestoreStepRequest{Holder: "a", Release: true}), nil)
	r.wantClaim("b", 0)
	second := r.Steps[0].Fence
	if second <= first {
		t.Errorf("the takeover has changed the fence from %d to %d", first, second)
	}
	if r.holds(first) {
		t.Error("the replaced process may still change the system shard")
	}
	if r.holds(0) {
		t.Error("the fence 0 passes for that of an unclaimed step")
	}
	last, err := r.abandon()
	r.want(err, nil)
	for _, closed := range r.fences().Closed {
		if closed.Fence != last || last <= second {
			t.Errorf("after the abandonment with fence %d, slots %s have fence %d", last, closed.Slots, closed.Fence)
		}
	}
}

func TestBK10_TheLastStepFollowsAllParts(t *testing.T) {
	r := newTwoParts(t)
	r.wantClaim("a", 0)
	r.wantClaim("b", 1)
	r.want(r.tell("a", 0, true), nil)
	r.wantClaim("a", -1)
	r.want(r.tell("a", 2, true), kverr.Conflict)
	r.want(r.tell("b", 1, false, 0), kverr.Invalid)
	r.want(r.tell("b", 1, true), nil)
	r.wantClaim("a", 2)
	r.want(r.tell("a", 2, false, 1), nil)
	r.want(r.tell("a", 2, true), nil) // it no longer holds the step
	r.wantClaim("b", 1)
	if r.State != running || !r.Steps[1].Resumed {
		t.Fatalf("a part was reopened: %v", r.SharedRestore)
	}
	r.want(r.tell("b", 1, true), nil)
	r.wantClaim("b", 2)
	r.want(r.tell("b", 2, true), nil)
	_, err := r.abandon()
	r.want(err, kverr.Conflict)
}

func TestBK10_ThePartsCoverEverySlot(t *testing.T) {
	for _, ends := range [][]uint32{nil, {100}, {100, 100, shardmap.Slots}, {shardmap.Slots, 100}, {shardmap.Slots + 1}} {
		if _, err := newSteps(allSlots, ends, false); !errors.Is(err, kverr.Invalid) {
			t.Errorf("%v: %v", ends, err)
		}
	}
}
