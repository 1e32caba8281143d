package flow

import (
	"testing"
	"time"
	"unicode"
)

const entryBytes = 1 << 20

// gatedFollower stores entries of one size, and applies what its gate releases.
type gatedFollower struct {
	Append
	gate   *Gate
	intake Intake
}

func newGatedFollower() *gatedFollower {
	f := new(gatedFollower)
	f.gate = NewGate(GateOptions{Log: f, Intake: &f.intake, PortionBytes: 8 * entryBytes, MaxBacklogBytes: 500 * entryBytes})
	return f
}

func (f *gatedFollower) BytesAfter(index uint64) int64 { return int64(f.Stored-index) * entryBytes }

// receive offers committed entries, 100 ms after the previous ones.
func (f *gatedFollower) receive(entries uint64) {
	f.At += 100 * time.Millisecond
	f.Bytes, f.Commit = int(entries)*entryBytes, f.Stored+entries
	if commit, accepted := f.gate.Admit(f.Append); accepted {
		f.Stored, f.Released, f.Applied = f.Commit, commit, commit
	}
}

func TestFC4_OnlyANeededFollowerBuildsABacklogAndItIsBounded(t *testing.T) {
	for needed, want := range map[bool]uint64{false: 0, true: 500} {
		f := newGatedFollower()
		f.Needed, f.NearStall = needed, true
		for range 1000 {
			f.receive(1)
		}
		if f.Stored != want || f.Released != 0 {
			t.Errorf("needed=%t: %d entries are stored and %d released; want %d and none", needed, f.Stored, f.Released, want)
		}
	}
}

func TestFC4_ABacklogIsAppliedWithinTheBudget(t *testing.T) {
	for _, load := range []uint64{0, 1} {
		f := newGatedFollower()
		f.Needed, f.NearStall = true, true
		f.receive(100)
		f.Needed, f.NearStall = false, false
		f.intake.Budget(entryBytes, 0)
		for f.Released < f.Stored && f.At < time.Hour {
			f.receive(load)
		}
		if rate := float64(f.Released) / f.At.Seconds(); f.Released < f.Stored || rate < 1 || rate > 1.2 {
			t.Errorf("load %d: %d of %d entries were released in %v; want all, at about one per second", load, f.Released, f.Stored, f.At)
		}
	}
}

func TestFC4_ALargeBacklogIsReleasedInPortionsAfterARestart(t *testing.T) {
	f := newGatedFollower()
	f.Stored = 400
	f.receive(0)
	if f.Released != 8 {
		t.Errorf("%d entries were released; want 8", f.Released)
	}
}

func TestFC4_WhichFollowersAreNeeded(t *testing.T) {
	// A voter is healthy (h), strained but current (s), or behind (b). The needed ones are in capitals.
	kinds := map[rune]Voter{'h': {Current: true}, 's': {Current: true, Strained: true}, 'b': {}}
	for _, shard := range []string{"H", "hh", "Hb", "Hs", "SS", "Sb", "BB", "hhhb", "HHsb", "HSbb", "HBBB"} {
		var others []Voter
		for _, letter := range shard {
			others = append(others, kinds[unicode.ToLower(letter)])
		}
		for i, letter := range shard {
			if got := Needed(others, i, len(others)+1); got != unicode.IsUpper(letter) {
				t.Errorf("%s: follower %d is needed: %t", shard, i, got)
			}
		}
	}
}
