package client

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

// The nodes of the model ignore polls, which KV.Watch does not have.
func TestWH8_BarriersAndUntilNowNeedNoPolls(t *testing.T) {
	onBothWatchServices(t, func(t *testing.T, newModel modelMaker) {
		m := newModel(t, 3, 3)
		c := m.w.open("n1:7400")
		b := c.NewBarrier()
		w := watchAll(c, Prefix("k"), WithBarrier(b))
		defer w.stop()
		synctest.Wait()
		start := w.all[0].Token
		for i := range 10 {
			m.fill(t, c, fmt.Sprint("k", i), fmt.Sprint("other", i))
		}
		if err := b.Wait(t.Context()); err != nil {
			t.Fatal(err)
		}
		events := 0
		for ch, err := range c.Watch(within(t, time.Minute), Prefix("k"), From(start), UntilNow()) {
			if events += len(ch.Events); err != nil {
				t.Fatal(err)
			}
		}
		if events != 10 {
			t.Errorf("the replay has %d events, want 10", events)
		}
	})
}
