package client

import (
	"testing"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
)

// A watch from the scan's token would never correct a value that is older than the token.
func TestAResumedScanIsNotOlderThanItsToken(t *testing.T) {
	t.Run("by key", func(t *testing.T) { resumedScans(t, ByKey()) })
	t.Run("by slot", func(t *testing.T) { resumedScans(t, BySlot()) })
}

func resumedScans(t *testing.T, order ScanOption) {
	for name, level := range map[string]LevelOption{"any": Any(), "bounded": BoundedStale(time.Hour), "session": AtLeast(Token{})} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				m := newModel(t, 3, 1)
				c, ctx := m.w.open("n1:7400,n2:7400,n3:7400"), within(t, time.Minute)
				keys := m.fill(t, c, numbered("k%02d", 20)...)
				m.lagging()
				for _, key := range keys {
					if _, err := c.Put(ctx, key, []byte("new")); err != nil {
						t.Fatal(err)
					}
				}
				// The leader sends one page, and the next stream goes to a follower that lags.
				m.streams.onPage = func(n *fakeNode, _ *kvv1.ScanRequest, count int) error {
					if m.index(n) == 0 && count > 0 {
						return wire.StatusFromError(kverr.New(kverr.Unavailable, "interrupted"))
					}
					return nil
				}
				var report ScanReport
				for item, err := range c.Scan(ctx, All(), level, order, WithReport(&report), Piecewise()) {
					if err != nil || string(item.Value) != "new" {
						t.Fatalf("%s is %q, served by %+v: %v", item.Key, item.Value, item.Served, err)
					}
				}
				if report.Resumed != 1 || report.Items != 20 {
					t.Errorf("the report is %+v", report)
				}
			})
		})
	}
}
