package state

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringfort/ringfort/internal/collection"
)

// scriptedLogs5 returns the logs under Rules5, where the small hash and set of playCommands are inline.
func scriptedLogs5(t *testing.T) string {
	var out strings.Builder
	for _, play := range []func(*scriptedShard){playCommands, playInternalCommands, playRenames, playLargeTrims, playPendingLists, playSections} {
		s := newScriptedShard(t, lowerShard)
		s.rules = Rules5
		play(s)
		out.WriteString(s.lines.String())
	}
	return out.String()
}

// series formats the numbers from 1 to n.
func series(format string, n int) string {
	var out strings.Builder
	for i := range n {
		fmt.Fprintf(&out, format, i+1)
	}
	return out.String()
}

// wantPurge records all steps of the purge that the last entry must have asked for.
func (s *scriptedShard) wantPurge() {
	s.t.Helper()
	if len(s.m.Garbage()) == 0 {
		s.t.Fatal("there is nothing to purge")
	}
	for len(s.m.Garbage()) > 0 {
		s.want(Applied, s.m.Garbage()[0].Op())
	}
}

// playRenames renames a string, an inline hash, a hash that has outgrown its head, and an absent key.
func playRenames(s *scriptedShard) {
	small, large := commandOn("bar", "hset a 1"), commandOn("bar", "hset"+series(" %d v", 33))
	for _, setup := range [][]Op{{put("bar", "v", RequestID{})}, {small, large}, {small}, nil} {
		ifNew := txnOn(commandOn("bar", "renamefrom"), commandOn("{bar}new", "renametonew"))
		s.want(Applied, append(setup, ifNew, txnOn(renameOf("bar", "{bar}new")...))...)
	}
}

// playLargeTrims trims a list, and a sorted set from Rules4 that first needs its index.
func playLargeTrims(s *scriptedShard) {
	s.want(Applied, commandOn("{bar}list", "rpush"+strings.Repeat(" e", 5000)), commandOn("{bar}list", "ltrim 0 0"))
	s.rules = Rules4
	s.want(Applied, commandOn("bar", "zadd"+series(" 0 %d", 5000)))
	s.rules = Rules5
	trim := commandOn("bar", "zremrangebyscore 0 0")
	s.want(Unindexed, commandOn("bar", "zadd 1 kept"), trim)
	s.want(Applied, Op{Kind: OpBuildRanks, Key: []byte("bar")}, trim)
	s.wantPurge()
}

// playPendingLists deletes a consumer and a group with many pending entries.
func playPendingLists(s *scriptedShard) {
	for _, removal := range []string{"xgroup|destroy g", "xgroup|delconsumer g a"} {
		ops := []Op{commandOn("bar", "xgroup|create g $ mkstream")}
		for range 300 {
			ops = append(ops, commandOn("bar", "xadd * f v"))
		}
		read := collection.GroupRead{Group: []byte("g"), Consumer: []byte("a")}.Command(collection.StreamID{Millis: ^uint64(0), Sequence: ^uint64(0)})
		s.want(Applied, append(ops, Op{Kind: OpCollection, Key: []byte("bar"), Value: read.Encode()})...)
		s.want(Applied, commandOn("bar", removal))
	}
	s.wantPurge()
}

// playSections commits the first and third of four sections, whose other writes are on another shard.
func playSections(s *scriptedShard) {
	begin := s.numbered(votingStep("bar", Step{Kind: StepBegin, Home: homeSlot, Parts: []Part{{Slot: otherSlot}}}))
	begin.Txn.Then[1].Section = 2
	parts := []Part{{Slot: homeSlot, Version: s.want(Applied, begin).Version}, {Slot: otherSlot, Version: 1}}
	branch := Branch{Written: 2, Sections: []int{2, 0, 2, 1}}
	commit := plainStep(Step{Kind: StepCommit, Home: homeSlot, Parts: parts, Branch: branch, Answer: Result{Verdict: Applied}})
	commit.Request = begin.Request
	s.wantWrite(commit)
	if c := s.m.Changes(); len(c) != 2 || c[1].Version != c[0].Version+2 {
		s.t.Errorf("the sections made the changes %v", c)
	}
}
