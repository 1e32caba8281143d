package spread

import (
	"math"
	"math/rand/v2"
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
	for i := range time.Duration(100) {
		fast.Answered(leader, time.Millisecond, start+i*time.Millisecond)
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
	for name, trouble := range map[string]func(follower, leader *Node, now time.Duration){
		"slow answers": func(follower, leader *Node, now time.Duration) { follower.Answered(leader, longStall, now) },
		"refusals":     func(follower, leader *Node, now time.Duration) { follower.Refused(leader, time.Millisecond, now) },
	} {
		leader, follower := busyLeader(time.Millisecond), new(Node)
		now := start
		for n := 1; n <= 4; n++ {
			now += time.Second
			trouble(follower, leader, now)
			if got := follower.CanRelieve(leader, now); got != (n < 4) {
				t.Errorf("after %d %s, the follower is a candidate: %t", n, name, got)
			}
		}
		if !follower.CanRelieve(leader, now+SkipFor) {
			t.Errorf("after %s, the follower is never tried again", name)
		}
	}
}

func TestOneStallLeavesAFollowerOutOnlyIfItIsLong(t *testing.T) {
	for stall, wantCandidate := range map[time.Duration]bool{longStall / 2: true, 2 * longStall: false} {
		leader, follower := busyLeader(time.Millisecond), new(Node)
		now := start + time.Second
		for range 100 { // concurrent gets
			follower.Answered(leader, stall, now)
		}
		if got := follower.CanRelieve(leader, now); got != wantCandidate {
			t.Errorf("after a stall of %v, the follower is a candidate: %t", stall, got)
		}
	}
}

func TestGetsThatBeginTogetherShareADraw(t *testing.T) {
	var draws Draws
	leader, random := busyLeader(10*time.Millisecond), rand.New(rand.NewPCG(1, 2))
	first := draws.Next(leader, random.Uint64N, start)
	if soon := draws.Next(leader, random.Uint64N, start+time.Millisecond); soon != first {
		t.Errorf("a concurrent get drew %v instead of %v", soon, first)
	}
	if later := draws.Next(leader, random.Uint64N, start+10*time.Millisecond); later == first {
		t.Error("the next get of the same caller has the same draw")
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
