package main

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/clock"
)

// One of two keys hangs for eight seconds of virtual time. The figures must not depend on whether
// its writer waits or retries.
func TestTheFiguresOfAKnownOutage(t *testing.T) {
	const outage = 8 * time.Second
	for _, deadline := range []time.Duration{100 * time.Millisecond, 10 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			fault := time.Now().Add(healthyWindows * percentileWindow)
			p := port{keys: []string{"well", "hung"}, deadline: deadline, put: func(ctx context.Context, key string, _ []byte) error {
				took := time.Millisecond
				if key == "hung" && time.Now().After(fault) {
					took = max(took, time.Until(fault.Add(outage)))
				}
				return clock.Sleep(ctx, took)
			}}
			traces, err := writeDuring(t.Context(), []port{p}, func(ctx context.Context) error { return clock.Sleep(ctx, 30*time.Second) })
			if err != nil {
				t.Fatal(err)
			}
			o := outcome{fault, traces[0]}
			if (o.stall()-outage).Abs() > 2*putInterval || (o.failedAttempts() > 0) != (deadline < outage) {
				t.Errorf("deadline %v: a stall of %v with %d failed attempts", deadline, o.stall(), o.failedAttempts())
			}
			if after, _ := o.recovery(10 * time.Second); after != outage || o.healthyP99() != time.Millisecond {
				t.Errorf("deadline %v: back to %v after %v", deadline, o.healthyP99(), after)
			}
		})
	}
}
