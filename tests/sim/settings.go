package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"
)

// settingPause is the time between two changes, so that transitions of the election timeout overlap.
const settingPause = 700 * time.Millisecond

// settingValues are what a settingChanger draws from. An empty value is a reset.
var settingValues = [][2]string{
	{"election-timeout", "300ms"}, {"election-timeout", "700ms"}, {"election-timeout", "1200ms"}, {"election-timeout", ""},
	{"max-value-bytes", "8MiB"}, {"max-value-bytes", ""}, {"snapshot-rate", "64KiB"}, {"snapshot-rate", "0"},
	{"slow-request-threshold", "1ms"}, {"slow-request-threshold", "0s"},
}

// settingChanger changes cluster settings at random, whatever else happens.
type settingChanger struct {
	s    *scenario
	done int
}

func (c *settingChanger) run(quit <-chan struct{}) {
	rng := rand.New(rand.NewPCG(c.s.plan.Seed, 0x5e77))
	for c.s.plan.Settings {
		select {
		case <-quit:
			return
		case <-time.After(settingPause):
		}
		next := settingValues[rng.IntN(len(settingValues))]
		ctx, cancel := context.WithTimeout(context.Background(), 2*settingPause)
		if _, err := c.s.cluster.SetSetting(ctx, next[0], next[1]); err == nil {
			c.done++
		}
		cancel()
	}
}

// finish checks after the faults that the nodes agree, whichever changes each of them missed (CS2).
func (c *settingChanger) finish() error {
	if !c.s.plan.Settings {
		return nil
	}
	time.Sleep(5 * time.Second)
	for _, setting := range settingValues {
		values := make(map[string][]string)
		for _, srv := range c.s.cluster.Running() {
			got, err := srv.Setting(context.Background(), setting[0])
			if err != nil {
				return err
			}
			values[got.GetValue()] = append(values[got.GetValue()], srv.Name)
		}
		if len(values) != 1 {
			return fmt.Errorf("the nodes disagree on %s: %v", setting[0], values)
		}
	}
	return nil
}
