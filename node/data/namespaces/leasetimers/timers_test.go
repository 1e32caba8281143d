package leasetimers

import (
	"testing"
	"time"

	"github.com/ringfort/ringfort/internal/mvcc"
)

func TestLT3_APauseDoesNotCountAndRestartsTheTimers(t *testing.T) {
	reading := time.Hour
	ts := New(Options{Clock: func() time.Duration { return reading }})
	s := &shard{timers: ts, tables: make(map[string]*table)}
	ts.shards[nil] = s
	leases := s.tableOf([]byte("n"))
	reading += pauseLimit
	if now := ts.now(); now != maxStep || leases.interrupted {
		t.Errorf("a late check is at %v, and interrupts the timers: %v", now, leases.interrupted)
	}
	reading += pauseLimit + 1
	if now := ts.now(); now != maxStep || !leases.interrupted {
		t.Errorf("a pause ends at %v, and interrupts the timers: %v", now, leases.interrupted)
	}
}

func TestLT1_ARestartKeepsTheDecidedExpirations(t *testing.T) {
	leases := newTable(nil, 0)
	leases.follow(mvcc.Lease{ID: 1, TTL: 2, Serial: 1}, 0)
	leases.follow(mvcc.Lease{ID: 2, TTL: 3, Serial: 2}, 0)
	leases.doom(2 * time.Second)
	leases.restart(2 * time.Second)
	if doomed := leases.doom(6 * time.Second); len(doomed) != 1 || !leases.timers[1].isDoomed() {
		t.Errorf("the doomed leases are %v", doomed)
	}
}

func TestAListingDoesNotUndoLaterChanges(t *testing.T) {
	leases := newTable(nil, 0)
	leases.follow(mvcc.Lease{ID: 1}, 0)
	leases.follow(mvcc.Lease{ID: 2, TTL: 2, Serial: 9}, 0)
	for id := range int64(3) {
		leases.addListed(mvcc.Lease{ID: id + 1, TTL: 2, Serial: id + 1}, 0)
	}
	if leases.timers[1] != nil || leases.timers[2].Serial != 9 || leases.timers[3].due != minGrace {
		t.Errorf("the timers are %v", leases.queue)
	}
}
