package diskhealth

import (
	"testing"
	"time"
)

// D1: a process that was stopped in the middle of a sync does not hold the time
// against its disk.
func TestD1_APauseOfTheProcessIsNoHang(t *testing.T) {
	var h hangTimer
	if age := h.pending(20*time.Millisecond, stallStep(stallPoll)); age != 20*time.Millisecond {
		t.Errorf("a young sync is %v old", age)
	}
	pause := 30 * time.Second
	if age := h.pending(pause+20*time.Millisecond, stallStep(pause)); age > time.Second {
		t.Errorf("after a pause the sync is %v old", age)
	}
	if age := h.pending(10*time.Millisecond, stallStep(stallPoll)); age != 10*time.Millisecond {
		t.Errorf("the next sync is %v old", age)
	}
	if age := h.pending(0, stallStep(stallPoll)); age != 0 {
		t.Errorf("no sync is %v old", age)
	}
	for i := range 20 {
		age := time.Duration(i)*stallPoll + 30*time.Millisecond
		if got := h.pending(age, stallStep(stallPoll)); got < age-stallPoll || got > age {
			t.Errorf("a sync %v old was taken for %v", age, got)
		}
	}
}

// D1: a stall that ended at once would never be long enough for others to elect a
// leader, were the disk to hang again and again.
func TestD1_AStallLastsUntilTheDiskHasWorkedForAWhile(t *testing.T) {
	s := stallState{limit: 2 * time.Second}
	stalled := func(age time.Duration) bool { return s.update(age, stallPoll) }
	if stalled(1900 * time.Millisecond) {
		t.Error("stalled before the limit")
	}
	if !stalled(2 * time.Second) {
		t.Error("not stalled at the limit")
	}
	for range 9 {
		if !stalled(0) {
			t.Error("not stalled any more before the disk had worked for a while")
		}
	}
	stalled(time.Second) // hangs again
	for range 9 {
		if !stalled(0) {
			t.Error("not stalled any more before the disk had worked for a while")
		}
	}
	if stalled(0) {
		t.Error("stalled for ever")
	}
}

// lagAfter looks n times at the same place and returns the last age.
func lagAfter(l *applyLag, now *time.Duration, n int, p Progress) time.Duration {
	var age time.Duration
	for range n {
		*now += stallPoll
		age = l.update(p, *now, stallPoll)
	}
	return age
}

func TestD1_WhatCountsAsNotApplied(t *testing.T) {
	const many = 30
	cases := []struct {
		name string
		p    Progress
		in   bool // the apply loop is inside a step
		lag  bool
	}{
		{"all is applied", Progress{HandedOver: 9, Commit: 9, Applied: 9, Ready: true}, false, false},
		{"a leader's state machine is behind", Progress{HandedOver: 9, Commit: 9, Applied: 8, Ready: true}, false, true},
		{"a no-op was handed over and is invisible", Progress{HandedOver: 9, Commit: 9, Applied: 8}, false, false},
		{"raft hands nothing over", Progress{HandedOver: 7, Commit: 9, Applied: 7}, false, true},
		{"a step does not end", Progress{HandedOver: 9, Commit: 9, Applied: 9}, true, true},
	}
	for _, c := range cases {
		var l applyLag
		var now time.Duration
		if c.in {
			l.steps.Add(1)
		}
		age := lagAfter(&l, &now, many, c.p)
		if (age > 0) != c.lag || c.lag && age < (many-1)*stallPoll {
			t.Errorf("%s: after %v the age is %v", c.name, many*stallPoll, age)
		}
		if c.in {
			l.steps.Add(1)
		}
		if age := lagAfter(&l, &now, 1, Progress{HandedOver: 9, Commit: 9, Applied: 9, Ready: true}); age > 0 {
			t.Errorf("%s: the age is %v when all is applied", c.name, age)
		}
	}
}

// Steps that end make a long replay no hang, and a follower's lag is none.
func TestD1_AReplayIsNoHang(t *testing.T) {
	var l applyLag
	var now time.Duration
	for i := uint64(1); i <= 300; i++ {
		l.steps.Add(1)
		if age := lagAfter(&l, &now, 2, Progress{HandedOver: i, Commit: 1000, Applied: i / 2}); age > stallPoll {
			t.Fatalf("look %d: a replay that moves is %v old", i, age)
		}
		l.steps.Add(1)
	}
}

// On a leader the oldest entry counts, however fast it moves on behind.
func TestD1_ALeadersLagIsItsOldestEntry(t *testing.T) {
	var l applyLag
	var now, age time.Duration
	for i := range uint64(200) {
		age = lagAfter(&l, &now, 1, Progress{HandedOver: 100 + i, Commit: 100 + i, Applied: 80 + i, Ready: true})
	}
	if age < 19*stallPoll || age > 21*stallPoll {
		t.Errorf("a leader 20 looks behind has an age of %v", age)
	}
}

func TestD1_CommitSamplesAreBounded(t *testing.T) {
	var l applyLag
	var now, age time.Duration
	for i := range uint64(2 * maxCommitSamples) {
		age = lagAfter(&l, &now, 1, Progress{HandedOver: 100 + i, Commit: 100 + i, Applied: 80, Ready: true})
	}
	if len(l.samples) > maxCommitSamples {
		t.Errorf("%d samples are kept", len(l.samples))
	}
	if want := (2*maxCommitSamples - 1) * stallPoll; age != want {
		t.Errorf("the age is %v; want %v", age, want)
	}
}
