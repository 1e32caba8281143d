package ephemeral

import (
	"testing"
	"time"
)

// A starved node runs in short bursts, and a keep-alive needs several of them to get from its socket to
// the registry. No single gap is long enough to count as a pause.
func TestEK3_AStarvedNodeEvictsOnlyDeadOwners(t *testing.T) {
	const gap = pauseLimit * 8 / 10
	s := newShard(t, 1)
	starve := func(d time.Duration, wantKeys int) {
		t.Helper()
		for range d / gap {
			s.now += gap
			s.registry.check()
		}
		s.pass(0, wantKeys)
	}
	for range 5 {
		starve(3*ttl, 1)
		s.registry.KeepAlive(someone)
	}
	starve(5*ttl, 0)
}
