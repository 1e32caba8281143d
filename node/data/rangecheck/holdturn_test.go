package rangecheck

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/keyrange"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/data/turns"
	"github.com/ringfort/ringfort/raftstore/txn/holds"
	"github.com/ringfort/ringfort/shardmap"
)

func singleKey(key string, db database.Number) keyrange.Range {
	return keyrange.Range{Database: db, From: key, To: key + "\x00", Slots: shardmap.Arc{To: shardmap.Slots}}
}

// holder parses "user reads" for a reader, and "user reads writes" for a transaction. Each letter is a
// key. The writes are "-" if there are none.
func holder(text string, db database.Number) *holds.Request {
	fields := strings.Fields(text)
	var ranges []keyrange.Range
	for _, key := range fields[1] {
		ranges = append(ranges, singleKey(string(key), db))
	}
	if len(fields) == 2 {
		return holds.NewRequest(fields[0], 0, ranges)
	}
	r := holds.NewRequest(fields[0], 1, ranges)
	var keys [][]byte
	for _, key := range strings.Trim(fields[2], "-") {
		keys = append(keys, []byte{byte(key)})
	}
	r.SetWrites(keys)
	return r
}

func TestRG5_HoldersWaitOnlyIfOneWritesWhatTheOtherReads(t *testing.T) {
	for name, c := range map[string]struct {
		holders []string
		turns   string
	}{
		"readers share a turn":         {[]string{"u a", "u a", "u a a", "u a a", "u a", "u b b", "v a a"}, "0012300"},
		"a range that nobody writes":   {[]string{"u ca a", "u cb b", "u dc d", "u c"}, "0000"},
		"any order of reads":           {[]string{"u ac c", "u bc c", "u cd c"}, "012"},
		"the later one writes":         {[]string{"u a x", "u b a"}, "01"},
		"the earlier one writes":       {[]string{"u b a", "u a x"}, "01"},
		"writes that nobody reads":     {[]string{"u a x", "u a x", "u a -"}, "000"},
		"a cycle":                      {[]string{"u a b", "u b c", "u c a"}, "012"},
		"a rival beyond a shorter one": {[]string{"u a a", "u a a", "u b b", "u ab"}, "0102"},
	} {
		for db := range database.Number(2) {
			synctest.Test(t, func(t *testing.T) {
				var q turns.Queue[*holds.Request]
				var running sync.WaitGroup
				began := time.Now()
				for i, text := range c.holders {
					running.Go(func() {
						end, err := q.Await(t.Context(), holder(text, db))
						if err != nil {
							t.Error(err)
							return
						}
						defer end()
						if waited := time.Since(began); waited != time.Duration(c.turns[i]-'0')*time.Second {
							t.Errorf("%s, in database %d: holder %d waited for %v", name, db, i, waited)
						}
						time.Sleep(time.Second)
					})
					synctest.Wait()
				}
				running.Wait()
			})
		}
	}
}

func TestRG4_TheQueueIsBounded(t *testing.T) {
	var q turns.Queue[*holds.Request]
	var ranges []keyrange.Range
	for i := range 600 {
		ranges = append(ranges, singleKey(fmt.Sprintf("%s%05d", strings.Repeat("a", 4<<10), i), 0))
	}
	for user, want := range []int{32, 32, 32, 32, 0} {
		r := holds.NewRequest(fmt.Sprint(user), 0, ranges)
		queued := 0
		_, err := q.Await(t.Context(), r)
		for ; err == nil && queued <= want; _, err = q.Await(t.Context(), r) {
			queued++
		}
		if queued != want || !errors.Is(err, kverr.Overloaded) {
			t.Errorf("user %d has queued %d large requests: %v", user, queued, err)
		}
	}
}
