package rangecheck

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/keyrange"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/state/scan"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	lower, own, higher = 1, 2, 3 // attempts

	refused Verdict = 0
)

type scenario struct {
	name    string
	want    Verdict
	prepare func(f *fake)
}

func run(t *testing.T, cond Condition, scenarios []scenario) {
	for _, s := range scenarios {
		synctest.Test(t, func(t *testing.T) {
			f := newFake(t)
			s.prepare(f)
			res, err := f.checker.Check(t.Context(), Request{Conditions: []Condition{cond}, Attempt: state.AttemptID{own}, LockWait: time.Second})
			if res.Verdict != s.want || (err != nil) != (s.want == refused) {
				t.Errorf("%s: got %v, %v; want %v", s.name, res.Verdict, err, s.want)
			}
		})
	}
}

func TestRG1_ACheckMissesNoChangeLockOrGap(t *testing.T) {
	onlyInFiles := func(f *fake, keys ...string) {
		for _, key := range keys {
			f.put(key)
		}
		f.buffer.Clear()
	}
	run(t, Condition{Range: dir, Since: []replica.ArcVersion{{Arc: allSlots, Version: readAt}}}, []scenario{
		{"other keys", Unchanged, func(f *fake) { f.put("{d}"); f.put("{d}0"); f.put(string(database.Number(1).Store([]byte("{d}/a")))) }},
		{"a put", Changed, func(f *fake) { f.put("{d}/") }},
		{"an expiration", Changed, func(f *fake) { f.change(state.ChangeExpire, "{d}/a") }},
		{"a lagging replica", Changed, func(f *fake) { f.catchUp = func() { f.put("{d}/a") } }},

		{"its own lock", Unchanged, func(f *fake) { f.lock(own) }},
		{"a lasting lock", Locked, func(f *fake) { f.lock(higher) }},
		{"a commit during the check", Changed, func(f *fake) { f.afterTail, _ = f.lock(higher) }},
		{"an abort that it may wait for", Unchanged, func(f *fake) { _, f.afterTail = f.lock(higher) }},
		{"an abort that it must not wait for", Locked, func(f *fake) { _, f.afterTail = f.lock(lower) }},

		{"other keys in the files", Unchanged, func(f *fake) { onlyInFiles(f, "x", "y") }},
		{"a put in the files", Changed, func(f *fake) { onlyInFiles(f, "x", "{d}/a") }},
		{"a gap", Compacted, func(f *fake) { onlyInFiles(f, "x"); f.floor = f.version }},
		{"no files", Compacted, func(f *fake) { onlyInFiles(f, "x"); f.checker.opts.History = nil }},
		{"a purge during the check", Compacted, func(f *fake) { onlyInFiles(f, "x"); f.readErr = kverr.Compacted }},
		{"a damaged file", refused, func(f *fake) { onlyInFiles(f, "x"); f.readErr = kverr.Unavailable }},
		{"too much history", Compacted, func(f *fake) { onlyInFiles(f, "x", "y"); f.pageBytes = maxFileBytes }},

		{"a split", refused, func(f *fake) { f.record.ArcEpoch++ }},
		{"the buffer from before a merge", refused, func(f *fake) { f.buffer.Slots.To = 1 }},
		{"a token from the future", refused, func(f *fake) { f.buffer.Reset(readAt - 1) }},
	})
}

func TestRG1_AMergedShardIsCheckedFromTheVersionOfEachSlot(t *testing.T) {
	seam := shardmap.SlotOf([]byte(dir.From))
	for want, versions := range map[Verdict][2]uint64{Changed: {readAt + 1, readAt}, Unchanged: {readAt, readAt + 1}} {
		since := []replica.ArcVersion{{Arc: shardmap.Arc{To: seam}, Version: versions[0]}, {Arc: shardmap.Arc{From: seam, To: shardmap.Slots}, Version: versions[1]}}
		run(t, Condition{Range: dir, Since: since}, []scenario{{"a put on the right", want, func(f *fake) { f.put("{d}/a") }}})
	}
}

