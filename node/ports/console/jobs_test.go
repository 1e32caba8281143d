package console

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
)

func TestJobsAreBoundedAndEndWithTheConsole(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var js jobs
		js.init(time.Now)
		forms := 0
		start := func(run func(context.Context) (string, error)) error {
			defer synctest.Wait()
			forms++
			return js.start(t.Context(), &job{formID: fmt.Sprint(forms)}, run)
		}
		endless := func(ctx context.Context) (string, error) { <-ctx.Done(); return "", ctx.Err() }
		quick := func(context.Context) (string, error) { return "", nil }

		errs := []error{start(endless)}
		oldest := js.list[0]
		for range 2 * keptJobs {
			errs = append(errs, start(quick))
		}
		for range maxRunningJobs - 1 {
			errs = append(errs, start(endless))
		}
		if err := errors.Join(errs...); err != nil || len(js.list) != keptJobs || js.list[keptJobs-1] != oldest {
			t.Fatalf("%d jobs are kept, or not the running one; error: %v", len(js.list), err)
		}
		if err := start(quick); !errors.Is(err, kverr.Overloaded) {
			t.Errorf("one job too many: %v", err)
		}
		if err := js.start(t.Context(), &job{formID: oldest.formID}, quick); err != nil {
			t.Errorf("a repeated form: %v", err)
		}
		closing := time.Now()
		if js.close(); oldest.State != jobUnknown || time.Since(closing) > 0 {
			t.Errorf("after %v, an interrupted job is %v", time.Since(closing), oldest.State)
		}
		if err := start(quick); !errors.Is(err, kverr.Unavailable) {
			t.Errorf("a job after the end: %v", err)
		}
	})
}
