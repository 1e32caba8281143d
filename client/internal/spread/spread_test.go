package spread

import (
	"math"
	"testing"
	"time"
)

const start = time.Minute

func busyLeader(responseTime time.Duration) *Node {
	leader := new(Node)
	leader.Report(start, 1000, true)
	leader.Answered(leader, responseTime, start)
	return leader
}

func TestSharesAreInverseToResponseTimes(t *testing.T) {
	leader := busyLeader(2 * time.Millisecond)
	fast, unknown := new(Node), new(Node)
	for range 100 {
		fast.Answered(leader, time.Millisecond, start)
	}
	const draws = 1000
	chosen := make(map[int]float64)
	for i := range draws {
		chosen[Choose(leader, []*Node{fast, unknown}, float64(i)/draws, start)] += 1.0 / draws
	}
	for position, want := range map[int]float64{-1: 0.25, 0: 0.5, 1: 0.25} {
		if math.Abs(chosen[position]-want) > 0.01 {
			t.Errorf("position %d got a share of %.2f, want %.2f", position, chosen[position], want)
		}
	}
}

func TestOnlyRepeatedTroubleLeavesAFollowerOut(t *testing.T) {
	for name, trouble := range map[string]func(follower, leader *Node){
		"slow answers": func(follower, leader *Node) { follower.Answered(leader, time.Second, start) },
		"refusals":     func(follower, leader *Node) { follower.Refused(leader, start) },
	} {
		leader, follower := busyLeader(time.Millisecond), new(Node)
		for n := 1; n <= 4; n++ {
			trouble(follower, leader)
			if got := follower.CanRelieve(leader, start); got != (n < 4) {
				t.Errorf("after %d %s, the follower is a candidate: %t", n, name, got)
			}
		}
		if !follower.CanRelieve(leader, start+SkipFor) {
			t.Errorf("after %s, the follower is never tried again", name)
		}
	}
}

func TestReportsExpire(t *testing.T) {
	leader, follower := busyLeader(time.Millisecond), new(Node)
	follower.Report(start, 600, true)
	if !leader.Busy(start) || follower.CanRelieve(leader, start) {
		t.Error("the leader must be busy, and a follower with a similar load must not be a candidate")
	}
	if leader.Busy(start+busyFor) || !follower.CanRelieve(leader, start+rateFor) {
		t.Error("an old report still counts")
	}
}
