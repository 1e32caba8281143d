package scan

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// lender recalls its memory after some pages.
type lender struct{ spare, pages, lent int }

func (l *lender) Borrow(least, most int) int {
	if l.spare >= least {
		l.lent = min(most, l.spare)
	}
	return l.lent
}

func (l *lender) Recalled() bool {
	l.pages--
	return l.pages < 0
}

func (l *lender) Return() { l.lent = 0 }

const denseKeys, denseSlots = 2000, 16

var denseParts = parts{{Slots: shardmap.Arc{To: denseSlots}, Indexed: true}}

// dense spreads keys over the first slots. They agree beyond what a merge abbreviates, and the first
// and last hundred are always small.
func dense(keyBytes, valueBytes int) data {
	var tags [denseSlots]string
	for i := 0; slices.Contains(tags[:], ""); i++ {
		if slot := shardmap.SlotOf(fmt.Append(nil, i)); slot < denseSlots {
			tags[slot] = fmt.Sprint(i)
		}
	}
	d := data{}
	for i := range denseKeys {
		key, value := keyBytes, valueBytes
		if i < 100 || i >= denseKeys-100 {
			key, value = 0, 100
		}
		d[fmt.Sprintf("%017d{%s}%*s", i, tags[i%denseSlots], key, "")] = state.Value{Version: uint64(i + 1), Data: bytes.Repeat([]byte{byte(i)}, value)}
	}
	return d
}

func TestALongScanMergesValuesInBorrowedMemory(t *testing.T) {
	const enough, always = 32 << 10, denseKeys
	small := dense(0, 100)
	for name, c := range map[string]struct {
		data      data
		memory    lender
		limit     uint64
		maxSeeks  uint64
		keepsLoan bool
	}{
		"small values":      {small, lender{spare: enough, pages: always}, 0, denseKeys / 8, true},
		"a high limit":      {small, lender{spare: enough, pages: always}, 1000, denseKeys / 8, true},
		"a low limit":       {small, lender{spare: enough, pages: always}, 50, 51, false},
		"too little memory": {small, lender{spare: 4 << 10, pages: always}, 0, denseKeys + 1, false},
		"a recall":          {small, lender{spare: enough, pages: 1000}, 0, denseKeys * 2 / 3, false},
		"larger values":     {dense(0, 3000), lender{spare: enough, pages: always}, 0, denseKeys + 4*denseSlots, false},
		"larger keys":       {dense(3000, 1), lender{spare: enough, pages: always}, 0, denseKeys + 4*denseSlots, false},
	} {
		for _, reverse := range []bool{false, true} {
			spec, memory := Spec{Order: ByKey, Reverse: reverse, Limit: c.limit}, c.memory
			s := NewNode(spec, denseParts, c.data.indexed())
			s.BorrowFrom(&memory)
			var got []Item
			for done := false; !done; {
				p, err := s.Page(Bounds{Items: 1, Steps: 100})
				if err != nil || s.walk.held() > memory.lent+s.Held() {
					t.Fatalf("%s: the scan holds %d bytes and has borrowed %d: %v", name, s.walk.held(), memory.lent, err)
				}
				got, done = append(got, p.Items...), p.Done
			}
			if diff := same(got, c.data.expectOf(spec, denseParts)); diff != "" {
				t.Errorf("%s, reverse %t: %.200s", name, reverse, diff)
			}
			if s.Cost().Seeks > c.maxSeeks || (memory.lent > 0) != c.keepsLoan {
				t.Errorf("%s, reverse %t: cost %+v, with a loan of %d bytes at the end", name, reverse, s.Cost(), memory.lent)
			}
		}
	}
}

func TestAColdScanPrefetchesOnlyTheKeysThatItReturns(t *testing.T) {
	for want, spec := range map[string]Spec{
		"[10]": {From: []byte("row/00001"), To: []byte("row/00002")}, "[32 8]": {Limit: 40, Reverse: true}, "[]": {Separator: []byte("/")},
	} {
		at, prefetched := rows(100).indexed(), map[string]bool{}
		var rounds []int
		at.Prefetch = func(keys [][]byte) {
			rounds = append(rounds, len(keys))
			for _, key := range keys {
				prefetched[string(key)] = true
			}
		}
		items, _, err := run(NewNode(spec, parts{{Slots: allSlots, Indexed: true}}, at), largePages)
		for _, i := range items {
			delete(prefetched, string(state.DataKey(nil, shardmap.SlotOf(i.Key), i.Key)))
		}
		if err != nil || fmt.Sprint(rounds) != want || len(prefetched) > 0 {
			t.Errorf("prefetched %v keys, %d of them in vain, want %s: %v", rounds, len(prefetched), want, err)
		}
	}
}
