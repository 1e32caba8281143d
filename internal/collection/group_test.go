package collection

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/ringfort/ringfort/internal/testing/testtier"
)

// mustRun runs lines that have to succeed, and returns the last reply.
func (s *stored) mustRun(t *testing.T, lines ...string) (reply Reply) {
	t.Helper()
	for _, line := range lines {
		reply, _, _ = s.run(t, parseGroupLine(line))
		if reply.Kind == KindError {
			t.Fatalf("%.100s: %s", line, reply.Text)
		}
	}
	return reply
}

// parseGroupLine also accepts "read GROUP CONSUMER COUNT" for new entries, and "reread" for pending ones.
func parseGroupLine(line string) *Command {
	var x GroupRead
	var verb string
	_, _ = fmt.Sscan(line, &verb, &x.Group, &x.Consumer, &x.Count)
	switch verb {
	case "read":
		return x.Command(maxStreamID)
	case "reread":
		return x.Command(StreamID{})
	}
	cmd := parse(line)
	cmd.Rules = Rules5
	return cmd
}

// streamWithGroup has the entries 1-0 to n-0, which were stored under Rules4, and the group g.
func streamWithGroup(t *testing.T, n, valueBytes int) (s stored) {
	p, value := Patch{Type: Stream, Replace: true}, FieldsValue([][]byte{nil, make([]byte, valueBytes)})
	for i := range n {
		p.Elements = append(p.Elements, Element{Name: StreamID{Millis: uint64(i + 1)}.Name(), Value: value})
	}
	for page := range p.Pages() {
		s.run(t, page.Command())
	}
	s.mustRun(t, "xgroup|create g 0")
	return s
}

func (s *stored) fullInfo(t *testing.T) []byte {
	complete := *s
	complete.head.Incomplete = false
	return complete.mustRun(t, "xinfo|stream full count 0").Encode()
}

// checkPendingLists compares the list of each group with those of its consumers and with their counts.
func (s *stored) checkPendingLists(t *testing.T) {
	t.Helper()
	r := run{Collection: Open(s.head, s.records)}
	records := int64(0)
	for _, g := range r.groupsFrom(nil, unlimited) {
		total := int64(0)
		for _, c := range g.allConsumers() {
			for _, p := range g.firstPending(&c.pending, allElements, unlimited) {
				if inGroup, found := g.findPending(p.id); !found || !bytes.Equal(inGroup.consumer, c.name) {
					t.Fatalf("%v is pending for %s, but the group has %+v", p.id, c.name, inGroup)
				}
				total++
			}
		}
		if listed := g.firstPending(&g.pending, allElements, unlimited); total != g.pending.count || total != int64(len(listed)) {
			t.Fatalf("the group counts %d pending entries and lists %d, but its consumers have %d", g.pending.count, len(listed), total)
		}
		records += 1 + g.consumerCount + 2*total
	}
	stored := r.groupRecords(span{[]byte{groupSpace}, []byte{abandonedSpace + 1}}, unlimited)
	if r.err != nil || !s.head.NeedsPurge() && int64(len(stored)) != records {
		t.Fatalf("the groups have %d records, want %d (%v)", len(stored), records, r.err)
	}
}

func TestCG1_CO3_PatchesAndPagesReproduceGroups(t *testing.T) {
	lines := []string{
		"xadd I f v", "xadd I f v", "xdel I I", "xtrim minid N", "xsetid I", "xsetid I entriesadded 99 maxdeletedid N",
		"xgroup|create G N", "xgroup|setid G N entriesread 2", "xgroup|destroy h", "xgroup|createconsumer G C", "xgroup|delconsumer G C",
		"read G C N", "read G C N", "reread G C N", "xack G I I", "xclaim G C 0 I I force time N lastid N", "xautoclaim G C 0 I count N",
	}
	random := rand.New(rand.NewPCG(1, 2))
	choices := map[string][]string{"G": {"g", "h"}, "C": {"a", "b", "c"}, "N": {"1", "2", "3"}, "I": strings.Fields("1 2 3 4 5 6 7 8 9")}
	for range 20 {
		shard, patched := streamWithGroup(t, 5, 1), streamWithGroup(t, 5, 1)
		for range 60 {
			words := strings.Fields(lines[random.IntN(len(lines))])
			for i, word := range words {
				if from := choices[word]; from != nil {
					words[i] = from[random.IntN(len(from))]
				}
			}
			cmd := parseGroupLine(strings.Join(words, " "))
			cmd.Time = 1 + random.Uint64N(1e6)
			if _, patch, _ := shard.run(t, cmd); patch != nil {
				patched.run(t, patch.Command())
			}
			shard.checkPendingLists(t)
			for name, other := range map[string]stored{"patches": patched, "pages": shard.copy(t)} {
				if got, want := other.fullInfo(t), shard.fullInfo(t); !bytes.Equal(got, want) {
					t.Fatalf("after %q, %s give\n%q, want\n%q", words, name, got, want)
				}
			}
		}
	}
}