func TestTheWorkOfACheckIsBounded(t *testing.T) {
	cond := Condition{Range: dir}
	for _, arc := range shardmap.Arcs(shardmap.Slots) {
		cond.Since = append(cond.Since, replica.ArcVersion{Arc: arc, Version: readAt})
	}
	run(t, cond, []scenario{{"a version for each slot", Compacted, func(f *fake) {
		for range maxWork / shardmap.Slots {
			f.put("{d}/a") // each is compared with all of them
		}
		cond.Since[shardmap.SlotOf([]byte(dir.From))].Version = f.version
	}}})
}

func TestRG1_Empty(t *testing.T) {
	run(t, Condition{Range: dir, Empty: true}, []scenario{
		{"a key elsewhere", Unchanged, func(f *fake) { f.key = "{d}0" }},
		{"a key", Changed, func(f *fake) { f.key = "{d}/a" }},
		{"a key that expires later", Changed, func(f *fake) { f.key, f.expires = "{d}/a", 3 }},
		{"a key that has expired", Locked, func(f *fake) { f.key, f.expires = "{d}/a", 1 }},
		{"a key beside a lock", Changed, func(f *fake) { f.key = "{d}/a"; f.lock(lower) }},
		{"a locked key", Locked, func(f *fake) { f.key = "{d}/locked"; f.lock(lower) }},
		{"a put after the first look", Changed, func(f *fake) { f.afterView = func() { f.put("{d}/a") } }},
		{"a delete of nothing", Unchanged, func(f *fake) { f.afterView = func() { f.change(state.ChangeDelete, "{d}/a") } }},
	})
}

func TestRG2_AViewOfOneShardIsCheckedAgainstItsLocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		f.catchUp = func() { f.lock(lower); f.put("{d}/a") } // the view has both
		view := &replica.NodeViewInfo{Parts: []scan.Part{{Slots: allSlots}}, Versions: []uint64{readAt + 1}}
		if res, err := f.checker.CheckView(t.Context(), dir, view); res.Verdict != Locked {
			t.Errorf("got %v, %v", res.Verdict, err)
		}
	})
}

func TestRG2_AViewOfSeveralShardsNeedsAQuorumAgain(t *testing.T) {
	f := newFake(t)
	f.catchUp = func() { f.put("{d}/a") }
	halves := shardmap.Arcs(2)
	view := &replica.NodeViewInfo{Parts: []scan.Part{{Slots: halves[0]}, {Slots: halves[1]}}, Versions: []uint64{readAt, readAt}}
	if res, err := f.checker.CheckView(t.Context(), dir, view); res.Verdict != Changed {
		t.Errorf("got %v, %v", res.Verdict, err)
	}
}

func TestRG6_AWindowEndsAfterTheLocksOfItsStart(t *testing.T) {
	since := []replica.ArcVersion{{Arc: allSlots, Version: readAt}}
	for _, s := range []scenario{
		{"no lock", Unchanged, func(*fake) {}},
		{"a commit", Changed, func(f *fake) { commit, _ := f.lock(lower); time.AfterFunc(time.Millisecond, commit) }},
		{"an abort", Unchanged, func(f *fake) { _, abort := f.lock(lower); time.AfterFunc(time.Millisecond, abort) }},
		{"a lasting lock", Changed, func(f *fake) { f.lock(lower) }},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newFake(t)
			s.prepare(f)
			other := Condition{Range: keyrange.Range{From: "x", To: "y", Slots: allSlots}, Since: since}
			first, err := f.checker.Check(t.Context(), Request{Conditions: []Condition{other}, WindowSlots: []shardmap.Arc{allSlots}})
			if first.Verdict != Unchanged {
				t.Fatalf("%s: got %v, %v", s.name, first.Verdict, err)
			}
			time.Sleep(time.Second)
			f.put("{d}/a") // neither counts if there is a window
			f.lock(higher)
			if res, err := f.checker.Check(t.Context(), Request{Conditions: []Condition{{Range: dir, Since: since}}, Until: first.Window}); res.Verdict != s.want {
				t.Errorf("%s: got %v, %v", s.name, res.Verdict, err)
			}
		})
	}
}
