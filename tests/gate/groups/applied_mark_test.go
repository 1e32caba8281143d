package groups

import (
	"io"
	"testing"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/group/applied"
	"github.com/ringfort/ringfort/raftstore/group/grouptest"
	"github.com/ringfort/ringfort/raftstore/state/replica"
)

func TestAMarkNoticesEveryOverlappingExcision(t *testing.T) {
	a := applied.New(applied.Options{}, nil)
	before := a.Mark()
	a.BeginExcision()
	during := a.Mark()
	if !before.Excised() || !during.Excised() {
		t.Error("a mark missed an excision in progress")
	}
	a.EndExcision()
	if !before.Excised() || !during.Excised() {
		t.Error("a mark missed an excision that has finished")
	}
	if a.Mark().Excised() {
		t.Error("an earlier excision invalidates a new mark")
	}
}

func TestEveryKindOfViewIsRefusedDuringAnExcision(t *testing.T) {
	grouptest.Run(t, func(t *testing.T, r *grouptest.Replica) {
		a := r.Applied()
		closed := func(view io.Closer, err error) error {
			if err != nil {
				return err
			}
			return view.Close()
		}
		for kind, open := range map[string]func() error{
			"point":    func() error { return closed(a.OpenPoint()) },
			"snapshot": func() error { return closed(a.OpenSnapshot()) },
			"hash":     func() error { _, _, err := a.Hash(); return err },
			"range": func() error {
				it, err := a.Mark().OpenRange(new(replica.ViewInfo))
				if it == nil && err == nil {
					return a.ErrReplaced()
				}
				return closed(it, err)
			},
		} {
			a.BeginExcision()
			during := open()
			a.EndExcision()
			if after := open(); kverr.KindOf(during) != kverr.Unavailable || after != nil {
				t.Errorf("%s: got %v during the excision and %v after it", kind, during, after)
			}
		}
	})
}
