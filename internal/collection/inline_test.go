package collection

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"
)

func TestCO3_InlineElementsBehaveLikeRecords(t *testing.T) {
	for _, specs := range [][]*Spec{hashCommands, setCommands} {
		random := rand.New(rand.NewPCG(2, uint64(specs[0].Type)))
		wasInline, moved := 0, 0
		for range 100 {
			var inline, plain stored
			for range 60 {
				cmd, before := randomCommand(random, specs), inline.head
				if cmd.Spec.Flags&Random != 0 { // the rules draw differently
					continue
				}
				want, wantPatch, _ := plain.run(t, cmd)
				cmd.Rules = Rules5
				got, patch, _ := inline.run(t, cmd)
				if !bytes.Equal(got.Encode(), want.Encode()) || !reflect.DeepEqual(patch, wantPatch) || plain.head.Inline() {
					t.Fatalf("%s %q gives %+v and %+v, want %+v and %+v", cmd.Spec.Name, cmd.Args, got, patch, want, wantPatch)
				}
				if inline.head.Inline() {
					wasInline++
				} else if before.Inline() && inline.head.Count > 0 {
					moved++
				}
			}
			if !reflect.DeepEqual(inline.copy(t), plain) {
				t.Fatalf("the pages of %+v differ from %+v", inline, plain)
			}
		}
		if wasInline == 0 || moved == 0 {
			t.Errorf("%d commands left a %v inline, and %d moved it to records", wasInline, specs[0].Type, moved)
		}
	}
}

func TestACollectionLeavesItsHeadAtALimitAndDoesNotReturn(t *testing.T) {
	members := "sadd"
	for i := range maxInlineCount {
		members += fmt.Sprint(" ", i)
	}
	for _, lines := range [][]string{
		{members, "sadd more", "srem more 0 1"},
		{"hset a " + strings.Repeat("v", maxInlineBytes-4), "hset b 1", "hdel a"},
	} {
		var s stored
		for i, line := range lines {
			cmd := parse(line)
			cmd.Rules = Rules5
			s.run(t, cmd)
			wantRecords := min(i, 1) * int(s.head.Count)
			if s.head.Inline() != (i == 0) || len(s.records) != wantRecords {
				t.Errorf("after %.20s, the head has %d bytes of elements, beside %d records", line, s.head.InlineSize(), len(s.records))
			}
		}
	}
}

func TestCO5_DamagedInlineElementsFailTheirCommand(t *testing.T) {
	for _, section := range []string{"\x05a", "\x01a\x00\x01b\x00"} {
		head := Head{Type: Set, Count: 1, sections: sections{sectionInline: section}}
		for _, line := range []string{"smembers", "sadd c", "srem a", "spop"} {
			if _, _, err := Open(head, nil).Run(parse(line), 1, new(Cost)); !errors.Is(err, ErrInconsistent) {
				t.Errorf("%s on %q: got %v", line, section, err)
			}
		}
	}
}

func TestAViewFetchesNothingForAnInlineHash(t *testing.T) {
	cache := NewCache(Head{Type: Hash, Count: 1, sections: sections{sectionInline: "\x01a\x01b"}}, nil)
	cache.Prepare(parse("hget a"))
	if cmd := cache.Request(); cmd != nil {
		t.Errorf("it asks for %q", cmd.Args)
	}
}
