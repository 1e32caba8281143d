package fanout

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
)

func TestCallsKeepTheirLimitAndOrderDespiteFailures(t *testing.T) {
	items := make([]int, 3*Bounded)
	for i := range items {
		items[i] = i
	}
	outcomes := []error{errors.New("unreachable"), nil}
	for limit, want := range map[Limit]time.Duration{Bounded: 3 * time.Second, AtOnce: time.Second} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			results, errs := Try(limit, items, func(i int) (int, error) {
				time.Sleep(time.Second)
				return -i, outcomes[i%2]
			})
			if took := time.Since(began); took != want {
				t.Errorf("limit %d: the calls took %v, want %v", limit, took, want)
			}
			for i := range items {
				if results[i] != -i || !errors.Is(errs[i], outcomes[i%2]) {
					t.Errorf("limit %d, item %d: got %d, %v", limit, i, results[i], errs[i])
				}
			}
		})
	}
}
