package raftstore

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/raftstore/replica"
)

func TestAFollowerReadsAWriteWithinTwoRoundTrips(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const roundTrip = 200 * time.Microsecond
		c := newTestCluster(t, 3)
		c.create(record(2, wholeRing, 1, 2, 3))
		leader := c.leader(2)
		c.known(2)
		follower := c.follower(2)
		c.slowDown(roundTrip / 2)
		for i := range 8 {
			time.Sleep(time.Duration(i) * time.Second)
			version := mustPut(t, leader, "a", strconv.Itoa(i))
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