func TestCG2_LargePendingListsAreDeletedInBoundedTime(t *testing.T) {
	for _, line := range []string{"xgroup|delconsumer g a", "xgroup|destroy g"} {
		s := streamWithGroup(t, 4000, 1)
		s.mustRun(t, "read g a 1000", "read g b 1500", "read g a 0", "xgroup|create h 0", "read h a 2")
		if _, patch, cost := s.run(t, parse(line)); cost.Steps > 500 || len(patch.Elements) != 1 {
			t.Errorf("%s takes %d steps, and its patch has %d elements", line, cost.Steps, len(patch.Elements))
		}
		s.run(t, parse("xgroup|create g 0"))
		s.mustRun(t, "xclaim g a 0 3 3999 force")
		if acked := s.mustRun(t, "xack g 1 4000").Int; acked != 0 {
			t.Errorf("after %s, %d of its entries were still pending", line, acked)
		}
		copied := s.copy(t)
		for {
			s.checkPendingLists(t)
			if !bytes.Equal(s.fullInfo(t), copied.fullInfo(t)) {
				t.Fatalf("after %s, the stream differs from its copy", line)
			}
			if !s.head.NeedsPurge() {
				break
			}
			s.purge(t, 1)
		}
	}
}

func TestCG3_NoBacklogIsTooLargeToDeliver(t *testing.T) {
	testtier.Require(t, testtier.Gate)
	for entries, valueBytes := range map[int]int{2*maxDeliveries + 1: 1, 70: 1 << 20} {
		s := streamWithGroup(t, entries, valueBytes)
		read, claimed := 0, 0
		for n := 1; n > 0; read += n {
			n = len(s.mustRun(t, "read g a 0").Items)
		}
		reread := len(s.mustRun(t, "reread g a 0").Items)
		for cursor := "-"; cursor != "0-0"; {
			reply := s.mustRun(t, "xautoclaim g b 0 "+cursor+" count 1000000")
			cursor, claimed = string(reply.Items[0].Text), claimed+len(reply.Items[1].Items)
		}
		if read != entries || claimed != entries || reread == 0 {
			t.Errorf("of %d entries, %d were read, %d read again and %d claimed", entries, read, reread, claimed)
		}
	}
}

func TestCO4_PendingListsBeginAtTheirFirstEntry(t *testing.T) {
	s := streamWithGroup(t, 5, 1)
	s.mustRun(t, "read g a 0", "xack g 2 1", "xclaim g b 0 3")
	g := (&run{Collection: Open(s.head, s.records)}).findGroup([]byte("g"))
	if own := g.findConsumer([]byte("a")).pending; g.pending.low.Millis != 3 || own.low.Millis != 4 {
		t.Errorf("the group's list begins at %v, and the consumer's at %v", g.pending.low, own.low)
	}
}

func TestAStreamWithGroupsIsNotRemovedByItsEntriesAlone(t *testing.T) {
	s := streamWithGroup(t, 1, 1)
	if _, err := Open(s.head, s.records).RemoveAll(); err == nil {
		t.Error("the records of the group would stay behind")
	}
}

func TestMetadataNeedsTheNewRules(t *testing.T) {
	p := Patch{Type: Stream, Elements: []Element{Metadata{Kind: MetaGroup}.Element()}}
	if RulesOfPatch(p.Encode()) != Rules5 {
		t.Error("a backup with the patch would have too low a format")
	}
	unmarked := p.Encode()
	unmarked[0] = byte(Stream)
	if _, err := DecodePatch(unmarked); err == nil {
		t.Error("the patch is accepted without its flag")
	}
}
