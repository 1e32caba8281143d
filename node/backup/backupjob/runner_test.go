package backupjob

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/clock"
)

func TestBS1_ARunnerStartsNoOperationAfterItsLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &runner{Job: &Job{o: Options{Clock: clock.NewVirtual()}}}
		r.expires.Store(int64(r.o.Clock.Boot() + time.Second))
		started := 0
		operation := func(context.Context) error {
			started++
			return nil
		}
		if err := r.fence(t.Context(), operation); err != nil {
			t.Fatalf("during the lease: %v", err)
		}
		time.Sleep(time.Second)
		if err := r.fence(t.Context(), operation); !errors.Is(err, errLeaseExpired) {
			t.Errorf("after the lease: %v", err)
		}
		if started != 1 {
			t.Errorf("%d operations have started, want 1", started)
		}
	})
}
