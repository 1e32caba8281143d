package lifecycle

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/node/nodetest"
)

func TestEveryNodeNamesTheSameWrongClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var skews nodetest.Skews
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Clock: skews.Clock, Configure: nodetest.WithAdmin})
		for _, step := range []struct {
			offsets [3]time.Duration
			want    string
		}{
			{[3]time.Duration{0: 24 * time.Hour}, "the clock of n1 is 24h0m0s ahead of most other nodes"},
			{[3]time.Duration{2: -30 * time.Second}, "the clock of n3 is 30s behind most other nodes"},
			{},
		} {
			for i, offset := range step.offsets {
				skews.Set(i, offset)
			}
			time.Sleep(5 * time.Second)
			for i, offset := range step.offsets {
				conn := c.Conn(i)
				defer conn.Close()
				status, err := adminv1.NewAdminClient(conn).ClusterStatus(t.Context(), &adminv1.ClusterStatusRequest{})
				if err != nil {
					t.Fatal(err)
				}
				var found []string
				report := health.Diagnose(status, time.Now())
				for _, p := range slices.Concat(report.Problems, report.Warnings) {
					found = append(found, p.What)
				}
				if got := strings.Join(found, "; "); got != step.want {
					t.Errorf("n%d reports %q, want %q", i+1, got, step.want)
				}
				series, _ := c.Scrape(t, i)
				if got := series["ringfort_clock_offset_seconds"]; got != offset.Seconds() {
					t.Errorf("the metric of n%d is %v, want %v", i+1, got, offset.Seconds())
				}
			}
		}
	})
}
