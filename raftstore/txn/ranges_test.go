package txn

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
)

func TestRG3_RangesAreCheckedUnderAllLocksAndOutsideABackup(t *testing.T) {
	for _, shards := range []int{1, 4} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, shards)
			run := func(checkErr error) (out Outcome, err error) {
				check := func(ctx context.Context, _ state.AttemptID, _ time.Duration) (int, error) {
					for _, key := range spread[:2] {
						if res := w.apply(put(key, "9")); res.Verdict != state.Locked {
							t.Errorf("%s is not locked during the check", key)
						}
					}
					if w.PauseCommits(ctx, [16]byte{}, time.Millisecond) == nil {
						t.Error("a backup can begin between the check and the commit")
					}
					return 0, checkErr
				}
				op := state.Op{Kind: state.OpTxn, Txn: addOne(2), Request: w.request(1)}
				w.RunChecked(t.Context(), home{w, slotOf(0)}, op, check, time.Now().Add(time.Minute), func(o Outcome, e error) { out, err = o, e })
				w.wantNoLocks()
				return out, err
			}
			if _, err := run(kverr.Deadline); kverr.KindOf(err) != kverr.Unavailable {
				t.Errorf("a failed check ended with %v", err)
			}
			if out, err := run(nil); err != nil || out.Repeated {
				t.Errorf("the retry got %+v, %v", out, err)
			}
			if out, err := run(kverr.Compacted); err != nil || !out.Repeated {
				t.Errorf("a retry after the commit got %+v, %v", out, err)
			}
			w.want("1", "1")
		})
	}
}
