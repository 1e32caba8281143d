package clusterops

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
)

func TestACommandWaitsForMovesAsLongAsTheyMakeProgress(t *testing.T) {
	for name, c := range map[string]struct {
		rate  uint64
		waits int
	}{"progress": {1, 5}, "stalled": {0, 1}} {
		synctest.Test(t, func(t *testing.T) {
			waits, sent := 0, uint64(100)
			err := whileAdvancing(t.Context(), func(limit time.Duration) error {
				if waits++; waits == 5 {
					return nil
				}
				time.Sleep(limit)
				return context.DeadlineExceeded
			}, func() (*adminv1.PlacementPlanResponse, error) {
				sent += c.rate
				return &adminv1.PlacementPlanResponse{Moving: []*adminv1.PlacementStep{{Shard: 2, SentBytes: sent}}}, nil
			})
			if waits != c.waits || (err == nil) != (c.rate > 0) {
				t.Errorf("%s: %v after %d waits", name, err, waits)
			}
		})
	}
}
