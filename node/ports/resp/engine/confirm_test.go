package engine

import (
	"testing"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/kverr"
)

func TestRP5_KeysThatWereLockedDuringTheirReadAreReadAgain(t *testing.T) {
	for _, pipeline := range [][]string{{"MGET {t}b {t}a"}, {"GET {t}b", "GET {t}a"}} {
		inWorld(t, func(t *testing.T, w *world) {
			w.put("{t}a", "old")
			w.put("{t}b", "new")
			w.locked = true
			reads := 0
			w.before = func(*kvv1.Operation) kverr.Kind {
				if reads++; reads > 2*len(pipeline) { // a later read waits for the transaction, and both keys stay busy
					w.put("{t}a", "new")
					w.put("{t}b", "new")
				}
				return kverr.None
			}
			if got := w.run(pipeline...); got != "new new" {
				t.Errorf("%q returned %q", pipeline, got)
			}
		})
	}
}
