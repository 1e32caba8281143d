package cleanup

import (
	"testing"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
)

// A sweep that cannot be proposed is told to all who wait, and the next read tries
// again.
func TestARefusedSweepIsToldToAllReaders(t *testing.T) {
	var e awaitedSweeps
	sweep := state.Op{Key: []byte("a")}
	sweep.Deadline = 7
	told := 0
	then := func(err error) {
		if kverr.KindOf(err) != kverr.Unavailable {
			t.Errorf("told %v", err)
		}
		told++
	}
	other := sweep
	other.Deadline = 8
	mine := e.join([]state.Op{sweep}, then)
	if also := e.join([]state.Op{sweep, other}, then); len(mine) != 1 || len(also) != 1 || also[0].Deadline != 8 {
		t.Fatalf("to be proposed: %v, then %v", mine, also)
	} else {
		e.finish(also, nil)
	}
	if told != 0 {
		t.Fatalf("%d were told before all was seen to", told)
	}
	e.finish(mine, kverr.New(kverr.Unavailable, "no leader"))
	if told != 2 || len(e.join([]state.Op{sweep}, then)) != 1 {
		t.Errorf("%d were told", told)
	}
}

// A reader of several due keys goes on where only space or time was missing. Whichever
// of its sweeps ends first, it hears of another error.
func TestAReaderOfSeveralDueKeysHearsTheGraverError(t *testing.T) {
	noSpace, late := kverr.New(kverr.NoSpace, "full"), kverr.New(kverr.Deadline, "too late")
	lost, closed := kverr.New(kverr.NotLeader, "lost"), kverr.New(kverr.Closed, "stopped")
	for _, c := range []struct{ first, second, want error }{
		{noSpace, lost, lost}, {lost, noSpace, lost}, {late, lost, lost}, {lost, late, lost}, {nil, lost, lost}, {lost, nil, lost},
		{noSpace, late, noSpace}, {late, noSpace, late}, {lost, closed, lost}, {closed, lost, closed}, {noSpace, nil, noSpace}, {nil, nil, nil},
	} {
		var e awaitedSweeps
		a, b := state.Op{Key: []byte("a")}, state.Op{Key: []byte("b")}
		told := 0
		mine := e.join([]state.Op{a, b}, func(err error) {
			told++
			if err != c.want {
				t.Errorf("%v, then %v: told %v", c.first, c.second, err)
			}
		})
		e.finish(mine[:1], c.first)
		e.finish(mine[1:], c.second)
		if len(e.readers) != 0 {
			t.Errorf("%d sweeps are noted as in flight", len(e.readers))
		}
		if told != 1 {
			t.Errorf("%v, then %v: told %d times", c.first, c.second, told)
		}
	}
}
