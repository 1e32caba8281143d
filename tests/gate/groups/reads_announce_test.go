package groups

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/storetest"
)

func TestAFollowerReadsAWriteWithinTwoRoundTrips(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const roundTrip = 200 * time.Microsecond
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		leader := c.Leader(2)
		c.Known(2)
		follower := c.Follower(2)
		c.SlowDown(roundTrip / 2)
		for i := range 8 {
			time.Sleep(time.Duration(i) * time.Second)
			version := storetest.MustPut(t, leader, "a", strconv.Itoa(i))
			spec, served := fromAny, replica.ByFollower
			if i%2 == 1 {
				spec, served = replica.ReadSpec{Level: replica.Session, MinVersion: version}, replica.ByReplica
			}
			began := time.Now()
			mustAsk(t, follower, spec, "a", strconv.Itoa(i), served)
			if took := time.Since(began); took > 2*roundTrip {
				t.Errorf("read %d took %v, with a round trip of %v", i, took, roundTrip)
			}
		}
	})
}
