package status

import (
	"testing"
	"time"
)

func TestTheCPUMeterAveragesOverAtLeastASecond(t *testing.T) {
	var m cpuMeter
	for _, step := range []struct {
		used, uptime time.Duration // in milliseconds
		want         float64
	}{{1000, 4000, 0.25}, {1200, 4100, 0.25}, {4000, 6000, 1.5}, {4000, 7000, 0}} {
		if got := m.observe(step.used*time.Millisecond, step.uptime*time.Millisecond); got != step.want {
			t.Errorf("at %d ms: %v cores, want %v", step.uptime, got, step.want)
		}
	}
}
