package history

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestHF3_TheLatestLostMarkSurvivesAPowerCut(t *testing.T) {
	for now, floor := range map[uint64]uint64{100: 20, 10: 10} { // a mark in the future is limited
		fs := vfs.NewCrashableMem()
		f := newFixture(t, fs)
		f.must(f.MarkLost(5))
		f.must(f.MarkLost(20))
		if marks, err := f.dir.lostMarks(); err != nil || len(marks) != 1 {
			t.Errorf("the marks are %v: %v", marks, err)
		}
		f.now.Store(now)
		f.restart(fs.CrashClone(vfs.CrashCloneCfg{}))
		f.LimitLost(now)
		f.fill(Span{ring, 0, 30}, "key")
		f.wantHistory(Span{ring, floor, 30})
	}
}
